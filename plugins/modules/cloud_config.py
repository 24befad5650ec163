#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: cloud_config
short_description: Check, render and migrate what machines read at their first boot
description:
  - Renders one description of a machine as a cloud-config for CoreOS and Flatcar, as an Ignition 3.3 configuration, or
    as the three documents of cloud-init.
  - Checks a description or an existing document by every rule of CoreOS's validator, and by those that it lacked. Each
    finding names the line, the key, what was seen and what is allowed.
  - Brings a document from the days of CoreOS, with its hyphenated keys, to a spelling that systems of any age read
    alike, and reports what was changed.
  - Runs where the documents are needed, most often on the controller. Documents of many machines are rendered in one
    call with O(machines).
extends_documentation_fragment:
  - flotilla.cluster._attributes
attributes:
  diff_mode:
    details: Contents are left out when they hold secrets.
options:
  config:
    description:
      - The description of a machine. Its keys are those of a CoreOS cloud-config, spelled with underscores, and
        C(links), C(directories), C(networks), C(filesystems), C(groups), C(downloads) and C(packages); the role
        C(cloud_config) has examples of all of them.
      - The C(mac) of an interface may have colons, hyphens, dots or no separator.
      - C($private_ipv4) and similar stand for values of O(addresses); C(\\$private_ipv4) stands for itself.
    type: dict
  machines:
    description:
      - Descriptions of many machines, in place of O(config), O(addresses) and O(dest) of one. Other options apply to
        all.
      - When one of them is wrong, nothing is written for any.
    type: list
    elements: dict
    suboptions:
      name:
        description: Name of the machine, for messages and the result.
        type: str
        required: true
      config:
        description: As O(config).
        type: dict
        required: true
      addresses:
        description: As O(addresses).
        type: dict
        default: {}
      dest:
        description: As O(dest).
        type: path
        required: true
  document:
    description: An existing document to check, to migrate, or to render in another format.
    type: str
  src:
    description: File that holds such a document; it may be gzip-compressed or multipart (MIME).
    type: path
  secret_files:
    description:
      - Files that hold secrets, in addition to C(write_files) of O(config). They are not checked for secrets, and no
        content is returned when there are any.
    type: list
    elements: dict
    default: []
    suboptions:
      path:
        description: Absolute path.
        type: str
        required: true
      content:
        description: The content.
        type: str
        required: true
      permissions:
        description: Mode in octal.
        type: str
        default: '0600'
      owner:
        description: User, or user and group with a colon between them.
        type: str
        default: root
  format:
    description: What to render. Without it, the description or document is only checked.
    type: str
    choices: [coreos, ignition, cloud-init]
  migrate:
    description:
      - Whether to bring O(document) or O(src) to today's spelling.
      - Repeated entries that do not contradict each other become one, a unit that includes the system's unit of the
        same name (C(.include)) becomes a drop-in, and the reboot strategy C(best-effort) becomes C(etcd-lock) or,
        without etcd, C(reboot).
      - Comments stay, also in what O(format=coreos) renders. Where a document has to be rewritten, the result names
        the lines whose comments are lost.
    type: bool
    default: false
  addresses:
    description:
      - Values of C(public_ipv4), C(private_ipv4), C(public_ipv6) and C(private_ipv6). A variable whose value is missing
        or empty is an error.
      - Without this option, a document in the format V(coreos) keeps its variables for the machine's own agent.
    type: dict
  target:
    description: Where the document goes, for its limit and encoding.
    type: str
    default: none
    choices:
      - none
      - ec2
      - gce
      - azure
      - digitalocean
      - rackspace
      - openstack
      - brightbox
      - vmware
      - qemu
      - iso
      - nocloud
      - config-drive
      - virtualbox
      - http
  allow_secrets:
    description:
      - Whether private keys and passwords may be in the document. Only right where nobody else can read it, as in a
        seed directory on the machine's own disk.
    type: bool
    default: false
  stub_url:
    description:
      - URL at which the document will be found. A small document that fetches it is rendered as well and handed over
        in its place. An Ignition stub holds the document's hash.
    type: str
  fail_on:
    description: Lowest severity of a finding that makes the module fail.
    type: str
    choices: [error, warning, never]
    default: error
  dest:
    description:
      - Directory to write the documents to, with the names that O(target) wants. It is created if missing.
      - Documents that an earlier call wrote there and that are not rendered any more are removed.
    type: path
  mode:
    description: Mode of the files. Directories that are created get the same plus the execute bit.
    type: str
    default: '0600'
requirements:
  - PyYAML (a controller has it, as Ansible needs it)
"""

EXAMPLES = r"""
---
- name: Check an article's user-data
  flotilla.cluster.cloud_config:
    src: user-data
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller

- name: Bring it to today's spelling
  flotilla.cluster.cloud_config:
    src: user-data
    migrate: true
  register: user_data
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller

- name: Render cloud-init's documents into a seed directory
  flotilla.cluster.cloud_config:
    config:
      hostname: "{{ inventory_hostname }}"
      ssh_authorized_keys: ["{{ lookup('ansible.builtin.file', 'id_ed25519.pub') }}"]
      coreos:
        units:
          - name: hello.service
            command: start
            content: |
              [Service]
              ExecStart=/bin/echo hello from $private_ipv4
    addresses:
      private_ipv4: "{{ ansible_host }}"
    format: cloud-init
    target: nocloud
    dest: "/srv/seeds/{{ inventory_hostname }}"
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller

- name: Render documents of all machines in one call
  flotilla.cluster.cloud_config:
    machines: "{{ hostvars | flotilla.cluster.cloud_config_machines(groups['machines'], '/srv/seeds') }}"
    format: cloud-init
    target: nocloud
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller
  run_once: true

- name: Render Ignition for EC2, whose user-data is small
  flotilla.cluster.cloud_config:
    config: "{{ machine }}"
    addresses: {}
    format: ignition
    target: ec2
    stub_url: https://config.example.org/core-01.ign
    dest: /srv/http/core-01
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller
"""

RETURN = r"""
findings:
  description: Findings, in line order.
  returned: always
  type: list
  elements: dict
  contains:
    rule:
      description: Name of the rule.
      type: str
      sample: hyphenated-key
    severity:
      description: V(error), V(warning) or V(info).
      type: str
      sample: error
    line:
      description: Line of the document, 0 when it has none.
      type: int
      sample: 7
    key:
      description: Path of the key, empty for the document as a whole.
      type: str
      sample: coreos.etcd2.advertise_client_urls
    message:
      description: What is wrong and what is allowed.
      type: str
documents:
  description: Contents by file name. V(user-data), V(config.ign), V(meta-data), V(network-config), V(stub).
  returned: when O(format) is given and no secret is in them
  type: dict
payload:
  description: What is handed over to O(target), encoded as it wants it.
  returned: when O(format) is given and no secret is in it
  type: str
encoding:
  description: V(text), V(base64) or V(gzip+base64).
  returned: when O(format) is given
  type: str
  sample: text
size:
  description: Bytes that count against RV(limit).
  returned: when O(format) is given
  type: int
  sample: 1234
limit:
  description: Bytes that O(target) takes, 0 for no limit.
  returned: when O(format) is given
  type: int
  sample: 16384
how:
  description: How to hand it over. The file that it names is in O(dest) and holds exactly what the command takes.
  returned: when O(format) is given
  type: str
digest:
  description: SHA-256 over all documents.
  returned: when O(format) is given
  type: str
boot_arguments:
  description: The description's C(networks) as arguments of a kernel, for an initramfs made by dracut.
  returned: when O(format) is given
  type: list
  elements: str
  sample: ["ip=192.0.2.11::192.0.2.1:255.255.255.0:core-01:eth0:none"]
migrated:
  description: The document in today's spelling.
  returned: when O(migrate=true)
  type: str
changes:
  description: What was changed for that, each with C(rule), C(line), C(key) and C(message).
  returned: when O(migrate=true)
  type: list
  elements: dict
config:
  description: The document as data, with underscores; good for O(config).
  returned: when O(document) or O(src) is given and could be read
  type: dict
files_changed:
  description: Paths that were written or removed.
  returned: when O(dest) or O(machines) is given
  type: list
  elements: str
machines:
  description:
    - What the call has done for each of O(machines), by name. Findings with the machine's name are in RV(findings).
  returned: when O(machines) is given
  type: dict
  contains:
    changed:
      description: Whether files were written or removed.
      type: bool
    digest:
      description: As RV(digest).
      type: str
    encoding:
      description: As RV(encoding).
      type: str
    size:
      description: As RV(size).
      type: int
    boot_arguments:
      description: As RV(boot_arguments).
      type: list
      elements: str
"""

import os
import typing as t

from ansible.module_utils.basic import AnsibleModule, missing_required_lib

from ..module_utils._cloud import document as cloud
from ..module_utils._cloud import lint
from ..module_utils._cloud.files import WritePlan, Writer, apply
from ..module_utils._cloud.targets import TARGETS
from ..module_utils._cloud.tree import MAX_BYTES
from ..module_utils._cloud.walk import ERROR, WARNING, Finding, format_findings, of_machine
from ..module_utils._host.command import HostError
from ..module_utils._secret_module import SecretModule

try:
    import yaml
except ImportError:
    yaml = None  # type: ignore[assignment]

SEVERITIES = {"error": ("error",), "warning": ("error", "warning"), "never": ()}


def read_document(module: AnsibleModule) -> bytes | None:
    """The document to check, None when a description is given."""
    if module.params["document"] is not None:
        return str(module.params["document"]).encode("utf-8", "surrogatepass")
    src = module.params["src"]
    if src is None:
        return None
    try:
        with open(src, "rb") as stream:
            return stream.read(MAX_BYTES + 1)
    except OSError as error:
        module.fail_json(
            msg=f"src {src} cannot be read: {error.strerror}; give a file of the host that runs the module"
        )


def stop(module: AnsibleModule, findings: t.Sequence[Finding], **more: t.Any) -> None:
    """End with failure when a finding is as bad as fail_on says; return otherwise."""
    bad = [one for one in findings if one.severity in SEVERITIES[module.params["fail_on"]]]
    if bad:
        module.fail_json(
            msg="; ".join(one.sentence() for one in bad), findings=[one._asdict() for one in findings], **more
        )


def is_secret(module: AnsibleModule, rendered: cloud.Rendered) -> bool:
    """Whether documents must not be shown."""
    return bool(module.params["secret_files"]) or any(one.rule == "secret" for one in rendered.findings)


def write(module: AnsibleModule, work: t.Iterable[tuple[cloud.Rendered, cloud.Request, str]]) -> list[WritePlan]:
    """Write documents, each to its directory; what that changes."""
    planned: list[tuple[Writer, WritePlan]] = []
    for rendered, request, dest in work:
        try:
            writer = Writer(dest, module.params["mode"], hide=is_secret(module, rendered))
            planned.append((writer, writer.plan(cloud.layout(rendered, request), cloud.LAYOUT_NAMES)))
        except (HostError, ValueError) as error:
            module.fail_json(msg=f"dest {dest}: {error}")
    if not module.check_mode:
        try:
            apply(planned)
        except HostError as error:
            module.fail_json(msg=f"dest {error}")
    return [plan for _writer, plan in planned]


def render_many(module: AnsibleModule, request: cloud.Request) -> dict[str, t.Any]:
    """Render all machines, then write; the module's result. One that is wrong keeps all from being written."""
    done: list[tuple[dict[str, t.Any], cloud.Request, cloud.Rendered]] = []
    findings: list[Finding] = []
    for machine in module.params["machines"]:
        name, own = machine["name"], request._replace(addresses=machine["addresses"])
        try:
            rendered = cloud.render(machine["config"], own, module.params["secret_files"])
        except cloud.CloudConfigError as error:
            findings += [of_machine(one, name) for one in error.findings]
            continue
        findings += [of_machine(one, name) for one in rendered.findings]
        done.append((machine, own, rendered))
    if len(done) < len(module.params["machines"]):
        errors = [one for one in findings if one.severity == ERROR]
        module.fail_json(msg=format_findings(errors), findings=[one._asdict() for one in findings])
    stop(module, findings)
    result: dict[str, t.Any] = {"findings": [one._asdict() for one in findings], "machines": {}, "files_changed": []}
    differences: list[dict[str, str]] = []
    plans = write(module, ((rendered, own, machine["dest"]) for machine, own, rendered in done))
    for (machine, own, rendered), plan in zip(done, plans, strict=True):
        told = cloud.described(rendered, own, secret=True)
        kept = {key: told[key] for key in ("digest", "encoding", "size", "boot_arguments")}
        result["machines"][machine["name"]] = {"changed": bool(plan.paths), **kept}
        result["files_changed"] += [os.path.join(machine["dest"], one) for one in plan.paths]
        differences += [
            {**one, **{key: f"{machine['name']}: {one[key]}" for key in one if key.endswith("_header")}}
            for one in plan.differences
        ]
    warnings = [one for one in findings if one.severity == WARNING]
    if warnings:
        module.warn(format_findings(warnings))
    return {"changed": bool(result["files_changed"]), **result, **({"diff": differences} if module._diff else {})}


def render(
    module: AnsibleModule, checked: lint.Checked, request: cloud.Request, document: bytes | None
) -> dict[str, t.Any]:
    """Render and write; the module's result."""
    params = module.params
    # what cannot be rendered is an error whatever fail_on says
    try:
        rendered = cloud.render_checked(checked, request, params["secret_files"], document)
    except cloud.CloudConfigError as error:
        module.fail_json(msg=str(error), findings=[one._asdict() for one in error.findings])
    stop(module, rendered.findings)
    secret = is_secret(module, rendered)
    result = {"changed": False, **cloud.described(rendered, request, secret)}
    result["findings"] = [one._asdict() for one in rendered.findings]
    if params["dest"]:
        [plan] = write(module, [(rendered, request, params["dest"])])
        result.update(changed=bool(plan.paths), files_changed=[os.path.join(params["dest"], one) for one in plan.paths])
        if module._diff:
            result["diff"] = plan.differences
    for one in rendered.findings:
        if one.severity == "warning":
            module.warn(one.sentence())
    return result


def main() -> None:
    module = SecretModule(
        argument_spec={
            "config": {"type": "dict"},
            "machines": {
                "type": "list",
                "elements": "dict",
                "options": {
                    "name": {"type": "str", "required": True},
                    "config": {"type": "dict", "required": True},
                    "addresses": {"type": "dict", "default": {}},
                    "dest": {"type": "path", "required": True},
                },
            },
            "document": {"type": "str"},
            "src": {"type": "path"},
            "secret_files": {
                "type": "list",
                "elements": "dict",
                "default": [],
                "no_log": False,
                "options": {
                    "path": {"type": "str", "required": True},
                    "content": {"type": "str", "required": True, "no_log": True},
                    "permissions": {"type": "str", "default": "0600"},
                    "owner": {"type": "str", "default": "root"},
                },
            },
            "format": {"type": "str", "choices": ["coreos", "ignition", "cloud-init"]},
            "migrate": {"type": "bool", "default": False},
            "addresses": {"type": "dict"},
            "target": {"type": "str", "default": "none", "choices": list(TARGETS)},
            # says whether, and is none itself
            "allow_secrets": {"type": "bool", "default": False, "no_log": False},
            "stub_url": {"type": "str"},
            "fail_on": {"type": "str", "choices": ["error", "warning", "never"], "default": "error"},
            "dest": {"type": "path"},
            "mode": {"type": "str", "default": "0600"},
        },
        required_one_of=[("config", "document", "src", "machines")],
        mutually_exclusive=[
            ("config", "document", "src", "machines"),
            ("config", "migrate"),
            *(("machines", one) for one in ("migrate", "addresses", "dest", "stub_url")),
        ],
        required_by={"dest": ["format"], "stub_url": ["format"], "machines": ["format"]},
        supports_check_mode=True,
    )
    if yaml is None:
        module.fail_json(msg=missing_required_lib("PyYAML"))
    params = module.params
    documents = ("config", "machines", "document", "secret_files")
    module.hide(
        [one["content"] for one in params["secret_files"]],
        **{name: "hidden, as it may hold secrets" for name in documents if params[name]},
    )
    request = cloud.Request(
        format=params["format"] or "coreos",
        addresses=params["addresses"],
        target=params["target"],
        allow_secrets=params["allow_secrets"],
        stub_url=params["stub_url"] or "",
    )
    if params["machines"] is not None:
        module.exit_json(**render_many(module, request))
    document = read_document(module)
    more: dict[str, t.Any] = {}
    if document is None:
        checked = lint.check_data(params["config"], addresses=request.known, allow_secrets=request.allow_secrets)
    else:
        if params["migrate"]:
            try:
                migrated = cloud.migrate(document)
            except cloud.CloudConfigError as error:
                module.fail_json(msg=str(error), findings=[one._asdict() for one in error.findings])
            more = {"migrated": migrated.document, "changes": migrated.changes}
            document = migrated.document.encode("utf-8", "surrogatepass")
        checked = lint.check_text(document, addresses=request.known, allow_secrets=request.allow_secrets)
        more["config"] = checked.data
    if params["format"]:
        module.exit_json(**{**render(module, checked, request, document), **more})
    if not params["migrate"]:
        # what is left after a migration is for the reader of its report
        stop(module, checked.findings, **more)
    module.exit_json(changed=False, findings=[one._asdict() for one in checked.findings], **more)


if __name__ == "__main__":
    main()

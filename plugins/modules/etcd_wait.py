#!/usr/bin/python

# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
module: etcd_wait
short_description: Wait for a key of etcd
description:
  - Waits until a key exists, has a certain value, or is gone. It watches the key and does not poll, so it returns as
    soon as the condition holds.
  - To wait for a healthy cluster use M(flotilla.cluster.etcd_cluster_info).
extends_documentation_fragment:
  - flotilla.cluster._attributes.info_module
  - flotilla.cluster._attributes
  - flotilla.cluster._attributes.actiongroup_etcd
  - flotilla.cluster._etcd
options:
  key:
    description: The key. Needed unless O(state=healthy).
    type: str
  state:
    description:
      - Whether to wait until the key exists, until it does not, or until the cluster is healthy.
      - A cluster is V(healthy) when each of its members has joined, answers, follows the one leader and reports
        no error. For certain members, or without a failure, use M(flotilla.cluster.etcd_cluster_info).
    type: str
    choices: [present, absent, healthy]
    default: present
  value:
    description: Waits until the key has this value. Without it and O(pattern) any value will do.
    type: str
  pattern:
    description: Waits until the value matches this regular expression somewhere.
    type: str
  timeout:
    description: Seconds to wait. The module fails when they have passed.
    type: float
    default: 300
notes:
  - A value may be a secret. Set C(no_log) on the task then.
seealso:
  - module: flotilla.cluster.etcd_kv_info
  - module: flotilla.cluster.etcd_cluster_info
"""

EXAMPLES = r"""
---
- name: Wait until the application has registered itself
  flotilla.cluster.etcd_wait:
    key: /app/address
    timeout: 60

- name: Wait until it says that it is ready
  flotilla.cluster.etcd_wait:
    key: /app/state
    value: ready

- name: Wait until all members are up again
  flotilla.cluster.etcd_wait:
    state: healthy
"""

RETURN = r"""
value:
  description: The value that ended the wait, V(null) when it is not UTF-8 text or the key is gone.
  returned: success
  type: str
  sample: ready
revision:
  description: Revision of the store at which it was so.
  returned: success
  type: int
  sample: 42
waited:
  description: Seconds that the module waited.
  returned: success
  type: float
  sample: 1.25
"""

import re
import time
import typing as t
from contextlib import closing

from ansible.module_utils.basic import AnsibleModule

from ..module_utils._etcd.client import ETCD_ARGUMENTS, ETCD_REQUIRED_TOGETHER
from ..module_utils._etcd.cluster import Status, judge
from ..module_utils._etcd.refusal import EtcdUnavailable
from ..module_utils._etcd.stream import EtcdStreamClient, watch_body
from ..module_utils._http import answer
from ..module_utils._http_errors import ClusterError, HttpError, OptionError, printable

_PAUSE = 0.3


class Condition:
    """What is waited for."""

    def __init__(self, params: t.Mapping[str, t.Any]) -> None:
        self.key = params["key"].encode("utf-8")
        self._absent = params["state"] == "absent"
        self._value: bytes | None = None if params["value"] is None else params["value"].encode("utf-8")
        self._pattern: t.Pattern[str] | None = None
        if not self.key:
            raise OptionError("key is empty; give a non-empty string")
        if self._absent and (params["value"] is not None or params["pattern"] is not None):
            raise OptionError("state is absent, and a key that is gone has no value; leave value and pattern out")
        if params["pattern"] is not None:
            try:
                self._pattern = re.compile(params["pattern"])
            except re.error as error:
                raise OptionError(
                    f"pattern {printable(params['pattern'])!r} is no regular expression: {error}"
                ) from None

    def holds(self, value: bytes | None) -> bool:
        """:param value: None when the key does not exist"""
        if value is None or self._absent:
            return self._absent and value is None
        if self._value is not None and value != self._value:
            return False
        if self._pattern is None:
            return True
        return self._pattern.search(value.decode("utf-8", "replace")) is not None


def wait_for_key(client: EtcdStreamClient, condition: Condition) -> tuple[bytes | None, int]:
    """The value for which the condition holds, and the store's revision then.

    :raises ClusterError: when the time has passed
    """
    state = "the key was never read"
    more = ""
    while True:
        try:
            stored = client.range(condition.key)
            more = ""
            value = stored.kvs[0].value if stored.kvs else None
            state = _state(value)
            if condition.holds(value):
                return value, stored.revision
            for result in client.stream("/watch", watch_body(condition.key, stored.revision + 1), silence=3600.0):
                if result.flag("canceled"):
                    break
                revision = result.object("header").integer("revision")
                for event in result.objects("events"):
                    # a put has no type: it is the zero value
                    value = None if event.text("type") == "DELETE" else event.object("kv").octets("value")
                    state = _state(value)
                    if condition.holds(value):
                        return value, revision
        except (EtcdUnavailable, HttpError) as error:
            # a watch ends with the member that serves it, and members may all be about to start
            if isinstance(error, HttpError) and error.kind == "answer":
                raise
            # an error after the deadline only says that the time has passed
            more = f" ({error})" if client.deadline.left() else more
        if client.deadline.left() < _PAUSE:
            raise ClusterError(
                f"what is waited for did not come within {client.deadline.seconds:g} s:"
                f" {printable(condition.key.decode('utf-8'))!r}: {state}{more};"
                " raise timeout, or see to who should write it"
            )
        time.sleep(_PAUSE)


def _state(value: bytes | None) -> str:
    return f"the key {'exists' if value is not None else 'does not exist'}, and the condition does not hold"


def wait_for_health(params: t.Mapping[str, t.Any]) -> int:
    """The store's revision, once the cluster is whole and healthy.

    :raises ClusterError: when the time has passed
    """
    view, problems = judge(params, (), wait=True)
    if view is None or problems:
        raise ClusterError(
            f"the cluster did not become healthy within {params['timeout']:g} s: {'; '.join(problems)};"
            " see to that, or raise timeout"
        )
    return max(status.revision for status in view.statuses.values() if isinstance(status, Status))


def run(params: dict[str, t.Any]) -> dict[str, t.Any]:
    begun = time.monotonic()
    value: bytes | None = None
    if params["state"] == "healthy":
        if any(params[option] is not None for option in ("key", "value", "pattern")):
            raise OptionError("state is healthy, which is about no key; leave key, value and pattern out")
        revision = wait_for_health(params)
    else:
        condition = Condition(params)
        with closing(EtcdStreamClient.of(params)) as client:
            value, revision = wait_for_key(client, condition)
    try:
        text = None if value is None else value.decode("utf-8")
    except UnicodeDecodeError:
        text = None
    return {"changed": False, "value": text, "revision": revision, "waited": round(time.monotonic() - begun, 3)}


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            **ETCD_ARGUMENTS,
            "key": {"type": "str", "no_log": False},
            "state": {"type": "str", "choices": ["present", "absent", "healthy"], "default": "present"},
            "value": {"type": "str"},
            "pattern": {"type": "str"},
            "timeout": {"type": "float", "default": 300.0},
        },
        mutually_exclusive=[("value", "pattern")],
        required_if=[("state", "present", ["key"]), ("state", "absent", ["key"])],
        required_together=ETCD_REQUIRED_TOGETHER,
        supports_check_mode=True,
    )
    answer(module, lambda: run(module.params))


if __name__ == "__main__":
    main()

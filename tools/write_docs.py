# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Writes what documentation takes from the sources, each between two markers of its page: variables of roles, and
what becomes of the keys of compose files. It also writes the keys of services into their role's specification, and
keeps the folder of certificates current."""

import dataclasses
import json
import re
import runpy
import sys
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, get_args, get_origin

import yaml
from antsibull_docs_parser import dom
from antsibull_docs_parser.parser import Context, parse

ROOT = Path(__file__).resolve().parent.parent
sys.path.append(str(ROOT / "src"))

from flotilla.compose import extension  # noqa: E402
from flotilla.compose.keys import KEYS  # noqa: E402
from flotilla.spec.keys import keys_of  # noqa: E402
from flotilla.spec.protection import SETTINGS  # noqa: E402
from flotilla.spec.proxy import Proxy  # noqa: E402
from flotilla.spec.service import Service  # noqa: E402

SERVICE_SPECS = ROOT / "roles/service/meta/argument_specs.yml"
Spec = Mapping[str, Any]


def paragraphs(text: str | list[str] | None) -> list[str]:
    """A description (text, or a list of paragraphs) in Markdown, one line for each paragraph.

    Raises ValueError for markup that Ansible does not know.
    """
    listed = [text] if isinstance(text, str) else text or []
    parsed = parse([str(paragraph).strip() for paragraph in listed], Context())
    return [" ".join("".join(map(markdown, paragraph)).split()) for paragraph in parsed]


def markdown(part: dom.AnyPart) -> str:
    """One piece of a description in Markdown; plainer than the parser's own renderer, which escapes every dot."""
    if isinstance(part, dom.ErrorPart):
        raise ValueError(part.message)
    if isinstance(part, dom.TextPart):
        return re.sub(r"([*_`\[\]])", r"\\\1", part.text).replace("<", "&lt;")
    if isinstance(part, (dom.OptionNamePart, dom.ReturnValuePart)):
        return f"`{part.name}`" if part.value is None else f"`{part.name}={part.value}`"
    if isinstance(part, dom.LinkPart):
        return f"[{part.text}]({part.url})"
    if isinstance(part, dom.URLPart):
        return f"<{part.url}>"
    if isinstance(part, dom.BoldPart):
        return f"**{part.text}**"
    if isinstance(part, (dom.ItalicPart, dom.RSTRefPart)):
        return f"*{part.text}*"
    if isinstance(part, dom.PluginPart):
        return f"`{part.plugin.fqcn}`"
    if isinstance(part, dom.HorizontalLinePart):
        return ""
    return f"`{code_text(part)}`"


def code_text(part: dom.CodePart | dom.OptionValuePart | dom.EnvVariablePart | dom.ModulePart) -> str:
    """The text of a piece that is set as code."""
    if isinstance(part, dom.CodePart):
        return part.text
    if isinstance(part, dom.OptionValuePart):
        return part.value
    return part.name if isinstance(part, dom.EnvVariablePart) else part.fqcn


def code(value: object) -> str:
    """A value as it would be written in YAML, set as code. Text is set as it is, so that templates stay readable."""
    return f"`{' '.join(value.split()) if isinstance(value, str) and value else json.dumps(value)}`"


def type_name(option: Spec) -> str:
    """The type of an option, "list of str" for lists."""
    name = str(option.get("type", "str"))
    return f"{name} of {option['elements']}" if option.get("elements") else name


def row(name: str, option: Spec) -> str:
    """One line of a table."""
    default = "required" if option.get("required") else code(option["default"]) if "default" in option else ""
    text = paragraphs(option.get("description"))
    if option.get("choices"):
        text.append("One of " + ", ".join(code(choice) for choice in option["choices"]) + ".")
    cells = (f"`{name}`", type_name(option), default, " ".join(text))
    # a bar ends a cell, even one within code
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |"


def tables(options: Spec, path: tuple[str, ...] = ()) -> Iterator[list[str]]:
    """The table of these options, then one for each option that has options of its own.

    :arg path: names of the options around these, outermost first.
    """
    head = [f"Keys of `{' > '.join(path)}`:", ""] if path else []
    yield [
        *head,
        "| key | type | default | |" if path else "| variable | type | default | |",
        "|---|---|---|---|",
        *(row(name, option) for name, option in options.items()),
    ]
    for name, option in options.items():
        if option.get("options"):
            yield from tables(option["options"], (*path, name))


def render(specs: Spec) -> str:
    """Return the entry points of a role as Markdown, but for the internal ones.

    :arg specs: the value of ``argument_specs``.
    """
    # an entry that is named like a variable has the keys of its values
    main = specs["main"].get("options") or {}
    keys = {name: {**main[name], "options": specs[name]["options"]} for name in specs if name in main}
    specs = {name: spec for name, spec in specs.items() if name not in main}
    specs = {name: spec for name, spec in specs.items() if "(internal)" not in spec.get("short_description", "")}
    specs["main"] = {**specs["main"], "options": {**main, **keys}}
    blocks = []
    for entry_point, spec in specs.items():
        if len(specs) > 1:
            title = f"### Entry point `{entry_point}`"
            blocks.append("\n\n".join([title, *paragraphs(spec.get("short_description"))]))
        if spec.get("options"):
            blocks += ["\n".join(table) for table in tables(spec["options"])]
        else:
            blocks.append("No variables.")
    return "\n\n".join(blocks) + "\n"


def keys_table(keys: Mapping[str, Any]) -> str:
    """Return the keys of a compose file that differ from docker compose, with one row for all that are treated alike.

    Refusals and warnings give their own reasons, so the table leaves those out.
    """
    rows: dict[str, list[str]] = {}
    names = {name: name.removeprefix("services.*.") if "services.*." in name else f"/{name}" for name in keys}
    for name, key in sorted((names[name], key) for name, key in keys.items()):
        text = "**refused**" if key.refused else "no effect, with a warning" if key.ignored else key.text
        if text:
            rows.setdefault(text.replace("|", "\\|"), []).append(f"`{name}`")
    ordered = sorted(rows.items(), key=lambda row: (not row[0].startswith("**"), not row[0].startswith("no effect")))
    return "| key | |\n|---|---|\n" + "".join(f"| {', '.join(cell)} | {text} |\n" for text, cell in ordered)


def insert(page: str, what: str, text: str) -> str:
    """A page with the text between its markers. Raises ValueError when it has not both."""
    markers = rf"(?s)(<!-- {what}: written by `make docs`[^\n]*-->\n).*(<!-- end of {what} -->)"
    written, count = re.subn(markers, lambda match: f"{match[1]}\n{text}\n{match[2]}", page)
    if not count:
        raise ValueError(f"it lacks <!-- {what}: written by `make docs` --> and <!-- end of {what} -->")
    return written


def options_of(kind: Any) -> dict[str, Any]:
    """The keys of a dataclass of flotilla.spec as options of an argument specification."""
    options = {}
    for name, (_field, annotation, key) in keys_of(kind).items():
        is_list = get_origin(annotation) is Sequence
        inner = get_args(annotation)[0] if is_list else annotation
        is_dict = dataclasses.is_dataclass(inner) or get_origin(inner) is Mapping
        word = "dict" if is_dict else "raw" if inner is object else inner.__name__
        options[name] = {
            "description": key.description,
            **({"type": "list", "elements": word} if is_list else {"type": word}),
            **({"required": True} if key.required else {}),
            **({"choices": list(key.choices)} if key.choices else {}),
            **({} if key.default is None else {"default": key.default}),
            **({"no_log": True} if key.secret and word == "str" else {}),
            **({"options": options_of(inner)} if dataclasses.is_dataclass(inner) else {}),
        }
    return options


def list_extension_options() -> dict[str, Any]:
    """Return the keys that x-flotilla takes for a service, as options of an argument specification."""
    known = options_of(Service) | options_of(Proxy)
    options = {name: known[name] for name in extension.KEYS}
    for name in (path.removeprefix("constraints.") for path in extension.IN_COMPOSE if "." in path):
        del options["constraints"]["options"][name]
    del options["listen"]["options"]["service"]
    target = {"type": "int", "description": "The container's port. The default is the service's only one."}
    options["listen"]["options"]["target"] = target
    for name, text in extension.DESCRIPTIONS.items():
        options[name]["description"] = text
    return options


def list_application_options() -> dict[str, Any]:
    """Return the keys that x-flotilla takes for the whole application, in the same form."""
    return {
        name: {"type": "dict", "description": kind.__doc__, "options": options_of(kind)}
        for name, kind in SETTINGS.items()
    }


def build_schema(option: Spec) -> dict[str, Any]:
    """Return the JSON Schema of an option. What comes from a variable of compose is a string, whatever it means."""
    kind = option.get("elements", option["type"])
    types = {"bool": ["boolean", "string"], "int": ["integer", "string"], "str": ["string", "number"], "dict": "object"}
    schema: dict[str, Any] = {"type": types[kind]} if kind in types else {}
    if inner := option.get("options"):
        schema["properties"] = {name: build_schema(one) for name, one in inner.items()}
        schema |= {"required": [name for name in inner if inner[name].get("required")], "additionalProperties": False}
    if option.get("choices"):
        schema["anyOf"] = [{"enum": option["choices"]}, {"pattern": r"\$"}]
    if option["type"] == "list":  # a single dictionary or number may stand without one
        listed = {"type": "array", "items": schema}
        schema = listed if kind == "str" else {"anyOf": [listed, schema]}
    return {"description": " ".join(paragraphs(option["description"])), **schema}


def format_extension_schema() -> str:
    """Return the JSON Schema of a compose file that checks its section x-flotilla, and allows all else."""
    service = {"type": "dict", "description": "A service of this file.", "options": list_extension_options()}
    # a service may have the name of such a key
    of_service = {"$ref": f"#/properties/{extension.OURS}/additionalProperties"}
    own = {name: {"anyOf": [build_schema(one), of_service]} for name, one in list_application_options().items()}
    schema = {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "$comment": "Written by make docs.",
        "properties": {
            extension.OURS: {
                "type": ["object", "null"],  # it may hold only comments
                "properties": own,
                "additionalProperties": build_schema(service),
            }
        },
    }
    return json.dumps(schema, indent=1) + "\n"


def _yaml_lines(value: Spec, indent: str) -> Iterator[str]:
    """A mapping as the project's yamllint wants it, which PyYAML's own styles are not."""
    for name, inner in value.items():
        if isinstance(inner, dict):
            yield from (f"{indent}{name}:", *_yaml_lines(inner, f"{indent}  "))
        elif name == "description":
            lines = textwrap.wrap(inner, 118 - len(indent), break_on_hyphens=False)
            yield from (f"{indent}{name}: >-", *(f"{indent}  {line}" for line in lines))
        else:
            yield f"{indent}{name}: {inner if name in ('type', 'elements', 'short_description') else json.dumps(inner)}"


def with_service_keys(specs: str) -> str:
    """The argument specification of role service, with the keys of services and proxies between its markers."""
    entries = {
        variable: {
            "short_description": f"Keys of a {kind.__name__.lower()} in {variable}",
            "description": f"What each dictionary in C({variable}) may have. Tasks cannot include this entry point.",
            "options": options_of(kind),
        }
        for variable, kind in (("service_list", Service), ("service_proxies", Proxy))
    }
    for name, option in list_application_options().items():
        entries[f"service_{name}"] = {
            "short_description": f"Keys of service_{name}",
            "description": f"{option['description']} Tasks cannot include this entry point.",
            "options": option["options"],
        }
    text = "".join(f"{line}\n" for line in _yaml_lines(entries, "  "))
    markers = r"(?s)(  # keys: written by `make docs`[^\n]*\n).*(  # end of keys)"
    return re.sub(markers, lambda match: f"{match[1]}{text}{match[2]}", specs)


def with_pki_directory() -> Iterator[tuple[Path, str]]:
    """Documentation that names a former folder of certificates, with the present one. Ansible wants it literal."""
    new = runpy.run_path(str(ROOT / "plugins/module_utils/_pki/directory.py"))["PKI_DIRECTORY"]
    old = re.findall(r"default: (/\S+)", (ROOT / "plugins/modules/pki_request.py").read_text())[0]
    for pattern in ("docs/*.md", "roles/*/README.md", "roles/*/meta/*", "plugins/doc_*/*.py", "plugins/modules/*.py"):
        for path in ROOT.glob(pattern):
            if old != new and old in path.read_text():
                yield path, path.read_text().replace(old, new)


def pages() -> Iterator[tuple[Path, str]]:
    """All pages with what they should hold."""
    yield from with_pki_directory()
    parts = [(ROOT / "docs/from-compose.md", "keys", keys_table(KEYS))]
    yield ROOT / "docs/x-flotilla.schema.json", format_extension_schema()
    texts = {SERVICE_SPECS: with_service_keys(SERVICE_SPECS.read_text())}
    yield from texts.items()
    for specs in sorted(ROOT.glob("roles/*/meta/argument_specs.yml")):
        text = render(yaml.safe_load(texts.get(specs) or specs.read_text())["argument_specs"])
        parts.append((specs.parents[1] / "README.md", "variables", text))
    for path, what, text in parts:
        try:
            yield path, insert(path.read_text(), what, text)
        except ValueError as error:
            raise ValueError(f"{path}: {error}") from None


if __name__ == "__main__":
    for path, text in pages():
        if text != path.read_text():
            path.write_text(text)
            print(f"{path.relative_to(ROOT)} written")

"""Generates docs/reference/commands.md from `--help`, and docs/reference/admin-api.md from the API's OpenAPI file.

Usage: references.py PROGRAM. Fails if a page is stale. With UPDATE_EXPECTED=1, writes the pages.
"""

import difflib
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
OPENAPI = "src/admin/api/openapi.json"
NOTICE = "<!-- Generated from {}. To update it, run: UPDATE_EXPECTED=1 site/build.sh -->"
HELP_TIMEOUT_SECONDS = 30

Json = dict[str, Any]


def table(header: list[str], rows: list[list[str]]) -> str:
    lines = [[cell.replace("|", r"\|") for cell in row] for row in [header, *rows]]
    text = ["| " + " | ".join(line) + " |" for line in lines]
    return "\n".join([text[0], "|---" * len(header) + "|", *text[1:]])


def link_to(heading: str) -> str:
    anchor = re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
    return f"[`{heading}`](#{anchor})"


def read_help(program: str, command: list[str]) -> str:
    # A fixed name and an empty environment give the same text on every machine.
    return subprocess.run(
        [*command, "--help"],
        executable=program,
        env={},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        encoding="utf-8",
        check=True,
        timeout=HELP_TIMEOUT_SECONDS,
    ).stdout


def subcommands(text: str) -> dict[str, str]:
    """Returns the name and the summary of each command that a help text lists."""
    listing = text.partition("\nCommands:\n")[2].partition("\n\n")[0]
    entries = re.findall(r"^  (\S+)(.*(?:\n {3,}.*)*)", listing, re.MULTILINE)
    return {name: " ".join(summary.split()) for name, summary in entries if name != "help"}


def command_sections(program: str, command: list[str]) -> Iterator[str]:
    text = read_help(program, command)
    description, _, usage = text.partition("Usage: ")
    if len(command) > 1:
        yield f"{'#' * len(command)} {' '.join(command)}"
        for paragraph in description.strip().split("\n\n"):
            is_indented = re.search(r"^ ", paragraph, re.MULTILINE)
            yield f"```text\n{paragraph}\n```" if is_indented else paragraph
    children = subcommands(text)
    if children:
        rows = [[link_to(" ".join([*command, name])), what] for name, what in children.items()]
        yield table(["command", "what it does"], rows)
    usage = re.sub(r"\nCommands:\n(.+\n)+", "", usage)
    usage = re.sub(r"\n  -(h, --help|V, --version)\b.*(\n {10}.*)?", "", usage)
    usage = re.sub(r" +$", "", usage, flags=re.MULTILINE)
    usage = re.sub(r"\n{3,}", "\n\n", usage).strip().removesuffix("Options:").strip()
    if not children or "\n" in usage:
        yield f"```text\nUsage: {usage}\n```"
    for name in children:
        yield from command_sections(program, [*command, name])


def commands_page(program: str) -> Iterator[str]:
    yield "# Commands"
    yield NOTICE.format("the program's help")
    yield "Each command prints its part of this page with `--help`. `--version` prints the version."
    yield from command_sections(program, ["oncegate"])


def resolve(api: Json, item: Json) -> Json:
    if "$ref" not in item:
        return item
    *_, kind, name = item["$ref"].split("/")
    return {**api["components"][kind][name], **item}


def literal(value: object) -> str:
    return f"`{value if isinstance(value, str) else json.dumps(value)}`"


def type_of(schema: Json) -> str:
    if "$ref" in schema:
        return link_to(schema["$ref"].rpartition("/")[2])
    if "anyOf" in schema:
        return " or ".join(map(type_of, schema["anyOf"]))
    if "const" in schema:
        return literal(schema["const"])
    types = schema.get("type", "any")
    names = [types] if isinstance(types, str) else types
    special = {"string": schema.get("format", "string")}
    if "prefixItems" in schema:
        special["array"] = f"({', '.join(map(type_of, schema['prefixItems']))})"
    elif "items" in schema:
        special["array"] = f"array of {type_of(schema['items'])}"
    if isinstance(schema.get("additionalProperties"), dict):
        special["object"] = f"map of {type_of(schema['additionalProperties'])}"
    if "enum" in schema:
        parts = [", ".join(map(literal, schema["enum"]))]
    else:
        parts = [" or ".join(special.get(name, name) for name in names)]
    limits = {
        "minimum": "at least {}",
        "maximum": "at most {}",
        "minLength": "length at least {}",
        "maxLength": "length at most {}",
        "maxItems": "at most {} items",
        "maxProperties": "at most {} entries",
    }
    parts += [words.format(schema[key]) for key, words in limits.items() if key in schema]
    if "default" in schema:
        parts.append(f"default {literal(schema['default'])}")
    return "; ".join(parts)


def fields(schema: Json, prefix: str = "") -> Iterator[list[str]]:
    """Yields a row for each field of an object, and of the objects in it."""
    for name, field in schema.get("properties", {}).items():
        required = "yes" if name in schema.get("required", []) else "no"
        yield [f"`{prefix}{name}`", type_of(field), required, field.get("description", "")]
        yield from fields(field, f"{prefix}{name}.")
        yield from fields(field.get("items", {}), f"{prefix}{name}[].")


def field_table(schema: Json) -> str:
    rows = list(fields(schema))
    return table(["field", "type", "required", "meaning"], rows) if rows else ""


def schemas_of(message: Json) -> list[Json]:
    return [media.get("schema", {}) for media in message.get("content", {}).values()]


def operation_section(api: Json, operation: Json, shared: list[Json]) -> Iterator[str]:
    yield f"{operation['summary']}."
    yield operation.get("description", "")
    parameters = [resolve(api, item) for item in [*shared, *operation.get("parameters", [])]]
    if parameters:
        rows = [
            [
                literal(item["name"]),
                item["in"],
                type_of(item["schema"]),
                item.get("description", ""),
            ]
            for item in parameters
        ]
        yield table(["parameter", "in", "type", "meaning"], rows)
    for schema in schemas_of(operation.get("requestBody", {})):
        yield f"Request body: {type_of(schema)}."
        yield field_table(schema)
    responses = {code: resolve(api, item) for code, item in operation["responses"].items()}
    rows = [
        [code.replace("default", "other"), ", ".join(map(type_of, schemas_of(item)))]
        + [item["description"]]
        for code, item in responses.items()
    ]
    yield table(["status", "body", "meaning"], rows)
    for item in responses.values():
        yield from map(field_table, schemas_of(item))


def admin_api_page() -> Iterator[str]:
    api = json.loads((ROOT / OPENAPI).read_text(encoding="utf-8"))
    operations = {
        f"{method.upper()} {path}": (operation, item.get("parameters", []))
        for path, item in api["paths"].items()
        for method, operation in item.items()
        if method != "parameters"
    }
    yield "# Admin API"
    yield NOTICE.format(OPENAPI)
    yield api["info"]["description"]
    yield (
        "Send a token as `Authorization: Bearer TOKEN`. [The console](../operations/console-and-roles.md#roles-and-tokens) shows how to set "
        "up tokens and roles."
    )
    yield "## Requests"
    rows = [[link_to(name), operation["summary"]] for name, (operation, _) in operations.items()]
    yield table(["request", "what it does"], rows)
    for name, (operation, shared) in operations.items():
        yield f"### {name}"
        yield from operation_section(api, operation, shared)
    yield "## Types"
    for name, schema in api["components"]["schemas"].items():
        yield f"### {name}"
        yield schema.get("description", "")
        yield field_table(schema) or f"Type: {type_of(schema)}."


def main(program: str) -> int:
    pages = {"docs/reference/commands.md": commands_page(program), "docs/reference/admin-api.md": admin_api_page()}
    code = 0
    for name, blocks in pages.items():
        path, wanted = ROOT / name, "\n\n".join(filter(None, blocks)) + "\n"
        found = path.read_text(encoding="utf-8") if path.exists() else ""
        if os.environ.get("UPDATE_EXPECTED"):
            path.write_text(wanted, encoding="utf-8")
        elif found != wanted:
            old, new = found.splitlines(keepends=True), wanted.splitlines(keepends=True)
            sys.stderr.writelines(difflib.unified_diff(old, new, name, "generated"))
            print(f"FAIL  {name} is stale. Run: UPDATE_EXPECTED=1 site/build.sh", file=sys.stderr)
            code = 1
    return code


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    sys.exit(main(os.path.abspath(sys.argv[1])))

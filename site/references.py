"""Generates two pages of docs/reference: commands.md from `--help`, admin-api.md from OpenAPI.

Usage: references.py PROGRAM. Fails if a page is stale. With UPDATE_EXPECTED=1, writes the pages.
"""

import difflib
import json
import os
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
OPENAPI = "src/admin/api/openapi.json"
NOTICE = "<!-- Generated from {}. To update it, run: UPDATE_EXPECTED=1 site/build.sh -->"
HELP_TIMEOUT_SECONDS = 30
# An option in a help text: its flag with the value's name, and then its description.
OPTION = re.compile(r"^ {6}(--\S+(?: <[^>]+>\S*)?)(.*(?:\n+ {10}.*)*)\n*", re.MULTILINE)

Json = dict[str, Any]
Row = list[str]


def table(header: list[str], rows: list[list[str]]) -> str:
    if not rows:
        return ""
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


def help_texts(program: str, command: list[str]) -> Iterator[tuple[list[str], str]]:
    """Yields a command and each command below it, with their help."""
    text = re.sub(r" +$", "", read_help(program, command), flags=re.MULTILINE)
    yield command, text
    for name in subcommands(text):
        yield from help_texts(program, [*command, name])


def meaning(option: re.Match[str]) -> str:
    """Returns the same text for each way in which the help wraps an option."""
    return " ".join(option[0].split())


def flag(option: re.Match[str]) -> str:
    return re.split(r"[ \[]", option[1])[0]


def shared_options(texts: list[str]) -> dict[str, str]:
    """Returns the help of repeated options, by meaning. A flag shares only its commonest meaning."""
    options = [option for text in texts for option in OPTION.finditer(text)]
    counts = Counter(map(meaning, options))
    commonest = {flag(it): it for it in sorted(options, key=lambda it: counts[meaning(it)])}
    return {
        meaning(it): f"      {it[1]}\n" + re.sub(r"(?m)^ *(?=\S)", " " * 10, it[2].strip())
        for _, it in sorted(commonest.items())
        if counts[meaning(it)] > 1
    }


def command_section(command: list[str], text: str, shared: dict[str, str]) -> Iterator[str]:
    description, _, usage = text.partition("Usage: ")
    if len(command) > 1:
        yield f"{'#' * len(command)} {' '.join(command)}"
        for paragraph in description.strip().split("\n\n"):
            is_indented = re.search(r"^ ", paragraph, re.MULTILINE)
            yield f"```text\n{paragraph}\n```" if is_indented else paragraph
    children = subcommands(text)
    # The sections of a group's commands follow at once, and each begins with its summary.
    if children and len(command) == 1:
        rows = [[link_to(" ".join([*command, name])), what] for name, what in children.items()]
        yield table(["command", "what it does"], rows)
    usage = re.sub(r"\nCommands:\n(.+\n)+", "", usage)
    usage = re.sub(r"\n  -(h, --help|V, --version)\b.*(\n {10}.*)?", "", usage)
    flags = [literal(flag(it)) for it in OPTION.finditer(usage) if meaning(it) in shared]
    usage = OPTION.sub(lambda it: "" if meaning(it) in shared else it[0], usage)
    usage = re.sub(r"\n{3,}", "\n\n", usage).strip().removesuffix("Options:").strip()
    if not children or "\n" in usage:
        yield f"```text\nUsage: {usage}\n```"
    if flags:
        yield f"[Shared options](#shared-options): {', '.join(flags)}."


def commands_page(program: str) -> Iterator[str]:
    yield "# Commands"
    yield NOTICE.format("the program's help")
    yield "Each command prints its part of this page with `--help`. `--version` prints the version."
    helps = list(help_texts(program, ["oncegate"]))
    shared = shared_options([text for _, text in helps])
    for command, text in helps:
        yield from command_section(command, text, shared)
    yield "## Shared options"
    yield "Each command above names those of these options that it takes."
    yield "```text\n" + "\n\n".join(shared.values()) + "\n```"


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
    return table(["field", "type", "required", "meaning"], list(fields(schema)))


def schemas_of(message: Json) -> list[Json]:
    return [media.get("schema", {}) for media in message.get("content", {}).values()]


def parameter_rows(api: Json, operation: Json) -> list[Row]:
    return [
        [literal(item["name"]), item["in"], type_of(item["schema"]), item.get("description", "")]
        for item in (resolve(api, item) for item in operation["parameters"])
    ]


def response_rows(api: Json, operation: Json) -> list[Row]:
    responses = {code: resolve(api, item) for code, item in operation["responses"].items()}
    return [
        [code.replace("default", "other"), ", ".join(map(type_of, schemas_of(item)))]
        + [item["description"]]
        for code, item in responses.items()
    ]


def split_tables(header: Row, requests: dict[str, list[Row]]) -> tuple[str, dict[str, str]]:
    """Returns a table of the rows that three or more requests have, and a table of each one's rest."""
    counts = Counter(tuple(row) for rows in requests.values() for row in rows)
    shared = [list(row) for row, count in counts.items() if count >= 3]

    def users(row: Row) -> str:
        having = [link_to(name) for name, rows in requests.items() if row in rows]
        lacking = [link_to(name) for name, rows in requests.items() if row not in rows]
        if len(having) <= len(lacking):
            return ", ".join(having)
        return f"all except {', '.join(lacking)}" if lacking else "all"

    return table([*header, "requests"], [[*row, users(row)] for row in shared]), {
        name: table(header, [row for row in rows if row not in shared])
        for name, rows in requests.items()
    }


def operation_sections(api: Json, operations: dict[str, Json]) -> Iterator[str]:
    shared_parameters, parameters = split_tables(
        ["parameter", "in", "type", "meaning"],
        {name: parameter_rows(api, it) for name, it in operations.items()},
    )
    shared_responses, responses = split_tables(
        ["status", "body", "meaning"],
        {name: response_rows(api, it) for name, it in operations.items()},
    )
    yield "Several requests share these parameters and responses, so their sections leave them out:"
    yield shared_parameters
    yield shared_responses
    for name, operation in operations.items():
        yield f"### {name}"
        yield f"{operation['summary']}."
        yield operation.get("description", "")
        yield parameters[name]
        for schema in schemas_of(operation.get("requestBody", {})):
            yield f"Request body: {type_of(schema)}."
            yield field_table(schema)
        yield responses[name]
        for item in operation["responses"].values():
            yield from map(field_table, schemas_of(resolve(api, item)))


def admin_api_page() -> Iterator[str]:
    api = json.loads((ROOT / OPENAPI).read_text(encoding="utf-8"))
    operations = {
        f"{method.upper()} {path}": {
            **operation,
            "parameters": [*item.get("parameters", []), *operation.get("parameters", [])],
        }
        for path, item in api["paths"].items()
        for method, operation in item.items()
        if method != "parameters"
    }
    yield "# Admin API"
    yield NOTICE.format(OPENAPI)
    yield api["info"]["description"]
    yield (
        "Send a token as `Authorization: Bearer TOKEN`. "
        "[The console](../operations/console-and-roles.md#roles-and-tokens) shows how to set "
        "up tokens and roles."
    )
    yield "## Requests"
    rows = [[link_to(name), operation["summary"]] for name, operation in operations.items()]
    yield table(["request", "what it does"], rows)
    yield from operation_sections(api, operations)
    yield "## Types"
    for name, schema in api["components"]["schemas"].items():
        yield f"### {name}"
        yield schema.get("description", "")
        yield field_table(schema) or f"Type: {type_of(schema)}."


def main(program: str) -> int:
    pages = {
        "docs/reference/commands.md": commands_page(program),
        "docs/reference/admin-api.md": admin_api_page(),
    }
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

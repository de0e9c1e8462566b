"""Checks that a binary has each name of a baseline. `record` then adds the binary's new names to it.

interface.py record|check BINARY FOLDER
"""

import json
import re
import subprocess
import sys
import tempfile
import uuid
from collections.abc import Iterator
from pathlib import Path

from harness import ROOT, Api, Gateway, ask, run, until, with_allow
from ledgers import Ledger
from stores import Embedded

# The log lines that don't depend on the machine or on a library.
MESSAGES = (
    "gateway started",
    "session opened",
    "request ended",
    "operator acted",
    "outcome of",
    "upstream request",
    "lock changed",
    "circuit breaker",
    "an equal request of this caller",
    "a request ran without a valid key",
)

# The other targets are the paths of modules, which can change.
TARGETS = ("access", "audit", "lock")


def commands(binary, *words):
    text = run(binary, *words, "--help")
    name = " ".join(("command oncegate", *words))
    yield name
    for flags in re.findall(r"^ {2,6}(?:(-\w), )?(--[\w-]+)", text, re.MULTILINE):
        yield from (f"{name} {flag}" for flag in flags if flag)
    listed = text.partition("Commands:\n")[2].partition("\n\n")[0]
    for word in re.findall(r"^  ([a-z][\w-]*)", listed, re.MULTILINE):
        if word != "help":
            yield from commands(binary, *words, word)


def settings(schema, path=""):
    """Each setting with its default, and the words that it accepts."""
    if not isinstance(schema, dict):
        return
    if "default" in schema:
        yield f"setting {path} defaults to {json.dumps(schema['default'])}"
    yield from (f"setting {path} accepts {word}" for word in schema.get("enum", []))
    for name, inner in schema.get("properties", {}).items():
        yield f"setting {path}/{name}"
        yield from settings(inner, f"{path}/{name}")
    forms = schema.get("anyOf", []) + schema.get("oneOf", [])
    for inner in [*forms, schema.get("items"), schema.get("additionalProperties")]:
        yield from settings(inner, path)


def warnings(ledger: Ledger) -> Iterator[str]:
    """The warnings that a file can allow."""
    table = (ROOT / "crates/core/src/settings/warnings/name.rs").read_text()
    names = re.findall(r'^    \w+ +"([a-z-]+)"', table, re.MULTILINE)
    # The made-up name shows that `check` would report one that the binary lacks.
    file = ledger.with_config(with_allow(ledger.config.read_text(), {"made-up", *names})).config
    command = [ledger.binary, "check", "--config", file]
    done = subprocess.run(command, capture_output=True, text=True, env=ledger.variables, check=True)
    strange = re.findall(r"`(\S+)` is not the name of a warning", done.stdout + done.stderr)
    assert strange == ["made-up"], done
    yield from (f"warning {name}" for name in names)


def documented() -> Iterator[str]:
    """All metrics and error codes, also rare ones. Tests generate these tables from the code."""
    metrics = (ROOT / "docs/reference/metrics.md").read_text()
    row = r"^\| `(\w+)` \| (counter|gauge|histogram) \|(.*?)\|"
    for name, kind, labels in re.findall(row, metrics, re.MULTILINE):
        yield f"documented metric {name} {kind}"
        yield from (f"documented label {name} {it}" for it in re.findall(r"`(\w+)`", labels))
    errors = (ROOT / "docs/reference/errors.md").read_text()
    for status, code in re.findall(r"\| (\d{3}) \| `([a-z-]+)` \|", errors):
        yield f"documented error {code} {status}"


def members(value, path):
    """The paths of all members of a JSON value."""
    if isinstance(value, dict):
        for name, inner in value.items():
            yield f"{path}.{name}"
            yield from members(inner, f"{path}.{name}")
    elif isinstance(value, list):
        for inner in value:
            yield from members(inner, path)


def admin(gateway):
    entry = gateway.lookup("raw", "broken")
    paths = gateway.operate("/api/v1/openapi.json")[1]["paths"]
    paths |= {path: {"get": {}} for path in ("/livez", "/readyz", "/metrics")}
    for path, methods in paths.items():
        target = path.replace("{id}", entry["id"])
        for method in sorted(methods.keys() & {"get", "post"}):
            status, body = gateway.operate(target, {} if method == "post" else None)
            yield f"admin {method.upper()} {path} {status}"
            # Samples come with time, and the description is no interface itself.
            if not path.endswith(("samples", "openapi.json")):
                names = members(body, f"admin {method.upper()} {path} ")
                # A latency is null until the first sample.
                yield from (name for name in names if ".upstreams.latency." not in name)
    # Only a slow search reports its progress.
    found = gateway.find("broken") + gateway.find("paid")
    yield from members([line for line in found if "progress" not in line], "admin found ")
    decision = {"reason": "not paid", "fencing_token": entry["fencing_token"]}
    _, body = gateway.operate(f"/api/v1/keys/{entry['id']}/release", decision)
    yield from members(body, "admin released ")


def outage(gateway: Gateway) -> Iterator[str]:
    """Opens the circuit breaker of `raw` for all callers, and closes it again."""

    def pay(ending: str) -> int:
        name = str(uuid.uuid4())
        headers = {"Idempotency-Key": name, "X-Api-Key": name, "X-Order": ending}
        return ask(gateway.address, "POST", "/raw", headers, "{}")[0].status

    until("a refusal", lambda: pay("failed") == 503)
    yield from members(gateway.operate("/api/v1/status")[1], "admin GET /api/v1/status ")
    until("a trial", lambda: pay("paid") == 201)


def careless_client(gateway: Gateway) -> None:
    """Sends a payment without a key in shadow mode, and retries a protected one with a new key."""
    caller = {"X-Api-Key": "careless"}
    ask(gateway.address, "POST", "/unkeyed", caller, "{}")
    for key in ("first", "second"):
        headers = caller | {"Idempotency-Key": key, "X-Order": "paid"}
        ask(gateway.address, "POST", "/raw", headers, "{}")


def columns(binary: str, gateway: Gateway) -> Iterator[str]:
    table = run(binary, "keys", "list", "--csv", "--admin", f"http://{gateway.admin}")
    yield from (f"column {name}" for name in re.findall(r"\w+", table.partition("\n")[0]))


def telemetry(gateway):
    text = gateway.operate("/metrics")[1]
    for kind in re.findall(r"^# TYPE (.*)", text, re.MULTILINE):
        yield f"metric {kind}"
    for name, labels in re.findall(r"^(\w+)\{(.*)\}", text, re.MULTILINE):
        yield from (f"label {name} {n}" for n in re.findall(r'(\w+)="', labels))
    for event in gateway.events():
        if event["message"].startswith(MESSAGES):
            yield from members(event, f"log {event['message']} ")
            if event["target"] in TARGETS:
                yield f"log {event['message']} has the target {event['target']}"


def observe(binary, folder, expected):
    """Waits for the `expected` metrics and log lines, which can come late."""
    names = set()
    with tempfile.TemporaryDirectory() as work:
        ledger = Ledger(binary, folder, Path(work), Api())
        routes = (folder.parent / "routes.yaml").read_text()
        ledger = ledger.with_config(ledger.config.read_text() + routes)
        # These are the same with every ledger, so only one baseline has them.
        if isinstance(ledger.store, Embedded):
            names.update(commands(binary), settings(json.loads(run(binary, "schema"))))
            names.update(warnings(ledger), documented())
        ledger.create()
        with ledger.start(LOG="debug") as gateway:
            for key in ["paid", "too-large", "broken", "x" * 300] * 2:
                gateway.pay("raw", key)
            names.update(columns(binary, gateway), admin(gateway))
            careless_client(gateway)
            names.update(outage(gateway))
            late = {n for n in expected if n.startswith(("metric", "label", "log"))}

            def are_there():
                names.update(telemetry(gateway))
                return late <= names and any(n.startswith("log operator") for n in names)

            try:
                until("all metrics and log lines", are_there)
            finally:
                sys.stdout.writelines(f"{name}\n" for name in sorted(late - names))
    return names


def main(action, binary, name):
    folder = Path(name).resolve()
    file = folder / "interface.txt"
    expected = set(file.read_text().splitlines())
    names = observe(binary, folder, expected)
    missing = expected - names
    assert expected and not missing, "\n".join(["missing:", *sorted(missing)])
    if action == "record":
        file.write_text("\n".join(sorted(names)) + "\n")


if __name__ == "__main__":
    main(*sys.argv[1:])

"""Records the names that a release offers, or checks that a binary has them all.

interface.py record|check BINARY FOLDER
"""

import json
import mmap
import re
import sys
import tempfile
import uuid
from collections.abc import Iterator
from pathlib import Path

from harness import Api, Gateway, ask, run, until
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

# The changelog announces these. With ZooKeeper, this default is `pause` where that is safe.
CHANGED = {'setting /routes/idempotency/on_session_loss defaults to "abort"'}

# The releases from before 0.2.0, oldest first.
COMMITS = ("fa8de1b", "8764fb8", "e9ff9d30")

# Marks a name that the ledger's previous recording showed, and this one didn't.
WITHOUT = "without "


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


def targets(binary: str) -> Iterator[str]:
    """The modules that write to the log. A line has the path of its module as its target."""
    with Path(binary).open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
        # `tracing` names each event by its place in the source.
        files = {name.decode() for name in re.findall(rb"event src/([\w/]+)\.rs:", data)}
    for name in files:
        yield "target oncegate::" + name.removesuffix("/mod").replace("/", "::")
    # The other crates name their targets.
    named = {
        f"target {name}"
        for source in Path(__file__).parents[2].glob("crates/*/src/**/*.rs")
        for name in re.findall(r'TARGET: &str = "(oncegate::[\w:]+)"', source.read_text())
    }
    # The binary lacks the code that only the layer uses.
    yield from present(binary, named)


def present(binary: str, expected: set[str]) -> Iterator[str]:
    """The `expected` targets that the binary contains, wherever their source is now."""
    with Path(binary).open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
        # Nothing marks the end of a text, so the next one can be a part of the match.
        paths = b" ".join(set(re.findall(rb"oncegate::(?=([\w:]{1,80}))", data))).decode()
    for name in expected:
        path = name.removeprefix("target oncegate::")
        if path != name and re.search(rf"(?<!\S){path}(?!::|_)", paths):
            yield name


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
    if "/api/v1/keys/find" in paths:
        # Only a slow search reports its progress.
        found = gateway.find("broken") + gateway.find("paid")
        lines = [line for line in found if "progress" not in line]
        yield from members(lines, "admin found ")
    decision = {"reason": "not paid", "fencing_token": entry["fencing_token"]}
    _, body = gateway.operate(f"/api/v1/keys/{entry['id']}/release", decision)
    yield from members(body, "admin released ")


def outage(gateway: Gateway) -> Iterator[str]:
    """Opens the circuit breaker of `raw` for all callers, and closes it again."""

    def pay(ending: str) -> int:
        name = str(uuid.uuid4())
        headers = {"Idempotency-Key": name, "X-Api-Key": name, "X-Order": ending}
        return ask(gateway.address, "POST", "/raw", headers, "{}")[0].status

    # 0.7.0 refuses with 502, and later releases with 503.
    until("a refusal", lambda: pay("failed") in (502, 503))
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
    if "--csv" in run(binary, "keys", "list", "--help"):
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
            yield f"log {event['message']} has the target {event['target']}"


def observe(binary, folder, expected):
    """Waits for the `expected` metrics and log lines, which can come late."""
    names = set()
    with tempfile.TemporaryDirectory() as work:
        ledger = Ledger(binary, folder, Path(work), Api())
        # These are the same with every ledger, so a release records them once.
        if isinstance(ledger.store, Embedded) or "command oncegate" in expected:
            names.update(commands(binary), settings(json.loads(run(binary, "schema"))))
            names.update(present(binary, expected) if expected else targets(binary))
        ledger.create()
        with ledger.start(LOG="debug") as gateway:
            for key in ["paid", "too-large", "broken", "x" * 300] * 2:
                gateway.pay("raw", key)
            names.update(columns(binary, gateway), admin(gateway))
            if "name: unkeyed" in ledger.config.read_text():
                careless_client(gateway)
            if "circuit_breaker: true" in ledger.config.read_text():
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


def version(folder: Path) -> tuple[int, ...]:
    """Sorts the folders of a ledger by the age of their releases."""
    name = folder.parent.name
    return (0, 0, COMMITS.index(name)) if name in COMMITS else tuple(map(int, name.split(".")))


def earlier(folder: Path) -> list[Path]:
    """The folders with an interface of the same ledger in earlier releases, oldest first."""
    folders = (file.parent for file in folder.parents[1].glob(f"*/{folder.name}/interface.txt"))
    return sorted((it for it in folders if version(it) < version(folder)), key=version)


def added_up(folders: list[Path]) -> set[str]:
    """All names that the last of these recordings showed."""
    names: set[str] = set()
    for folder in folders:
        for line in (folder / "interface.txt").read_text().splitlines():
            if line.startswith(WITHOUT):
                names.remove(line.removeprefix(WITHOUT))
            else:
                names.add(line)
    return names


def record(folder: Path, names: set[str]) -> None:
    file, known = folder / "interface.txt", added_up(earlier(folder))
    file.unlink(missing_ok=True)
    if new := names - known:
        lines = sorted(new) + sorted(WITHOUT + name for name in known - names)
        file.write_text("\n".join(lines) + "\n")


def main(action, binary, name):
    folder = Path(name).resolve()
    if action == "record":
        record(folder, observe(binary, folder, set()))
        return
    expected = added_up([*earlier(folder), folder]) - CHANGED
    missing = expected - observe(binary, folder, expected)
    assert expected and not missing, "\n".join(["missing:", *sorted(missing)])


if __name__ == "__main__":
    main(*sys.argv[1:])

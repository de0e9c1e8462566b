"""Records a ledger that a release writes, or checks that a binary reads all of it.

ledgers.py record|check|check-move|check-export BINARY FOLDER
"""

import concurrent.futures
import json
import re
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path

import exports
from harness import FOUND, PATIENCE, Api, Gateway, ending, run, until
from stores import Embedded, Postgres, RecordStore, pack, store_of, unpack

# The keys of a route, unless it has its own. Each route also gets `killed`.
KEYS = ["paid", "broken"]

OWN_KEYS = {
    "raw": ["paid", "declined", "phrase", "large", "too-large", "broken", "resolved"],
    "stored-key": ["paid", "broken", "resolved"],
    "receipts": ["paid", "declined", "broken", "failed", "twice.failed"],
    "references": ["paid", "broken", "resolved", "failed", "failed-phrase"],
    "probed": ["broken", "seen", "found"],
    "searched": ["broken", "seen"],
    "optional": ["paid", "event.paid", "broken"],
    "signed": ["paid"],
    "unverified": ["paid"],
}

# What operators see of a key, whichever server and root it is restored to.
LASTING = ["id", "state", "route", "gateway", "attempt", "request", "trace_id"]
LASTING += ["references", "awaits_retry_until"]

# The probe's mark, by what `release_after` lacks. With any other condition, it is "not seen".
MARKS = {"sighting": "seen", "untracked": "none"}

# The keys that come from another ledger. The last two are resolved after the move.
IMPORTED = ["imported.paid", "imported.broken", "traced.resolved", "untraced.resolved"]

# The last token of that ledger. No store and no clock gets this high by itself.
IMPORTED_TOKEN = 2**52

# A route and a key.
Name = tuple[str, str]


class Ledger:
    """A new store, for the configuration in `folder`."""

    def __init__(self, binary: str, folder: Path, work: Path, api: Api) -> None:
        self.binary, self.folder, self.api = binary, folder, api
        self.config = folder / "oncegate.yaml"
        self.work = Path(tempfile.mkdtemp(dir=work))
        self.store = store_of(folder, self.work)
        self.variables = self.store.variables | {"API": api.url}
        # The release that added this setting also added erasures, moves and `oncegate ledger`.
        self.is_recent = "answer_secrets" in self.config.read_text()
        self.has_references = "references:" in self.config.read_text()

    def another(self) -> "Ledger":
        return Ledger(self.binary, self.folder, self.work, self.api)

    def start(self, is_open: bool = True, **variables: str) -> Gateway:
        return Gateway(self.binary, self.config, self.variables | variables, self.work, is_open)

    def stays_closed(self, reason: str) -> None:
        """A gateway names this reason, and refuses a payment."""
        # A request would wait for the ledger to open.
        with self.start(is_open=False, WAIT="100ms", TIMEOUT="1s") as gateway:
            until(reason, lambda: reason in str(gateway.operate("/readyz")))
            assert gateway.pay("raw", "new") == {"status": 503, "code": "ledger-unavailable"}

    def attempt(
        self, *words: str, export: bytes = b"", **variables: str
    ) -> subprocess.CompletedProcess[bytes]:
        command = [self.binary, "ledger", *words, "--config", self.config]
        options = {"input": export, "env": self.variables | variables, "timeout": PATIENCE}
        return subprocess.run(command, capture_output=True, check=False, **options)

    def command(self, *words: str, export: bytes = b"") -> bytes:
        """Returns the output of `oncegate ledger`, which must succeed."""
        done = self.attempt(*words, export=export)
        assert done.returncode == 0, (words, done.stderr.decode())
        return done.stdout

    def init(self, *flags: str) -> str:
        """Returns the id of the ledger, and creates it if there is none."""
        return str(uuid.UUID(self.command("init", *flags).decode().strip()))

    def create(self, *flags: str) -> None:
        self.store.create(self.binary)
        if self.is_recent:
            if isinstance(self.store, RecordStore):
                self.store.database.execute(
                    run(self.binary, "records", "schema", "--erase").encode()
                )
            self.init(*flags)

    def save(self, name: str) -> None:
        (self.folder / name).mkdir(exist_ok=True)
        self.store.save(self.folder / name)


def resolve(binary, gateway, route, key):
    with tempfile.NamedTemporaryFile(buffering=0) as body:
        body.write(b"found at the bank")
        flags = ["--admin", f"http://{gateway.admin}", "--reason=asked the bank"]
        flags += ["--status=202", "--body", body.name]
        if "--yes" in run(binary, "keys", "resolve", "--help"):
            flags.append("--yes")
        if "--actor" in run(binary, "keys", "resolve", "--help"):
            flags.append("--actor=operator")
        run(binary, "keys", "resolve", gateway.lookup(route, key)["id"], *flags)


def erase(gateway: Gateway, route: str, key: str) -> None:
    path = f"/api/v1/keys/{gateway.lookup(route, key)['id']}/erase"
    status, body = gateway.operate(path, {"reason": "the customer asked"})
    assert status == 200, body


def observe(gateway, route, key):
    # A retry would take such a key over.
    is_awaited = route == "receipts" and gateway.lookup(route, key)["state"] == "unknown"
    retry, entry = {} if is_awaited else gateway.pay(route, key), gateway.lookup(route, key)
    shown = {name: entry[name] for name in LASTING if entry.get(name) is not None}
    if condition := entry.get("release_after"):
        shown["mark"] = MARKS.get(condition["missing"], "not seen")
    return {"route": route, "key": key, "retry": retry, "shown": shown}


def write(ledger: Ledger, gateway: Gateway, names: list[Name]) -> list[Name]:
    for route, key in names:
        gateway.pay(route, key)
        if ending(key) == "resolved":
            resolve(ledger.binary, gateway, route, key)
        if ending(key) == "erased":
            erase(gateway, route, key)
        # A second attempt, or a retry that waits for the probe.
        if key.startswith("twice.") or ending(key) in FOUND:
            gateway.pay(route, key)
    return names


def record_move(target: Ledger) -> list[Name]:
    """Fills a ledger by a move, and saves both sides in the middle of it."""
    source = target.another()
    source.create()
    with source.start() as gateway:
        for key in IMPORTED:
            gateway.pay("raw", key)
        ids = {key: gateway.lookup("raw", key)["id"] for key in IMPORTED}
    target.create("--importing")
    target_id = target.init()
    frames = exports.split(source.command("export", "--seal-for", target_id))
    source.save("sealed")
    (source.folder / "sealed/target.txt").write_text(f"{target_id}\n")
    cut_off = exports.join(exports.cut_off(frames, ids["imported.broken"]))
    assert target.attempt("import", export=cut_off).returncode
    target.save("importing")
    frames = exports.aged(frames, ids["traced.resolved"], has_trace=True)
    frames = exports.aged(frames, ids["untraced.resolved"], has_trace=False)
    target.command("import", export=exports.join(exports.with_token(frames, IMPORTED_TOKEN)))
    if not isinstance(target.store, Embedded):
        target.command("accept-loss", "--reason=restored a backup")
    return [("raw", key) for key in IMPORTED]


def record_recent(ledger: Ledger) -> list[Name]:
    """Writes the kinds of values that the first two releases did not have."""
    names = record_move(ledger)
    # Encrypted bodies can't be compressed, so only the store that keeps a large one apart gets one.
    keys = ["paid", "declined", "phrase", "too-large", "resolved", "erased"]
    keys += ["apart"] * isinstance(ledger.store, RecordStore)
    older = re.search(r"SECOND_SECRET:-(.*)}", ledger.config.read_text())[1]
    with ledger.start(
        FIRST_SECRET=older, SECOND_SECRET="none", OTEL_SDK_DISABLED="true"
    ) as gateway:
        names += write(ledger, gateway, [("raw", f"encrypted.{key}") for key in keys])
    with ledger.start() as gateway:
        for key in IMPORTED[2:]:
            resolve(ledger.binary, gateway, "raw", key)
        names += write(ledger, gateway, [("stored-key", "rotated.paid"), ("json", "rotated.bom")])
    with ledger.start(FIRST_SECRET="none") as gateway:
        names += write(ledger, gateway, [("raw", "erased"), ("json", "bom")])
    return names


def record_references(ledger: Ledger) -> list[Name]:
    """Writes the record versions with references that need other settings."""
    untraced = {"OTEL_SDK_DISABLED": "true"}
    names = []
    for variables, keys in (
        ({}, ["encrypted.failed"]),
        (untraced, ["encrypted.untraced.failed"]),
        (
            untraced | {"FIRST_SECRET": "none"},
            ["untraced.broken", "untraced.failed", "untraced.failed-phrase"],
        ),
    ):
        with ledger.start(**variables) as gateway:
            names += write(ledger, gateway, [("references", key) for key in keys])
    return names


def record(ledger):
    folder, api = ledger.folder, ledger.api
    routes = re.findall(r"name: ([\w-]+)", ledger.config.read_text())
    if ledger.is_recent:
        names = record_recent(ledger)
        routes.remove("watched")
    else:
        ledger.create()
        names = []
    if ledger.has_references:
        names += record_references(ledger)
    pool = concurrent.futures.ThreadPoolExecutor(len(routes))
    with pool, ledger.start(FIRST_SECRET="none") as gateway:
        if ledger.is_recent:
            gateway.pay("watched", "paid")
            until(
                "the counts",
                lambda: '"requests": 1' in json.dumps(gateway.operate("/api/v1/report")),
            )
            del api.executions["/watched", "paid"]
        for route in routes:
            names += write(ledger, gateway, [(route, key) for key in OWN_KEYS.get(route, KEYS)])
        ledger.store.settle()
        for route in routes:
            pool.submit(gateway.pay, route, "killed")
            names.append((route, "killed"))
        until("the open calls", lambda: len(api.executions) == len(names))
    ledger.store.save(folder)
    with ledger.start() as gateway:

        def are_unknown():
            states = (gateway.lookup(route, "killed")["state"] for route in routes)
            return all(state == "unknown" for state in states)

        until("the end of the killed gateway's locks", are_unknown)
        cases = [observe(gateway, route, key) for route, key in names]
    assert {n for name, n in api.executions.items() if name not in api.receipts} == {1}
    for case in cases:
        if not case["retry"]:
            [case["receipt"]] = api.receipts[f"/{case['route']}", case["key"]]
        if ending(case["key"]) in FOUND:
            assert case["shown"].get("mark") != "not seen", case
    lines = (json.dumps(case) + "\n" for case in cases)
    pack(folder / "expected.jsonl.gz", "".join(lines).encode())
    if ledger.is_recent and isinstance(ledger.store, Embedded):
        pack(folder / "export.gz", ledger.command("export", "--seal-for", str(uuid.uuid4())))


def cases_of(folder: Path) -> list[dict]:
    packed, plain = folder / "expected.jsonl.gz", folder / "expected.jsonl"
    lines = (unpack(packed) if packed.exists() else plain.read_bytes()).splitlines()
    assert lines
    return [json.loads(line) for line in lines]


def contains(seen, expected):
    """A later release can add members."""
    if isinstance(expected, dict):
        return all(contains(seen.get(name), inner) for name, inner in expected.items())
    return seen == expected


def compare(gateway, case):
    seen = observe(gateway, case["route"], case["key"])
    # In ZooKeeper, retention counts from the writing of a node, so from the restore. But a node with a
    # transaction id below that of the recorded import has the gateway's time, which is a moment earlier.
    slack = 1 if gateway.has_zookeeper else 0
    assert seen["retry"].get("expires", 0) + slack >= case["retry"].get("expires", 0), seen
    seen["retry"]["expires"] = case["retry"].get("expires")
    # Only the API sees the receipt.
    assert contains(seen, case | {"receipt": None}), (case, seen)
    assert gateway.pay(case["route"], case["key"], amount=6)["status"] == 422, case


def take_over(ledger: Ledger, gateway: Gateway) -> None:
    """Each key that awaits a retry runs once more, with the receipt that the release sent."""
    api = ledger.api
    api.pays_all = True
    for case in (case for case in cases_of(ledger.folder) if "receipt" in case):
        route, key = case["route"], case["key"]
        assert [gateway.pay(route, key)["status"] for _ in range(2)] == [201, 201], case
        assert api.receipts[f"/{route}", key] == {case["receipt"]}, (case, api.receipts)
        assert api.executions[f"/{route}", key] == 1, case
        assert gateway.lookup(route, key)["attempt"] == case["shown"]["attempt"] + 1, case


def go_on(ledger: Ledger, gateway: Gateway) -> None:
    """Changes old keys and adds a new one, which is the first request that runs."""
    resolve(ledger.binary, gateway, "raw", "broken")
    assert gateway.pay("raw", "broken")["status"] == 202
    assert [gateway.pay("raw", "new")["status"] for _ in range(2)] == [201, 201]
    if ledger.is_recent:
        assert int(gateway.lookup("raw", "new")["fencing_token"]) > IMPORTED_TOKEN
        erase(gateway, "raw", "encrypted.paid")
        assert gateway.pay("raw", "encrypted.paid") == {"status": 409, "code": "not-replayable"}
    assert ledger.api.executions == {("/raw", "new"): 1}, ledger.api.executions
    take_over(ledger, gateway)


def replace_function(ledger: Ledger, gateway: Gateway) -> None:
    """The owner of a database may install today's `apply` while a gateway runs."""
    schema = run(ledger.binary, "ledger", "schema")
    [statement] = re.findall(r"(?s)CREATE OR REPLACE FUNCTION \S+apply\(.*?\$\$;", schema)
    ledger.store.execute(statement.encode())
    for key in ("new", "newer", "newer"):
        assert gateway.pay("raw", key)["status"] == 201
        assert ledger.api.executions["/raw", key] == 1


def check(ledger):
    cases = cases_of(ledger.folder)
    ledger.store.restore(ledger.folder)
    if ledger.store.needs_accepted_loss:
        ledger.command("accept-loss", "--reason=restored a recording")
    # The second start reads whatever the first one has migrated.
    for is_second in (False, True):
        with ledger.start() as gateway:
            for case in cases:
                compare(gateway, case)
            if is_second:
                go_on(ledger, gateway)
            if is_second and isinstance(ledger.store, Postgres):
                replace_function(ledger, gateway)


def check_export(ledger: Ledger) -> None:
    ledger.create("--importing")
    frames = exports.split(unpack(ledger.folder / "export.gz"))
    ledger.command("import", export=exports.join(exports.addressed(frames, ledger.init())))
    with ledger.start() as gateway:
        for case in cases_of(ledger.folder):
            compare(gateway, case)
        go_on(ledger, gateway)


def check_move(target: Ledger) -> None:
    """Both sides of an interrupted move stay closed, and the move can be repeated."""
    folder, source = target.folder, target.another()
    source.store.restore(folder / "sealed")
    target.store.restore(folder / "importing")
    source.stays_closed("is sealed")
    target.stays_closed("waits for an import")
    target_id = (folder / "sealed/target.txt").read_text().strip()
    refused = source.attempt("export", "--seal-for", str(uuid.uuid4()))
    assert refused.returncode and target_id in refused.stderr.decode(), refused
    export = source.command("export", "--seal-for", target_id)
    # A ledger in ZooKeeper gets a new id when its nodes are copied.
    if "ZOOKEEPER" in target.variables:
        export = exports.join(exports.addressed(exports.split(export), target.init()))
    target.command("import", export=export)
    with target.start() as gateway:
        for case in cases_of(folder):
            if case["key"] in IMPORTED[:2]:
                compare(gateway, case)
        left_over = gateway.operate(f"/api/v1/keys/{0:064x}")
        assert left_over[0] == 404, left_over
    assert not target.api.executions, target.api.executions


def main(action, binary, name):
    actions = {"record": record, "check": check}
    actions |= {"check-move": check_move, "check-export": check_export}
    with tempfile.TemporaryDirectory() as work:
        actions[action](Ledger(binary, Path(name), Path(work), Api()))


if __name__ == "__main__":
    main(*sys.argv[1:])

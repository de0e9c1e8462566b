"""Checks that a binary reads all of a ledger that a release wrote.

ledgers.py check|check-move|check-export BINARY FOLDER
"""

import copy
import json
import re
import subprocess
import sys
import tempfile
import uuid
from datetime import datetime, timedelta
from pathlib import Path

import counts
import exports
import rules
from harness import PATIENCE, Api, Gateway, allow_errors, run, until
from payments import AMOUNT, KEYLESS_ROUTES, ODD_SPELLINGS, ending
from stores import Embedded, Postgres, RecordStore, ZooKeeper, store_of, unpack

# What operators see of a key, whichever server and root it is restored to.
LASTING = ["id", "state", "route", "gateway", "attempt", "request", "trace_id"]
LASTING += ["references", "awaits_retry_until"]

# The probe's mark, by what `release_after` lacks. With any other condition, it is "not seen".
MARKS = {"sighting": "seen", "untracked": "none"}

# The keys that come from another ledger. The last two are resolved after the move.
IMPORTED = ["imported.paid", "imported.broken", "traced.resolved", "untraced.resolved"]

# The last token of that ledger. No store and no clock gets this high by itself.
IMPORTED_TOKEN = 2**52

# The errors that a recorded file may have. The changelog has the upgrade step for each.
KNOWN_ERRORS = {
    "admin-without-token",
    "authorization-not-compared",
    "keyless-bytes",
    "order-scope",
    "scope-authorization",
}

# By default, receipts resend for 23 hours, and the recordings are older. This is the changelog's step for that.
LONG_RESENDS = (
    "unknown: 3650d }\n      receipts: true",
    "unknown: 3650d }\n      receipts: { within: 3649d }",
)


class Ledger:
    """A new store, for the configuration in `folder`."""

    def __init__(self, binary: str, folder: Path, work: Path, api: Api) -> None:
        self.binary, self.folder, self.api = binary, folder, api
        self.work = Path(tempfile.mkdtemp(dir=work))
        self.store = store_of(folder, self.work)
        self.variables = self.store.variables | {"API": api.url}
        self.config = self.work / "recorded.yaml"
        self.config.write_text((folder / "oncegate.yaml").read_text().replace(*LONG_RESENDS))
        # Another scope or fingerprint would cure these errors, too, but change the ids of the keys.
        errors = allow_errors(binary, self.config, self.variables)
        assert {line.partition("/")[0] for line in errors} <= KNOWN_ERRORS, errors
        # The release that added this setting also added erasures, moves and `oncegate ledger`.
        self.is_recent = "answer_secrets" in self.config.read_text()
        # The same release added `keyless`, `mode: retire` and limits for resends.
        self.has_orders = "previous_key:" in self.config.read_text()
        # The same release added aliases, the search and the reserve of the embedded ledger.
        self.keeps_names = "store_key: always" in self.config.read_text()

    def another(self) -> "Ledger":
        other = Ledger(self.binary, self.folder, self.work, self.api)
        other.config = self.config
        return other

    def with_config(self, text: str) -> "Ledger":
        """The same store, for gateways with another configuration."""
        other = copy.copy(self)
        other.config = self.work / f"{uuid.uuid4()}.yaml"
        other.config.write_text(text)
        allow_errors(self.binary, other.config, self.variables)
        return other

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
    is_awaited = gateway.lookup(route, key).get("awaits_retry_until")
    retry, entry = {} if is_awaited else gateway.pay(route, key), gateway.lookup(route, key)
    shown = {name: entry[name] for name in LASTING if entry.get(name) is not None}
    if condition := entry.get("release_after"):
        shown["mark"] = MARKS.get(condition["missing"], "not seen")
    if refusal := entry.get("not_resent"):
        shown["not_resent"] = {"reason": refusal["reason"]}
    if response := entry.get("response"):
        shown["releasable"] = response.get("releasable")
    case = {"route": route, "key": key, "retry": retry, "shown": shown}
    if key.startswith(ODD_SPELLINGS):
        case["plain_retry"] = gateway.pay(route, key, is_plain=True) | {"expires": None}
    return case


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


def with_present_deadline(case):
    """Resends end one `request_timeout` before `within`. That was 30 seconds in the recordings, and is 80."""
    until = case["shown"].get("awaits_retry_until")
    if until is None:
        return case
    # Without `within`, they ended with the retention.
    earlier = (
        timedelta(days=1, seconds=80) if case["route"] == "receipts" else timedelta(seconds=50)
    )
    until = (datetime.fromisoformat(until) - earlier).isoformat(timespec="milliseconds")
    return case | {"shown": case["shown"] | {"awaits_retry_until": until.replace("+00:00", "Z")}}


def compare(gateway, case):
    case = with_present_deadline(case)
    if case["route"] in KEYLESS_ROUTES:
        gateway.keyless_ids[case["route"], case["key"]] = case["shown"]["id"]
    seen = observe(gateway, case["route"], case["key"])
    # In ZooKeeper, retention counts from the writing of a node, so from the restore. But a node with a
    # transaction id below that of the recorded import has the gateway's time, which is a moment earlier.
    slack = 1 if gateway.has_zookeeper else 0
    assert seen["retry"].get("expires", 0) + slack >= case["retry"].get("expires", 0), seen
    seen["retry"]["expires"] = case["retry"].get("expires")
    # Only the API sees the receipt and the forwarded key.
    assert contains(seen, case | {"receipt": None, "forwarded": None}), (case, seen)
    hidden = {"set-cookie", "oncegate-cookies-at"}
    assert hidden.isdisjoint(seen["retry"].get("headers", {})), seen
    # Without a key, another amount is another payment.
    if case["route"] not in KEYLESS_ROUTES:
        assert gateway.pay(case["route"], case["key"], amount=6)["status"] == 422, case


def take_over(ledger: Ledger, gateway: Gateway) -> None:
    """Each key that awaits a retry runs once more, with the receipt or key that the release sent."""
    api = ledger.api
    api.pays_all = True
    for case in (case for case in cases_of(ledger.folder) if not case["retry"]):
        route, key = case["route"], case["key"]
        assert [gateway.pay(route, key)["status"] for _ in range(2)] == [201, 201], case
        for member, got in (("receipt", api.receipts), ("forwarded", api.forwarded)):
            assert member not in case or got[f"/{route}", key] == {case[member]}, (case, got)
        assert api.executions[f"/{route}", key] == 1, case
        assert gateway.lookup(route, key)["attempt"] == case["shown"]["attempt"] + 1, case


def search(ledger: Ledger, gateway: Gateway) -> None:
    """Shows the keys of the route `named` with their amount, and finds two of them by their names."""
    named = (case for case in cases_of(ledger.folder) if case["route"] == "named")
    ids = {case["key"]: case["shown"]["id"] for case in named if ending(case["key"]) != "erased"}
    for key_id in ids.values():
        shown = gateway.operate(f"/api/v1/keys/{key_id}")[1]
        assert shown["references"]["amount"] == str(AMOUNT), shown
    assert gateway.find(str(AMOUNT))[-1]["end"]["apart"]
    for key in ("paid", "encrypted.paid"):
        matches = (line["match"] for line in gateway.find(key) if "match" in line)
        found = {it["id"] for it in matches if it["route"] == "named"}
        assert found == {ids[key]}, (key, found, ids)


def pass_marks_on(ledger: Ledger, gateway: Gateway) -> None:
    """A decision gives the response what the release noted in the intent."""
    for name in (("named", "broken"), ("orders", "orderless.broken"), ("spaced", "padded.broken")):
        resolve(ledger.binary, gateway, *name)
        assert [gateway.pay(*name, is_plain=it)["status"] for it in (True, False)] == [202, 202]
    assert gateway.lookup("named", "broken")["request"]["key"] == "broken"
    assert not gateway.lookup("orders", "orderless.broken")["response"]["releasable"]


def go_on(ledger: Ledger, gateway: Gateway) -> None:
    """Changes old keys and adds a new one, which is the first request that runs."""
    resolve(ledger.binary, gateway, "raw", "broken")
    assert gateway.pay("raw", "broken")["status"] == 202
    assert [gateway.pay("raw", "new")["status"] for _ in range(2)] == [201, 201]
    if ledger.is_recent:
        assert int(gateway.lookup("raw", "new")["fencing_token"]) > IMPORTED_TOKEN
        erase(gateway, "raw", "encrypted.paid")
        assert gateway.pay("raw", "encrypted.paid") == {"status": 409, "code": "not-replayable"}
    if ledger.keeps_names:
        search(ledger, gateway)
        pass_marks_on(ledger, gateway)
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


def refuses_unsafe_edits(ledger: Ledger, edits: list[tuple[str, str, str]]) -> None:
    """The key rules that the release stored keep out a gateway that would run its keys again."""
    for route, pattern, text in edits:
        other = ledger.with_config(rules.edited(ledger.config.read_text(), route, pattern, text))
        command = [ledger.binary, "serve", "--config", other.config]
        options = {"env": ledger.variables, "text": True, "timeout": PATIENCE}
        done = subprocess.run(command, capture_output=True, check=False, **options)
        assert done.returncode and f"route `{route}`" in done.stderr, (pattern, done.stderr)


def check(ledger):
    cases = cases_of(ledger.folder)
    ledger.store.restore(ledger.folder)
    if ledger.store.needs_accepted_loss:
        ledger.command("accept-loss", "--reason=restored a recording")
    # All ledgers store the same text, and this one needs no session.
    if ledger.has_orders and isinstance(ledger.store, Embedded):
        refuses_unsafe_edits(ledger, rules.UNSAFE_EDITS)
    # Only a shared ledger stores which routes were added.
    if ledger.keeps_names and isinstance(ledger.store, ZooKeeper):
        refuses_unsafe_edits(ledger, [rules.UNSAFE_EDIT_OF_ADDED])
    has_counts, has_totals = ((ledger.folder / it).exists() for it in (counts.FILE, counts.TOTALS))
    if has_counts or has_totals:
        counts.move_to_today(ledger.store)
    # The second start reads whatever the first one has migrated.
    for is_second in (False, True):
        if is_second and ledger.keeps_names and isinstance(ledger.store, Embedded):
            ledger.store.keep_only_content()
        with ledger.start() as gateway:
            # The retries below add to them.
            if has_totals and not is_second:
                counts.compare_totals(gateway, ledger.folder)
            for case in cases:
                compare(gateway, case)
            if has_counts:
                counts.compare(gateway, ledger.folder)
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
    actions = {"check": check, "check-move": check_move, "check-export": check_export}
    with tempfile.TemporaryDirectory() as work:
        actions[action](Ledger(binary, Path(name), Path(work), Api()))


if __name__ == "__main__":
    main(*sys.argv[1:])

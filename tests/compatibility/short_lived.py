"""Records a ledger whose values expire soon, or checks it with the gateway's clock set back.

short_lived.py record|check BINARY FOLDER
"""

import json
import re
import shutil
import subprocess
import sys
import tempfile
import time
import uuid
from datetime import UTC, datetime, timedelta
from pathlib import Path

import exports
import rules
from harness import PATIENCE, Api, Gateway, until
from ledgers import Ledger, compare, observe
from stores import Embedded, Etcd, pack, unpack

FOLDER = "short-lived"

# How often each request is sent. The numbers differ, so that no two rows can be mistaken for each other.
REQUESTS = {
    ("raw", "paid"): 2,
    ("raw", "declined"): 3,
    ("raw", "invalid"): 6,
    ("orders", "paid"): 1,
    ("orders", "redirected"): 4,
    ("orders", "declined"): 5,
    ("keyless", "paid"): 7,
    ("watched", "declined"): 8,
    ("watched", "redirected"): 1,
}

# Only an embedded ledger in a Deployment stores the routes that it can go back to.
IN_DEPLOYMENT = {"ONCEGATE_IN_DEPLOYMENT": "1"}

# How long after the recording, or after the end of its window, a check seems to run.
DELAY = timedelta(minutes=1)

TIME = "%Y-%m-%d %H:%M:%S"


def tables(gateway: Gateway) -> dict[str, list]:
    """The rows of the report. A later release can add members to them."""
    report = gateway.operate("/api/v1/report")[1]
    shown = {"blocked": sorted([*it] for it in report["blocked"].items())}
    responses = report["responses"].items()
    shown["responses"] = sorted([route, it["stored"], it["released"]] for route, it in responses)
    for name in ("held_back", "would_hold_back"):
        rows = ((route, row) for route, rows in report[name].items() for row in rows)
        shown[name] = sorted([to, it["cause"], it.get("then"), it["count"]] for to, it in rows)
    keys = report["blocked_keys"]
    shown["blocked_keys"] = sorted([it["cause"], it["order"], it["id"], it["at"]] for it in keys)
    return shown


def write(ledger: Ledger) -> list[tuple[str, str]]:
    """Returns the keys that must never run again."""
    names = [name for name in REQUESTS if name[0] != "watched" and name[1] != "invalid"]
    ledger.create()
    if isinstance(ledger.store, Embedded):
        ledger.variables |= IN_DEPLOYMENT
        with ledger.with_config(rules.earlier(ledger.config.read_text())).start() as gateway:
            gateway.stop()
        names.append(("added", "paid"))
    with ledger.start() as gateway:
        for name in dict.fromkeys([*REQUESTS, *names]):
            for _ in range(REQUESTS.get(name, 1)):
                gateway.pay(*name)
        assert gateway.pay("orders", "paid", amount=6)["code"] == "key-reused"
        row = ["watched", "402", "402", REQUESTS["watched", "declined"] - 1]
        until("the counts", lambda: row in tables(gateway)["would_hold_back"])
        gateway.stop()
    return names


def record(ledger: Ledger) -> None:
    folder, names = ledger.folder / FOLDER, write(ledger)
    ledger.save(FOLDER)
    if isinstance(ledger.store, Embedded):
        # The gateway below adds to the counts, so the export comes from a copy.
        source = ledger.another()
        source.store.restore(folder)
        pack(folder / "export.gz", source.command("export", "--seal-for", str(uuid.uuid4())))
    with ledger.start() as gateway:
        expected = {"at": time.strftime(TIME, time.gmtime()), "tables": tables(gateway)}
        expected["window_ends"] = gateway.lookup("keyless", "paid")["expires_at"]
        expected["cases"] = [observe(gateway, *name) for name in names]
        gateway.stop()
    assert all(expected["tables"].values()), expected
    assert all(ledger.api.executions[f"/{route}", key] == 1 for route, key in names)
    (folder / "expected.json").write_text(json.dumps(expected) + "\n")


def clock_at(start: datetime) -> dict[str, str]:
    """The variables with which the wall clock of a process starts at this time."""
    [library] = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    clock = {"LD_PRELOAD": str(library), "FAKETIME": start.strftime(f"@{TIME}"), "TZ": "UTC"}
    return clock | {"FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0"}


def restore(ledger: Ledger) -> None:
    """A store with a clock gets its counts under today's date, which is a part of their name."""
    folder = Path(shutil.copytree(ledger.folder / FOLDER, ledger.work / FOLDER))
    if ledger.store.has_clock:
        [file], today = folder.glob("*.gz"), time.strftime("%Y-%m-%d", time.gmtime()).encode()
        # The name of a node, or `c` and a date in hex digits.
        dump, nodes = re.subn(rb"(?<=/watched/)\d{4}-\d\d-\d\d", today, unpack(file))
        dump, rows = re.subn(rb"(?<=63)(3\d){4}(2d(3\d){2}){2}", today.hex().encode(), dump)
        assert nodes or rows, "the recording has no counts"
        pack(file, dump)
    ledger.store.restore(folder)


def fails(ledger: Ledger, *words: str, **variables: str) -> str:
    """Returns all that a command prints, which must fail."""
    command = [ledger.binary, *words, "--config", ledger.config]
    options = {"env": ledger.variables | variables, "text": True, "timeout": PATIENCE}
    done = subprocess.run(command, capture_output=True, check=False, **options)
    assert done.returncode, done
    return done.stdout + done.stderr


def keeps_paid_orders(ledger: Ledger, now: datetime) -> None:
    """Only the key rules know how long the release has kept orders, once the file has a shorter time."""
    config = rules.edited(ledger.config.read_text(), "orders", "3650d", "1d")
    other = ledger.with_config(rules.edited(config, "orders", "X-Api-Key", "X-Other"))
    printed = fails(other, "keys", "rebind", "--yes")
    assert f"{now + timedelta(days=3650):%d %b %Y}" in printed, printed


def misses_a_secret(ledger: Ledger) -> None:
    """`doctor` reads only the label of the file."""
    other = "YW5vdGhlciBzZWNyZXQsIG9ubHkgZm9yIHRlc3RzISE="
    printed = fails(ledger, "doctor", FIRST_SECRET=other)
    assert "lacks the secret of 7 of 7" in " ".join(printed.split()), printed


def rolls_back(ledger: Ledger) -> None:
    """The routes from before `added` start, and refuse its payments."""
    earlier = ledger.with_config(rules.earlier(ledger.config.read_text()))
    with earlier.start(**IN_DEPLOYMENT) as gateway:
        assert gateway.pay("added", "paid")["status"] == 503
        gateway.stop()


def reads_all(ledger: Ledger, expected: dict) -> None:
    with ledger.start() as gateway:
        seen, recorded = tables(gateway), dict(expected["tables"])
        # A restored node is newer than its refusal, so the report takes it for another payment.
        if gateway.has_zookeeper:
            recorded["blocked_keys"] = [n for n in recorded["blocked_keys"] if n[0] != "key-reused"]
        assert seen == recorded, (recorded, seen)
        for case in expected["cases"]:
            compare(gateway, case)
        # Without the confirmation, ZooKeeper would count the window from the restore.
        entry = gateway.lookup("keyless", "paid")
        assert entry["expires_at"] == expected["window_ends"], entry
        gateway.stop()
    assert not ledger.api.executions, ledger.api.executions


def names_the_watched_response(ledger: Ledger, expected: dict) -> None:
    """A gateway counts under its own day, and the report reads the last week of the store's clock."""
    clock = clock_at(datetime.now(UTC)) if ledger.store.has_clock else {}
    ledger.api.pays_all = True
    with ledger.start(**clock) as gateway:
        assert gateway.pay("watched", "redirected")["status"] == 201

        def new_rows() -> list:
            rows = tables(gateway)["would_hold_back"]
            return [row for row in rows if row not in expected["tables"]["would_hold_back"]]

        rows = until("the row of the duplicate", new_rows)
        assert rows == [["watched", "303 /thanks/…", "201", 1]], rows
        gateway.stop()
    assert ledger.api.executions == {("/watched", "redirected"): 1}, ledger.api.executions


def ends_the_window(ledger: Ledger, expected: dict) -> None:
    """A new gateway would replay the response for some more minutes if its stamp weren't confirmed."""
    after = datetime.fromisoformat(expected["window_ends"]) + DELAY
    with ledger.start(**clock_at(after)) as gateway:
        assert [gateway.pay("keyless", "paid")["status"] for _ in range(2)] == [201, 201]
    assert ledger.api.executions["/keyless", "paid"] == 1, ledger.api.executions


def check(ledger: Ledger) -> None:
    folder = ledger.folder / FOLDER
    expected = json.loads((folder / "expected.json").read_text())
    now = datetime.fromisoformat(expected["at"]) + DELAY
    ledger.variables |= clock_at(now)
    restore(ledger)
    keeps_paid_orders(ledger, now)
    if isinstance(ledger.store, Embedded):
        misses_a_secret(ledger)
        rolls_back(ledger)
    reads_all(ledger, expected)
    names_the_watched_response(ledger, expected)
    # PostgreSQL and Redis store the same value. Their clocks differ from ours, so it expires much later.
    if isinstance(ledger.store, Etcd):
        ends_the_window(ledger, expected)
    if (folder / "export.gz").exists():
        target = Ledger(ledger.binary, ledger.folder, ledger.work, Api())
        target.variables |= clock_at(now)
        frames = exports.split(unpack(folder / "export.gz"))
        frames = exports.addressed(frames, target.init("--importing"))
        target.command("import", export=exports.join(frames))
        keeps_paid_orders(target, now)
        reads_all(target, expected)
        names_the_watched_response(target, expected)


def main(action: str, binary: str, name: str) -> None:
    with tempfile.TemporaryDirectory() as work:
        {"record": record, "check": check}[action](Ledger(binary, Path(name), Path(work), Api()))


if __name__ == "__main__":
    main(*sys.argv[1:])

"""Records the report's successes and failures, or checks that a binary reads them.

successes.py record|check BINARY FOLDER
"""

import json
import sys
import tempfile
import time
from datetime import datetime, timedelta
from pathlib import Path

from harness import Api, Gateway
from ledgers import Ledger, contains
from short_lived import TIME, clock_at

FOLDER = "successes"

# The numbers of a route differ, so that no two rows can be mistaken for each other.
COUNTS = {
    "raw": {
        "succeeded": 4,
        "failed": 21,
        "refused": {"key-reused": 2},
        "failed_since_success": 16,
        "last_cause": "402",
    },
    # Without a success, `failing_since` is the time of the first failure.
    "plain": {
        "succeeded": 0,
        "failed": 3,
        "refused": {"scope-missing": 3},
        "failed_since_success": 3,
        "last_cause": "scope-missing",
    },
}

# This long after the recording, the report says that nothing succeeds on `raw`.
SILENCE = timedelta(minutes=5)


def shown(gateway: Gateway) -> dict:
    """A request for the report also makes the gateway store its counts."""
    report = gateway.operate("/api/v1/report")[1]
    names = ("attempts", "attempts_complete", "responses", "stored_5xx")
    return {name: report[name] for name in names if name in report}


def write(gateway: Gateway) -> None:
    gateway.pay("raw", "paid")
    for _ in range(2):
        gateway.pay("raw", "paid", amount=6)
    for number in range(3):
        gateway.pay("raw", f"{number}.failed")
        gateway.pay("raw", f"{number}.paid")
        gateway.pay("plain", "paid")
    for _ in range(16):
        gateway.pay("raw", "declined")


def record(ledger: Ledger) -> None:
    ledger.create()
    with ledger.start() as gateway:
        write(gateway)
        report = shown(gateway)
        gateway.stop()
    assert contains(report, {"attempts": COUNTS, "attempts_complete": True}), report
    # 0.6.0 doesn't count them.
    assert report.get("stored_5xx") in (None, {"raw": 3}), report
    ledger.save(FOLDER)
    expected = {"at": time.strftime(TIME, time.gmtime()), "report": report}
    (ledger.folder / FOLDER / "expected.json").write_text(json.dumps(expected, indent=1) + "\n")


def check(ledger: Ledger) -> None:
    folder = ledger.folder / FOLDER
    expected = json.loads((folder / "expected.json").read_text())
    report = expected["report"]
    report["attempts"]["raw"]["nothing_succeeds"] = True
    ledger.variables |= clock_at(datetime.fromisoformat(expected["at"]) + SILENCE)
    ledger.store.restore(folder)
    with ledger.start() as gateway:
        seen = shown(gateway)
        assert seen["attempts"] and contains(seen, report), (report, seen)


def main(action: str, binary: str, name: str) -> None:
    with tempfile.TemporaryDirectory() as work:
        {"record": record, "check": check}[action](Ledger(binary, Path(name), Path(work), Api()))


if __name__ == "__main__":
    main(*sys.argv[1:])

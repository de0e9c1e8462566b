"""Records what shadow mode and the probe have found, a resend's mark, and keys with `either:`.

findings.py record|check BINARY FOLDER
"""

import json
import sys
import tempfile
import time
from datetime import datetime
from pathlib import Path

from harness import Api, Gateway, ask, until
from ledgers import Ledger, contains, refuses_unsafe_edits
from short_lived import DELAY, TIME, clock_at

FOLDER = "findings"

# Each header names another caller, although their values are equal.
ALTERNATIVES = ("Api-Key", "X-Api-Key")

UNSAFE_EDIT = ("either", r'"either:Api-Key", "either:X-Api-Key"', "X-Api-Key")

# The numbers differ, so that no two rows can be mistaken for each other.
GOOD, WITHOUT_KEY, TOO_LARGE = 2, 3, 4


def send(gateway: Gateway, path: str, headers: dict[str, str], size: int = 1) -> int:
    headers = {"Host": "api.example.com", "X-Order": "paid"} | headers
    return ask(gateway.address, "POST", path, headers, b"x" * size)[0].status


def pay_as_each_alternative(gateway: Gateway) -> None:
    for name in ALTERNATIVES:
        assert send(gateway, "/either", {name: "shop-1", "Idempotency-Key": "paid"}) == 201


def watch(gateway: Gateway) -> None:
    caller = {"X-Api-Key": "shop-1"}
    for number in range(GOOD):
        send(gateway, "/watched/charges", caller | {"Idempotency-Key": f"good-{number}"})
    for _ in range(WITHOUT_KEY):
        send(gateway, "/watched/charges", caller)
    for number in range(TOO_LARGE):
        send(gateway, "/watched/files", caller | {"Idempotency-Key": f"large-{number}"}, 2000)


def shadow(gateway: Gateway) -> dict:
    """A request for the report also makes the gateway store its counts."""
    report = gateway.operate("/api/v1/report")[1]["shadow"]["watched"]
    # The wording of a cure can change, but only the cure shows the size of the largest body.
    cures = [row.pop("cure") for row in report["fix_first"]]
    assert any("2KiB" in cure for cure in cures), cures
    return {name: report[name] for name in ("verdict", "succeeded", "fix_first")}


def hide_a_finding(gateway: Gateway, api: Api) -> None:
    """Lets the probe find a pending payment, and then fail."""
    assert gateway.pay("probed", "seen")["status"] == 502

    def last_result() -> str | None:
        return (gateway.lookup("probed", "seen")["probe"] or {}).get("result")

    until("the finding", lambda: last_result() == "no-answer-fits")
    api.search_status = 500
    until("the failed question", lambda: last_result() == "failed")


def record(ledger: Ledger) -> None:
    ledger.create()
    with ledger.start() as gateway:
        watch(gateway)
        pay_as_each_alternative(gateway)
        hide_a_finding(gateway, ledger.api)
        assert gateway.pay("receipts", "broken")["status"] == 502
        [receipt] = ledger.api.receipts["/receipts", "broken"]
        expected = {
            "receipt": receipt,
            "resends_until": gateway.lookup("receipts", "broken")["awaits_retry_until"],
            "shadow": shadow(gateway),
        }
        gateway.stop()
    assert ledger.api.executions["/either", "paid"] == len(ALTERNATIVES), ledger.api.executions
    ledger.save(FOLDER)
    expected["at"] = time.strftime(TIME, time.gmtime())
    (ledger.folder / FOLDER / "expected.json").write_text(json.dumps(expected, indent=1) + "\n")


def holds_the_release_back(gateway: Gateway) -> None:
    """This API has nothing for the key, so only the recording knows the finding."""
    entry = gateway.lookup("probed", "seen")
    assert entry["release_held_back"]["reason"] == "found", entry
    status, refusal = gateway.operate(f"/api/v1/keys/{entry['id']}/release", {"reason": "a guess"})
    assert (status, refusal["code"]) == (409, "release-held-back"), refusal


def check(ledger: Ledger) -> None:
    folder, api = ledger.folder / FOLDER, ledger.api
    expected = json.loads((folder / "expected.json").read_text())
    ledger.variables |= clock_at(datetime.fromisoformat(expected["at"]) + DELAY)
    ledger.store.restore(folder)
    refuses_unsafe_edits(ledger, [UNSAFE_EDIT])
    api.pays_all = True
    with ledger.start() as gateway:
        seen = shadow(gateway)
        rows = zip(seen.pop("fix_first"), expected["shadow"].pop("fix_first"), strict=True)
        assert all(contains(*pair) for pair in rows) and seen == expected["shadow"], seen
        holds_the_release_back(gateway)
        pay_as_each_alternative(gateway)
        assert not api.executions, api.executions
        entry = gateway.lookup("receipts", "broken")
        assert entry["awaits_retry_until"] == expected["resends_until"], entry
        assert gateway.pay("receipts", "broken")["status"] == 201
    assert api.receipts == {("/receipts", "broken"): {expected["receipt"]}}, api.receipts


def main(action: str, binary: str, name: str) -> None:
    with tempfile.TemporaryDirectory() as work:
        {"record": record, "check": check}[action](Ledger(binary, Path(name), Path(work), Api()))


if __name__ == "__main__":
    main(*sys.argv[1:])

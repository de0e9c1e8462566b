"""Records requests with `keyless.other_headers: compare`, or checks that a binary recognises them.

other_headers.py record|check BINARY FOLDER
"""

import json
import sys
import tempfile
import time
import uuid
from datetime import datetime
from pathlib import Path

from harness import Api, Gateway, ask
from ledgers import Ledger, refuses_unsafe_edits
from payments import AMOUNT, content
from short_lived import DELAY, TIME, clock_at

FOLDER = "other-headers"

# `None` removes a header.
Headers = dict[str, str | None]

# A route and a key, with the status of a retry. Only `form` ignores a field, and a multipart body has a
# recipe of its own.
RETRIES = {
    ("form", "paid"): 201,
    ("form", "broken"): 409,
    ("form", "multipart.paid"): 201,
    ("plain", "paid"): 201,
}

# This request has a key, so its other headers don't count.
KEYED = ("form", "keyed.paid")

RECORDED: Headers = {
    "Host": "shop.example.com",
    "Cookie": "sid=browser-1",
    "Accept": "text/html,application/json",
    "X-Step": "pay",
    "X-Steps": "cart,pay",
    "X-Longest-Word": "sixteen-byte-tag",
    "X-Too-Long": "seventeen-letters",
    "X-Hop": "node-1",
    "Referer": "/cart",
}

# After each of these changes, it is still the recorded request.
SAME: list[Headers] = [
    {},
    {"X-Hop": "node-2", "X-Too-Long": "another-long-value"},
    {"Referer": None, "Via": "proxy", "Sec-Fetch-Mode": "cors"},
    {"Accept": "text/html, application/json", "X-Steps": "cart", "x-steps": "pay"},
]

# After each of these, it is another one.
DIFFERENT: list[Headers] = [
    {"X-Step": "validate"},
    {"X-Longest-Word": "sixteen-byte-tip"},
    {"X-Hop": None},
    {"X-Validate": "1"},
]

UNSAFE_EDIT = ("form", ", other_headers: compare", "")


def send(gateway: Gateway, route: str, key: str, changes: Headers) -> int:
    """Returns the status."""
    kind, body = content(route, key, AMOUNT)
    headers = RECORDED | {"Content-Type": kind, "X-Order": key} | changes
    if (route, key) == KEYED:
        headers["Idempotency-Key"] = key
    query = f"?sent_at={uuid.uuid4()}" if route == "form" else ""
    present = {name: value for name, value in headers.items() if value is not None}
    return ask(gateway.address, "POST", f"/{route}{query}", present, body)[0].status


def record(ledger: Ledger) -> None:
    ledger.create()
    with ledger.start() as gateway:
        for name in [*RETRIES, KEYED]:
            send(gateway, *name, {})
        gateway.stop()
    assert list(ledger.api.executions.values()) == [1] * (len(RETRIES) + 1), ledger.api.executions
    ledger.save(FOLDER)
    expected = {"at": time.strftime(TIME, time.gmtime())}
    (ledger.folder / FOLDER / "expected.json").write_text(json.dumps(expected) + "\n")


def check(ledger: Ledger) -> None:
    folder, executions = ledger.folder / FOLDER, ledger.api.executions
    expected = json.loads((folder / "expected.json").read_text())
    ledger.variables |= clock_at(datetime.fromisoformat(expected["at"]) + DELAY)
    ledger.store.restore(folder)
    refuses_unsafe_edits(ledger, [UNSAFE_EDIT])
    ledger.api.pays_all = True
    with ledger.start() as gateway:
        for name, status in RETRIES.items():
            for changes in SAME:
                seen = send(gateway, *name, changes)
                assert seen == status and not executions, (name, changes, seen, executions)
        assert send(gateway, *KEYED, DIFFERENT[0]) == 201 and not executions, executions
        for route, key in RETRIES:
            for count, changes in enumerate(DIFFERENT, 1):
                assert send(gateway, route, key, changes) == 201, (route, key, changes)
                assert executions[f"/{route}", key] == count, (route, key, changes)


def main(action: str, binary: str, name: str) -> None:
    with tempfile.TemporaryDirectory() as work:
        {"record": record, "check": check}[action](Ledger(binary, Path(name), Path(work), Api()))


if __name__ == "__main__":
    main(*sys.argv[1:])

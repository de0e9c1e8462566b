"""Records the counts of the report, or checks that a binary reads them."""

import json
import time
from pathlib import Path

from harness import Gateway, until
from stores import ZooKeeper

FILE = "report.json"

# The file with the counts of protected routes.
TOTALS = "totals.json"

# The counts of these requests differ, so that no two can be mistaken for each other.
EXPECTED = {"would_refuse": 1, "not_replayable": 2, "would_be_unknown": 3}
EXPECTED |= {"equal_without_key": 4, "equal_with_other_key": 5}


def shown(gateway: Gateway) -> dict:
    return gateway.operate("/api/v1/report")[1]["routes"].get("watched", {})


def record(gateway: Gateway, folder: Path | None) -> None:
    """Causes each count on the route `watched`. Saves what the report shows, if there is a folder."""
    gateway.pay("watched", "x" * 2000, key_header="large")
    for name, end in (("not_replayable", "too-large"), ("would_be_unknown", "broken")):
        for number in range(EXPECTED[name]):
            gateway.pay("watched", f"{number}.{end}")
    for _ in range(EXPECTED["equal_without_key"] + 1):
        gateway.pay("watched", "headless.paid")
    for number in range(EXPECTED["equal_with_other_key"] + 1):
        gateway.pay("watched", "again.paid", key_header=f"click-{number}")
    until("the counts", lambda: EXPECTED.items() <= shown(gateway).items())
    if folder:
        (folder / FILE).write_text(json.dumps(shown(gateway), indent=1) + "\n")


def record_totals(gateway: Gateway, folder: Path) -> None:
    """Stops some duplicates. A request for the report makes the gateway store its counts."""
    for _ in range(3):
        gateway.pay("named", "paid")
    report = gateway.operate("/api/v1/report")[1]
    totals = {name: report[name] for name in ("duplicates_stopped", "compared_as_bytes")}
    assert all(totals.values()), report
    (folder / TOTALS).write_text(json.dumps(totals, indent=1) + "\n")


def compare_totals(gateway: Gateway, folder: Path) -> None:
    expected, seen = json.loads((folder / TOTALS).read_text()), gateway.operate("/api/v1/report")[1]
    assert expected.items() <= seen.items(), (expected, seen)


def move_to_today(store: ZooKeeper) -> None:
    """Counts expire by the day in the name of their node."""
    parent, today = f"{store.root}/watched", time.strftime("%Y-%m-%d", time.gmtime())
    for name in store.client.get_children(parent):
        data, _ = store.client.get(f"{parent}/{name}")
        store.client.delete(f"{parent}/{name}")
        store.client.create(f"{parent}/{today}{name[len(today) :]}", data)


def compare(gateway: Gateway, folder: Path) -> None:
    expected, seen = json.loads((folder / FILE).read_text()), shown(gateway)
    assert expected.items() <= seen.items(), (expected, seen)

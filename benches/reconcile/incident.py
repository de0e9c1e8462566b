"""Writes a day of keys as `keys list --json` does, and a shop's export. Prints the count of its rows.

    incident.py FOLDER KEYS outage|steady

With `outage`, half of the requests of 20 minutes time out. With `steady`, every fifth request of the
day gets a 500 or a 502. A third of those have paid."""

import hashlib
import json
import sys
import textwrap
from datetime import UTC, datetime
from pathlib import Path
from random import Random

START = datetime(2026, 12, 29, tzinfo=UTC).timestamp()
DAY = 86400
OUTAGE = (DAY - 3600, DAY - 2400)


def written(second: float) -> str:
    return datetime.fromtimestamp(START + second, UTC).isoformat("T", "milliseconds")[:-6] + "Z"


def template(status: int, cause: str | None) -> str:
    """The text of a key, with fields for `%`. Without a cause, it has a stored response."""
    response = {
        "body_bytes": 120,
        "encrypted": False,
        "erased": False,
        "headers": ["content-type", "date"],
        "releasable": status >= 500,
        "replayable": True,
        "status": status,
    }
    request = {
        "compared_body": "json",
        "compared_headers": ["authorization"],
        "fingerprint": "%(id)s",
        "key": "%(id).36s",
        "method": "POST",
        "path": "/v1/charges",
    }
    key = {
        "id": "%(id)s",
        "state": "unknown" if cause else "completed",
        "route": "charges",
        "attempt": 1,
        "fencing_token": 4294967301,
        "earlier_attempt_may_have_run": False,
        "gateway": "gateway-1",
        "request_id": "%(id).36s",
        "begun_at": "%(since)s" if cause else None,
        "since": "%(since)s",
        "age_seconds": "%(age)d",
        "may_still_run_seconds": 0,
        "expires_at": None if cause else "%(expires)s",
        "cause": cause,
        "waiters": 0,
        "request": request,
        "references": {"order": "%(order)s"},
        "response": None if cause else response,
    }
    empty = ("trace_id", "awaits_retry_until", "not_resent", "probe", "release_after")
    text = json.dumps(key | dict.fromkeys((*empty, "decided_by", "erased_by")), indent=2)
    return textwrap.indent(text, "    ").replace('"%(age)d"', "%(age)d")


def main(folder: Path, count: int, is_steady: bool) -> None:
    random, success = Random(1), template(201, None)
    steady = [template(500, None), template(0, "status-502")]
    errors = steady if is_steady else [template(0, "timed-out")]
    rows = []
    with (folder / "keys.json").open("w") as file:
        file.write('{\n  "keys": [\n')
        # A ledger lists its keys by their ids, and not by their times.
        for place, number in enumerate(random.sample(range(count), count)):
            second, order = DAY * number / count, f"ORD-{1000000 + number}"
            share = 0.2 if is_steady else 0.5 if OUTAGE[0] <= second < OUTAGE[1] else 0
            has_failed = random.random() < share
            fields = {
                "id": hashlib.sha256(order.encode()).hexdigest(),
                "since": written(second),
                "expires": written(second + DAY),
                "age": DAY - second,
                "order": order,
            }
            file.write(",\n" if place else "")
            file.write((random.choice(errors) if has_failed else success) % fields)
            if not has_failed or random.random() < 1 / 3:
                rows.append(f"{written(second)[:19]}Z,ch_{number:024x},{order},1999,paid\n")
        file.write('\n  ],\n  "next": null,\n  "unreadable": []\n}\n')
    (folder / "shop.csv").write_text(
        "Created,Payment,Order,Amount,Status\n" + "".join(sorted(rows))
    )
    print(len(rows))


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]), sys.argv[3] == "steady")

"""Records a ledger that a release writes, or checks that a binary reads all of it.

ledgers.py record|check BINARY FOLDER
"""

import concurrent.futures
import json
import re
import sys
import tempfile
from pathlib import Path

from harness import Api, Gateway, run, until
from stores import store_of

KEYS = ["paid", "declined", "phrase", "large", "too-large", "broken", "resolved"]

# What operators see of a key, whichever server and root it is restored to.
LASTING = ["id", "state", "route", "gateway", "attempt", "request", "trace_id"]


def resolve(binary, gateway, route, key):
    with tempfile.NamedTemporaryFile(buffering=0) as body:
        body.write(b"found at the bank")
        flags = ["--admin", f"http://{gateway.admin}", "--reason=asked the bank"]
        flags += ["--status=202", "--body", body.name]
        if "--yes" in run(binary, "keys", "resolve", "--help"):
            flags.append("--yes")
        run(binary, "keys", "resolve", gateway.lookup(route, key)["id"], *flags)


def observe(gateway, route, key):
    retry, entry = gateway.pay(route, key), gateway.lookup(route, key)
    shown = {name: entry[name] for name in LASTING if entry.get(name) is not None}
    return {"route": route, "key": key, "retry": retry, "shown": shown}


def record(binary, folder, store, api, start):
    routes = re.findall(r"name: ([\w-]+)", (folder / "oncegate.yaml").read_text())
    store.create(binary)
    pool = concurrent.futures.ThreadPoolExecutor(len(routes))
    with pool, start() as gateway:
        for route in routes:
            for key in KEYS:
                gateway.pay(route, key)
            resolve(binary, gateway, route, "resolved")
        store.settle()
        for route in routes:
            pool.submit(gateway.pay, route, "killed")
        count = len(routes) * (len(KEYS) + 1)
        until("the open calls", lambda: len(api.executions) == count)
    store.save(folder)
    with start() as gateway:

        def are_unknown():
            states = (gateway.lookup(route, "killed")["state"] for route in routes)
            return all(state == "unknown" for state in states)

        until("the end of the killed gateway's locks", are_unknown)
        cases = [observe(gateway, r, key) for r in routes for key in [*KEYS, "killed"]]
    assert set(api.executions.values()) == {1}
    lines = (json.dumps(case) + "\n" for case in cases)
    (folder / "expected.jsonl").write_text("".join(lines))


def contains(seen, expected):
    """A later release can add members."""
    if isinstance(expected, dict):
        return all(contains(seen.get(name), inner) for name, inner in expected.items())
    return seen == expected


def compare(gateway, case):
    seen = observe(gateway, case["route"], case["key"])
    # In ZooKeeper, retention counts from the writing of a node, so from the restore.
    assert seen["retry"].get("expires", 0) >= case["retry"].get("expires", 0), seen
    seen["retry"]["expires"] = case["retry"].get("expires")
    assert contains(seen, case), (case, seen)
    assert gateway.pay(case["route"], case["key"], amount=6)["status"] == 422, case


def check(binary, folder, store, api, start):
    lines = (folder / "expected.jsonl").read_text().splitlines()
    cases = [json.loads(line) for line in lines]
    assert cases
    store.restore(folder)
    # The second start reads whatever the first one has migrated.
    for _ in range(2):
        with start() as gateway:
            for case in cases:
                compare(gateway, case)
    assert not api.executions, api.executions
    with start() as gateway:
        resolve(binary, gateway, "raw", "broken")
        assert gateway.pay("raw", "broken")["status"] == 202
        assert [gateway.pay("raw", "new")["status"] for _ in range(2)] == [201, 201]
    assert api.executions == {("/raw", "new"): 1}, api.executions


def main(action, binary, name):
    folder, api = Path(name), Api()
    with tempfile.TemporaryDirectory() as work:
        store = store_of(folder, Path(work))
        variables = store.variables | {"API": api.url}

        def start():
            return Gateway(binary, folder / "oncegate.yaml", variables, Path(work))

        {"record": record, "check": check}[action](binary, folder, store, api, start)


if __name__ == "__main__":
    main(*sys.argv[1:])

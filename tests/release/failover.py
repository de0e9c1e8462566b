"""Fails over to a standby that lacks keys, while clients pay at gateways of two releases.

failover.py OLD NEW KIND SETTINGS PORT FOLDER

upgrade.sh starts the primary and the standby.
"""

import collections
import contextlib
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import ask, run, until
from upgrade import CLIENTS, PAUSE, Api, Gateway, Results, client, replay_all

METRIC = "oncegate_store_restored_keys_total "


def keys_written_back(gateway: Gateway) -> int:
    lines = ask(gateway.admin, "GET", "/metrics")[1].decode().splitlines()
    counts = [line.split()[-1] for line in lines if line.startswith(METRIC)]
    return int(counts[0])


def fail_over(servers: str, gateways: list[Gateway], api: Api) -> None:
    """The standby misses the keys of a few seconds."""
    time.sleep(PAUSE)
    run(servers, "detach", "2")
    time.sleep(PAUSE)
    run(servers, "kill", "1")
    run(servers, "promote", "2")
    before = len(api.runs)
    until("the end of the roll call", lambda: all(gateway.is_ready() for gateway in gateways))
    until("new payments", lambda: len(api.runs) > before + CLIENTS)
    time.sleep(PAUSE)


def judge(kind: str, gateways: list[Gateway], under_load: Results, api: Api) -> bool:
    """Asks each gateway for each key, and prints the counts. Returns whether all is well."""
    keys, afterwards = {key for key, _ in api.runs}, Results()
    with ThreadPoolExecutor(len(gateways)) as pool:
        list(pool.map(lambda gateway: replay_all(gateway, afterwards, keys), gateways))
    runs = collections.Counter(key for key, _ in api.runs)
    contents = collections.defaultdict(set)
    for answer in under_load.answers + afterwards.answers:
        contents[answer.key].add(answer.content)
    written_back: collections.Counter[str] = collections.Counter()
    for gateway in gateways:
        written_back[gateway.version] += keys_written_back(gateway)

    needed = {
        "keys": len(runs),
        "written back by OLD": written_back["old"],
        "written back by NEW": written_back["new"],
    }
    forbidden = {
        "ran twice": sum(count > 1 for count in runs.values()),
        "with unequal answers": sum(len(seen) > 1 for seen in contents.values()),
        "not replayed afterwards": len(afterwards.failures),
    }
    is_well = all(needed.values()) and not any(forbidden.values())
    counts = needed | forbidden | {"refused during the failover": len(under_load.failures)}
    line = ", ".join(f"{count} {name}" for name, count in counts.items())
    verdict = "ok  " if is_well else "FAIL"
    print(f"{verdict}  failover of {kind}: {line}", *afterwards.failures[:10], sep="\n")
    return is_well


def main(old: str, new: str, kind: str, settings: str, port: str, folder: str) -> bool:
    api, ledger = Api(int(port)), f"{{ kind: {kind}, {kind}: {{ {settings} }} }}"
    servers, work = f"tests/servers/{kind}.sh", Path(folder).resolve()
    releases = [("old", old), ("new", new), ("old", old), ("new", new)]
    gateways = [
        Gateway(work / f"{kind}-failover-{n}", int(port) + n, ledger, api) for n in (1, 2, 3, 4)
    ]
    run(old, "ledger", "init", "--config", gateways[0].config)
    with contextlib.ExitStack() as stack:
        for gateway, (version, binary) in zip(gateways, releases, strict=True):
            stack.callback(gateway.kill)
            gateway.prepare(binary)
            gateway.install(version, binary)
        results, end = Results(), threading.Event()
        with ThreadPoolExecutor(CLIENTS) as pool:
            work_of_clients = [
                pool.submit(client, gateways, results, True, end) for _ in range(CLIENTS)
            ]
            try:
                fail_over(servers, gateways, api)
            finally:
                end.set()
            for task in work_of_clients:
                task.result()
        return judge(kind, gateways, results, api)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.exit(not main(*sys.argv[1:]))

"""Upgrades gateways by the changelog's steps while clients pay, and rolls them back.

upgrade.sh starts the ledger.

upgrade.py OLD NEW KIND SETTINGS PORT FOLDER
"""

import collections
import contextlib
import filecmp
import http.client
import http.server
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from harness import FRESH_HEADERS, PATIENCE, allow_errors, ask, run, until

CLIENTS = 8

# Seconds of load before and after each replacement.
PAUSE = 3

# Only replays have the second header.
UNEQUAL_HEADERS = FRESH_HEADERS | {"idempotency-expires", "idempotent-replayed"}

BODY = b'{"amount": 5}'

# Each key begins with the name of its route, and gets these headers.
CALLERS = {
    "charges": {"Authorization": "Bearer shop-1"},
    "payouts": {"X-Auth": "shop-1"},
    "shared": {"X-Api-Key": "app", "X-Tenant-Id": "acme", "X-Auth-Token": "ann"},
    "resent": {"X-Api-Key": "app", "X-Tenant-Id": "acme", "Authorization": "Bearer ann"},
}

# The old release accepts this file. For the new one, each of the first two scopes needs its own line in `allow`.
CONFIG = """\
allow: [admin-without-token, scope-authorization]
listen: {{ address: "127.0.0.1:{port}" }}
admin: {{ address: "{admin}" }}
ledger: {ledger}
upstreams:
  payments: {{ endpoints: ["http://127.0.0.1:{api}"] }}
routes:
  - name: charges
    match: {{ path_prefix: /v1/charges }}
    upstream: payments
    idempotency: {{ scope: [Authorization], namespace: charges }}
  - name: payouts
    match: {{ path_prefix: /v1/payouts }}
    upstream: payments
    idempotency: {{ scope: [X-Auth], namespace: payouts }}
  - name: shared
    match: {{ path_prefix: /v1/shared }}
    upstream: payments
    idempotency: {{ scope: [X-Api-Key], namespace: shared }}
  - name: resent
    match: {{ path_prefix: /v1/resent }}
    upstream: payments
    idempotency: {{ scope: [X-Api-Key], namespace: resent, receipts: true }}
"""


def request_of(key: str) -> tuple[str, dict[str, str]]:
    """The path and the headers."""
    route = key.partition(".")[0]
    return f"/v1/{route}", CALLERS[route] | {"Host": "api.example.com", "Idempotency-Key": key}


class Handler(http.server.BaseHTTPRequestHandler):
    """Each execution has another response. A receipt that it has seen gets that of its execution."""

    server: "Api"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        key, receipt = self.headers["Idempotency-Key"], self.headers["Idempotency-Receipt"]
        new_charge = str(uuid.uuid4())
        charge = self.server.receipts.setdefault(receipt, new_charge) if receipt else new_charge
        if charge == new_charge:
            self.server.runs.append((key, self.headers["X-Request-Id"]))
        if key in self.server.losing:
            return
        time.sleep(random.uniform(0.02, 0.06))
        self.send_response_only(201)
        if receipt:
            self.send_header("Idempotency-Receipt", receipt)
        self.send_header("Location", f"/v1/charges/{charge}")
        self.send_header("Content-Length", str(len(charge)))
        self.end_headers()
        self.wfile.write(charge.encode())


class Api(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, port: int) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        # The key and the request id of each execution.
        self.runs: list[tuple[str, str]] = []
        self.receipts: dict[str, str] = {}
        # The keys whose responses it loses.
        self.losing: set[str] = set()
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Gateway:
    def __init__(self, folder: Path, port: int, ledger: str, api: Api) -> None:
        folder.mkdir()
        self.port, self.admin = port, f"127.0.0.1:{port + 10}"
        self.binary, self.config = str(folder / "oncegate"), folder / "oncegate.yaml"
        self.log = folder / "gateway.log"
        self.config.write_text(
            CONFIG.format(port=port, admin=self.admin, ledger=ledger, api=api.server_port)
        )
        # `old` or `new`, and empty during a replacement.
        self.version = ""

    def processes(self) -> list[int]:
        """A hot restart starts a process that is no child of this one."""
        pids = []
        for path in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if str(path.joinpath("exe").readlink()).removesuffix(" (deleted)") == self.binary:
                    pids.append(int(path.name))
        return pids

    def is_ready(self) -> bool:
        assert self.processes(), f"the gateway has ended; see {self.log}"
        with contextlib.suppress(ConnectionError):
            return bool(ask(self.admin, "GET", "/readyz")[0].status == 200)
        return False

    def prepare(self, binary: str) -> None:
        """Changes nothing but `allow`, so that this binary accepts the file."""
        allow_errors(binary, self.config)
        run(binary, "check", "--config", self.config)

    def install(self, version: str, binary: str) -> None:
        """Starts the gateway with this binary, by a hot restart if it runs."""
        run(binary, "check", "--config", self.config)
        before = self.processes()
        run("install", "-m", "755", binary, self.binary)
        self.version = ""
        if before:
            os.kill(before[0], signal.SIGUSR2)
            # Until then, the old process can answer /readyz.
            until("the end of the old process", lambda: before[0] not in self.processes())
        else:
            with self.log.open("w") as log:
                subprocess.Popen([self.binary, "serve", "--config", self.config], stderr=log)
        until("readiness", self.is_ready)
        [pid] = self.processes()
        assert filecmp.cmp(f"/proc/{pid}/exe", binary, shallow=False), f"{binary} doesn't run"
        self.version = version

    def command(self, *words: str) -> str:
        return str(run(self.binary, *words, "--admin", f"http://{self.admin}"))

    def pay(self, key: str) -> int:
        path, headers = request_of(key)
        return int(ask(f"127.0.0.1:{self.port}", "POST", path, headers, BODY)[0].status)

    def decide_lost_key(self) -> None:
        [key] = json.loads(self.command("keys", "list", "--state", "unknown", "--json"))["keys"]
        flags = ["--status", "201", "--no-body", "--reason", "paid", "--yes"]
        self.command("keys", "resolve", key["id"], *flags)

    def kill(self) -> None:
        for pid in self.processes():
            os.kill(pid, signal.SIGKILL)
        until("the end of the gateway", lambda: not self.processes())


class Answer(NamedTuple):
    key: str
    request_id: str
    # Empty if the gateway was being replaced.
    version: str
    content: tuple[int, tuple[tuple[str, str], ...], bytes]


class Results:
    def __init__(self) -> None:
        self.answers: list[Answer] = []
        self.failures: list[str] = []
        # The ids of the requests that met a closed idle connection.
        self.resent: list[str] = []


class Connection:
    def __init__(self, gateway: Gateway, results: Results, keeps_alive: bool) -> None:
        self.gateway, self.results, self.keeps_alive = gateway, results, keeps_alive
        self.http = http.client.HTTPConnection("127.0.0.1", gateway.port, timeout=PATIENCE)

    def pay(self, key: str) -> None:
        try:
            self.results.answers.append(self.send(key))
        except (OSError, http.client.HTTPException) as error:
            self.results.failures.append(f"port {self.gateway.port}, key {key}: {error!r}")
            self.http.close()
        if not self.keeps_alive:
            self.http.close()

    def send(self, key: str) -> Answer:
        request_id, version = str(uuid.uuid4()), self.gateway.version
        path, headers = request_of(key)
        headers["X-Request-Id"] = request_id
        is_reused = self.http.sock is not None
        try:
            self.http.request("POST", path, BODY, headers)
            response = self.http.getresponse()
        except ConnectionError:
            if not is_reused:
                raise
            # A server may close an idle connection at any time (RFC 9112, section 9.5).
            self.results.resent.append(request_id)
            self.http.close()
            return self.send(key)
        body = response.read()
        if response.status != 201:
            raise http.client.HTTPException(response.status, body)
        lines = sorted((name.lower(), value) for name, value in response.getheaders())
        lasting = tuple(line for line in lines if line[0] not in UNEQUAL_HEADERS)
        version = version if version == self.gateway.version else ""
        return Answer(key, request_id, version, (response.status, lasting, body))


def client(
    gateways: list[Gateway], results: Results, keeps_alive: bool, end: threading.Event
) -> None:
    """Sends each key to two gateways at once, and an earlier key to the third."""
    connections = [Connection(gateway, results, keeps_alive) for gateway in gateways]
    keys = []
    with ThreadPoolExecutor(len(connections)) as pool:
        while not end.is_set():
            keys.append(f"{random.choice([*CALLERS])}.{uuid.uuid4()}")
            random.shuffle(connections)
            list(pool.map(Connection.pay, connections, [keys[-1], keys[-1], random.choice(keys)]))


def replay_all(gateway: Gateway, results: Results, keys: set[str]) -> None:
    connection = Connection(gateway, results, keeps_alive=True)
    for key in keys:
        connection.pay(key)


def steps(gateways: list[Gateway], old: str, new: str, api: Api) -> Iterator[None]:
    """Takes the changelog's steps, and yields after each replacement or reload."""
    lost, before, after = "charges.lost", "resent.before", "resent.after"
    api.losing = {lost, before}
    assert [gateways[0].pay(key) for key in (lost, before)] == [502, 502]
    api.losing = {after}
    for gateway in gateways:
        gateway.prepare(new)
        # The old release must survive a restart before its upgrade.
        run(old, "check", "--config", gateway.config)
    for gateway in gateways:
        gateway.install("new", new)
        # Each release resends a key that the other has left unknown.
        assert [gateway.pay(key) for key in (lost, before)] == [409, 201]
        yield
    gateways[0].decide_lost_key()
    assert gateways[-1].pay(after) == 502
    api.losing.clear()
    for gateway in gateways:
        gateway.install("old", old)
        assert gateway.pay(after) == 201
        yield


def upgrade(gateways: list[Gateway], old: str, new: str, api: Api) -> Results:
    results, end = Results(), threading.Event()
    # A client needs three connections, also if there is only one gateway.
    targets = (gateways * 3)[:3]
    with ThreadPoolExecutor(CLIENTS) as pool:
        # Clients without keep-alive show whether the port is ever closed.
        work = [pool.submit(client, targets, results, n % 2 == 0, end) for n in range(CLIENTS)]
        try:
            time.sleep(PAUSE)
            for _ in steps(gateways, old, new, api):
                time.sleep(PAUSE)
        finally:
            end.set()
        for task in work:
            task.result()
        keys = {key for key, _ in api.runs}
        list(pool.map(lambda gateway: replay_all(gateway, results, keys), gateways))
    return results


def judge(kind: str, results: Results, api: Api) -> bool:
    """Prints the counts. Returns whether all is well."""
    runs = collections.Counter(key for key, _ in api.runs)
    executed = {request_id for _, request_id in api.runs}
    # Such a connection was not idle.
    failures = [f"request {lost} ran, and got no response" for lost in executed & {*results.resent}]
    failures += results.failures
    writers = {a.key: a.version for a in results.answers if a.request_id in executed}
    contents = collections.defaultdict(set)
    replayed = collections.defaultdict(set)
    for answer in results.answers:
        contents[answer.key].add(answer.content)
        replayed[writers.get(answer.key), answer.version].add(answer.key)
    needed = {
        "keys": len(runs),
        "answers": len(results.answers),
        "answers during a replacement": sum(not answer.version for answer in results.answers),
        "keys of OLD replayed by NEW": len(replayed["old", "new"]),
        "keys of NEW replayed by OLD": len(replayed["new", "old"]),
    }
    forbidden = {
        "failed": len(failures),
        "ran twice": sum(count > 1 for count in runs.values()),
        "with unequal answers": sum(len(seen) > 1 for seen in contents.values()),
    }
    is_well = all(needed.values()) and not any(forbidden.values())
    counts = needed | forbidden | {"resent after a closed idle connection": len(results.resent)}
    line = ", ".join(f"{count} {name}" for name, count in counts.items())
    print(f"{'ok  ' if is_well else 'FAIL'}  {kind}: {line}", *failures[:10], sep="\n")
    return is_well


def main(old: str, new: str, kind: str, settings: str, port: str, folder: str) -> bool:
    assert not filecmp.cmp(old, new, shallow=False), "OLD and NEW are the same binary"
    api, ledger = Api(int(port)), f"{{ kind: {kind}, {kind}: {{ {settings} }} }}"
    work = Path(folder).resolve()
    numbers = (1,) if kind == "embedded" else (1, 2, 3)
    gateways = [Gateway(work / f"{kind}-{n}", int(port) + n, ledger, api) for n in numbers]
    run(old, "ledger", "init", "--config", gateways[0].config)
    with contextlib.ExitStack() as stack:
        for gateway in gateways:
            stack.callback(gateway.kill)
            gateway.prepare(old)
            gateway.install("old", old)
        return judge(kind, upgrade(gateways, old, new, api), api)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.exit(not main(*sys.argv[1:]))

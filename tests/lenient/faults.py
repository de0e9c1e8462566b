"""Retries a payment after each fault of a server, and counts executions. run.sh runs it.

faults.py BINARY FOLDER
"""

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from harness import Gateway, ask, until

SERVERS = {"Go": ["./api"], "Tomcat": ["java", "-XX:-UsePerfData", "Api"]}

CONFIG = """\
allow: [admin-without-token]
listen: {{ address: "127.0.0.1:0" }}
admin: {{ address: "127.0.0.1:0" }}
ledger: {{ kind: embedded, embedded: {{ durability: memory }} }}
upstreams:
  api: {{ endpoints: ["http://127.0.0.1:{port}"], connect_timeout: 3s, request_timeout: {timeout} }}
routes:
  - name: payments
    match: {{ path_prefix: / }}
    upstream: api
    idempotency: {{ scope: none, namespace: payments, expect_continue: true }}
"""


class Case(NamedTuple):
    key: str
    path: str
    effect: str
    stalls: bool = False
    times_out: bool = False


CASES = [
    Case("healthy-refund", "/refund", "5"),
    Case("stalled-refund", "/refund", "5", stalls=True, times_out=True),
    Case("stalled-capture", "/capture", "captured", stalls=True, times_out=True),
    Case("slow-capture", "/capture/slow", "captured", times_out=True),
    Case("throwing-capture", "/capture/throwing", "captured"),
]


class Server:
    def __init__(self, command: list[str], folder: Path) -> None:
        self.output, self.log = folder / "executions", folder / "server.log"
        with self.output.open("w") as output, self.log.open("w") as log:
            self.process = subprocess.Popen(command, cwd=folder, stdout=output, stderr=log)

    def printed(self, name: str) -> list[str]:
        """The second word of each whole line that begins with `name`."""
        assert self.process.poll() is None, self.log.read_text()
        lines = (line.partition(" ") for line in self.output.read_text().split("\n")[:-1])
        return [value for first, _, value in lines if first == name]

    @contextlib.contextmanager
    def stalled(self) -> Iterator[None]:
        """Meanwhile, the kernel still accepts connections and their bytes."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)
        yield
        self.process.send_signal(signal.SIGCONT)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


def pay(gateway: Gateway, case: Case) -> None:
    kind, body = ("x-www-form-urlencoded", "amount=5") if case.path == "/refund" else ("json", "{}")
    headers = {"Idempotency-Key": case.key, "Content-Type": f"application/{kind}"}
    response, echo = ask(gateway.address, "POST", case.path, headers, body)
    if case.path == "/refund" and response.status == 200:
        assert echo == b"100-continue", "the gateway did not hold the body back"


def effects(binary: str, folder: Path, server: Server, case: Case) -> list[str]:
    """Starts a gateway for this case alone, because a fault can suspend the setting."""
    [port] = until("the server's start", lambda: server.printed("port"))
    config = folder / "oncegate.yaml"
    config.write_text(CONFIG.format(port=port, timeout="6s" if case.times_out else "100s"))
    with Gateway(binary, config, {}, folder) as gateway:
        with server.stalled() if case.stalls else contextlib.nullcontext():
            pay(gateway, case)
        until("the first execution", lambda: server.printed(case.key))
        pay(gateway, case)
    return server.printed(case.key)


def main(binary: str, folder: Path) -> int:
    failures = 0
    for name, command in SERVERS.items():
        with contextlib.closing(Server(command, folder)) as server:
            for case in CASES:
                seen = effects(binary, folder, server, case)
                ran_once = seen == [case.effect]
                failures += not ran_once
                print("ok   " if ran_once else "FAIL ", name, case.key, seen, flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], Path(sys.argv[2])))

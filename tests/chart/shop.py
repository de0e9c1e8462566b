"""An API that counts its payments, and clients that keep their connections.

    shop.py api HOST          serves on port 8080
    shop.py clients HOST      pays through the gateways at HOST until SIGTERM

The API holds the payment with the key `held` until `GET /release`. `GET /KEY` returns how often a
key ran, and `GET /most` the highest such number.
"""

import signal
import sys
import threading
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

CLIENTS = 4
PAUSE_SECONDS = 0.05

executions: Counter[str] = Counter()
counting = threading.Lock()
released = threading.Event()
stopped = threading.Event()


class Api(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def handle(self) -> None:
        # The gateway ends its connections with a reset.
        with suppress(ConnectionResetError):
            super().handle()

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        key = self.headers["Idempotency-Key"]
        with counting:
            executions[key] += 1
        if key == "held":
            released.wait()
        self.respond(201, "paid")

    def do_GET(self) -> None:
        name = self.path.removeprefix("/")
        if name == "release":
            released.set()
        with counting:
            count = max(executions.values(), default=0) if name == "most" else executions[name]
        self.respond(200, str(count))

    def respond(self, status: int, body: str) -> None:
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())


def pay_until_stopped(host: str) -> Counter[str]:
    """Never retries. The library opens a new connection after `Connection: close`."""
    results: Counter[str] = Counter()
    connection = HTTPConnection(host, timeout=60)
    while not stopped.wait(PAUSE_SECONDS):
        headers = {"Idempotency-Key": str(uuid.uuid4()), "X-Api-Key": "shop"}
        try:
            connection.request("POST", "/v1/charges", "{}", headers)
            response = connection.getresponse()
            response.read()
            results[str(response.status)] += 1
        except (OSError, HTTPException) as error:
            results[type(error).__name__] += 1
            connection.close()
    return results


def run_clients(host: str) -> None:
    signal.signal(signal.SIGTERM, lambda *_: stopped.set())
    with ThreadPoolExecutor(CLIENTS) as pool:
        results = sum(pool.map(pay_until_stopped, [host] * CLIENTS), Counter[str]())
    if set(results) != {"201"}:
        sys.exit(f"the clients got {dict(results)}")
    print(results["201"])


if __name__ == "__main__":
    if sys.argv[1] == "api":
        ThreadingHTTPServer((sys.argv[2], 8080), Api).serve_forever()
    else:
        run_clients(sys.argv[2])

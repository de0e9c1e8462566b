"""The API and the visitors of the shops in successes.sh.

Usage: shops.py FILE API_PORT SHOP=PORT... Each shop gets two payments and four page views a second
at its port. Once FILE exists, the shops get their trouble.
"""

import http.client
import itertools
import sys
import threading
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

TROUBLE = Path(sys.argv[1])
PAYMENTS = itertools.count()
OUTAGE_SECONDS = 120
PATIENCE_SECONDS = 100


class Api(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def handle(self) -> None:
        # The gateway ends its connections with a reset.
        with suppress(ConnectionResetError):
            super().handle()

    def do_GET(self) -> None:
        self.respond(200)

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        shop = self.headers["X-Api-Key"].split("-")[0] if TROUBLE.exists() else None
        if shop == "refused":
            self.respond(400)
        elif shop == "declines" and next(PAYMENTS) % 10 < 3:
            self.respond(402)
        elif shop in ("lost", "errors") and time.time() < TROUBLE.stat().st_mtime + OUTAGE_SECONDS:
            self.respond(502 if shop == "lost" else 500)
        elif shop in ("hangs", "stuck"):
            time.sleep(PATIENCE_SECONDS)
            self.close_connection = True
        elif self.headers["X-Api-Key"] == "batch-bad":
            self.respond(500)
        else:
            self.respond(201)

    def respond(self, status: int) -> None:
        self.send_response_only(status)
        self.send_header("Content-Length", "0")
        self.end_headers()


def send(port: int, method: str, path: str, headers: dict[str, str]) -> None:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)
    try:
        body = f"order={uuid.uuid4()}" if method == "POST" else None
        connection.request(method, path, body, headers)
        connection.getresponse().read()
    except (OSError, http.client.HTTPException) as error:
        print(f"{method} {path} at port {port}: {error!r}")
    finally:
        connection.close()


def post(port: int, headers: dict[str, str]) -> None:
    """Doesn't wait for the response, so that a slow one can't lower the rate."""
    threading.Thread(target=send, args=(port, "POST", "/pay", headers), daemon=True).start()


def pay(shop: str, port: int) -> None:
    """Pays as a new caller."""
    post(port, {"X-Api-Key": f"{shop}-{uuid.uuid4()}", "Idempotency-Key": str(uuid.uuid4())})


def view(_shop: str, port: int) -> None:
    """Loads a page of the protected route, whose 200 must not hide the failed payments."""
    send(port, "GET", "/pay", {})


def scan(shop: str, port: int) -> None:
    if shop == "bot" and TROUBLE.exists():
        post(port, {})
    elif shop == "batch" and TROUBLE.exists():
        post(port, {"X-Api-Key": "batch-bad", "Idempotency-Key": str(uuid.uuid4())})


def repeat(per_second: dict[Callable[[str, int], None], int], shop: str, port: int) -> None:
    """The visits share one schedule, so they keep their ratio if a busy machine delays them."""
    due = dict.fromkeys(per_second, time.monotonic())
    while True:
        visit = min(due, key=due.__getitem__)
        time.sleep(max(0, due[visit] - time.monotonic()))
        visit(shop, port)
        due[visit] += 1 / per_second[visit]


# After a delay, the visits come in a burst. A connection that finds the queue full would count
# as a failure of the API.
ThreadingHTTPServer.request_queue_size = 4096
api = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Api)
for name, front in (argument.split("=") for argument in sys.argv[3:]):
    for rates in ({pay: 2, scan: 25}, {view: 4}):
        threading.Thread(target=repeat, args=(rates, name, int(front)), daemon=True).start()
api.serve_forever()

"""A mock of Stripe's API: the oracle for charges, and a place where tests stop payments."""

import json
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Self
from urllib.parse import parse_qsl


@dataclass
class Hold:
    reached: bool = False
    ended: threading.Event = field(default_factory=threading.Event)


class Provider(ThreadingHTTPServer):
    """Charges once for each key, and refuses a known key with other parameters."""

    request_queue_size = 128

    def __init__(self, port: int) -> None:
        super().__init__(("127.0.0.1", port), Call)
        self.lock = threading.Lock()
        self.keys: dict[str, tuple[dict[str, str], str]] = {}
        # The ids of the charges, by the payment's reference.
        self.charges: dict[str, list[str]] = {}
        # How many calls had a known key.
        self.repeats = 0
        # The references whose calls were refused, and those whose calls get no response.
        self.refused: set[str] = set()
        self.cut: set[str] = set()
        self.holds: dict[str, Hold] = {}

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def charge(self, key: str, form: dict[str, str]) -> tuple[int, object]:
        with self.lock:
            if key in self.keys:
                self.repeats += 1
            else:
                self.keys[key] = form, f"pi_{len(self.keys)}"
                self.charges.setdefault(form["description"], []).append(self.keys[key][1])
            first_form, charge = self.keys[key]
        if form != first_form:
            self.refused.add(form["description"])
            return 400, {"error": {"type": "idempotency_error", "message": "other parameters"}}
        return 200, {"id": charge, "object": "payment_intent", "status": "succeeded"}

    @contextmanager
    def hold(self, server: str) -> Iterator[Callable[[], bool]]:
        """Holds back the responses to a server. Yields a function that checks if one waits."""
        hold = self.holds[server] = Hold()
        try:
            yield lambda: hold.reached
        finally:
            hold.ended.set()


class Call(BaseHTTPRequestHandler):
    server: Provider

    def handle(self) -> None:
        # The application can die at any time.
        with suppress(ConnectionError):
            super().handle()

    def do_POST(self) -> None:
        length = int(self.headers["Content-Length"] or 0)
        body = self.rfile.read(length)
        if not body or len(body) < length:
            return
        form = dict(parse_qsl(body.decode()))
        status, result = self.server.charge(self.headers["Idempotency-Key"], form)
        # Each server uses its name as its API key.
        if hold := self.server.holds.get(self.headers["Authorization"].removeprefix("Bearer ")):
            hold.reached = True
            hold.ended.wait()
        if form["description"] in self.server.cut:
            return
        text = json.dumps(result).encode()
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

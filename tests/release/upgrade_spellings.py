"""Sends oddly spelled payments to two releases, on the ledger that upgrade.py has left.

upgrade_spellings.py OLD NEW KIND SETTINGS PORT FOLDER
"""

import collections
import contextlib
import gzip
import http.server
import json
import signal
import sys
import threading
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from harness import ask, run, until
from upgrade import UNEQUAL_HEADERS, Api, Gateway

ORDER = "key: { from: /id, client_key: ignore }"
ROUTES = {
    "keyed": "required: true",
    "raw": "keyless: { window: 1h }",
    "brief": "keyless: { window: 3s }",
    "json": "keyless: { window: 1h }, fingerprint: { body: json, ignore: [/at] }",
    "order": ORDER,
    "form": "key: { from: 'form:id', client_key: ignore }",
    "query": "key: { from: 'query:id', client_key: ignore }",
    "receipts": f"{ORDER}, receipts: true",
    "replaced": f"{ORDER}, forward_key: replace, unknown_outcome: {{ retry: {{ within: 1h }} }}",
}

# Seconds that the API takes, so that requests which are sent at once overlap.
DELAY = 0.05

Content = tuple[int, list[tuple[str, str]], bytes]


class Payment(NamedTuple):
    name: str
    path: str
    headers: dict[str, str]
    body: bytes


def order(name: str, padding: str, route: str = "order") -> Payment:
    return Payment(name, f"/{route}", {}, json.dumps({"id": name + padding}).encode())


def multipart(name: str, boundary: str, change: Callable[[str], str] = str) -> Payment:
    mark = "--" + boundary.removesuffix(";")
    body = f'{mark}\r\nContent-Disposition: form-data; name="a"\r\n\r\n{name}\r\n{mark}--\r\n'
    headers = {"Content-Type": f"multipart/form-data; boundary={boundary}"}
    return Payment(name, "/raw", headers, change(body).encode())


def document(name: str, at: bytes, headers: dict[str, str]) -> Payment:
    return Payment(name, "/json", headers, b'{"at":"%b","name":"%b"}' % (at, name.encode()))


def two_lines(name: str) -> Payment:
    """Each request has the caller's header, so this spelling of its name adds a second line."""
    return Payment(name, "/keyed", {"Idempotency-Key": name, "x-api-key": "shop-1"}, b"{}")


def odd_payments() -> list[Payment]:
    """A new payment for each spelling that has an alias."""
    spellings: list[Callable[[str], Payment]] = [
        lambda name: multipart(name, "a", lambda body: f"\r\n{body}\r\n"),
        lambda name: multipart(name, "a", lambda body: body.replace("\r\n", "\n")),
        lambda name: multipart(name, "a;"),
        lambda name: multipart(name, "===a"),
        lambda name: Payment(
            name, "/raw", {"Content-Encoding": "gzip"}, gzip.compress(name.encode(), mtime=7)
        ),
        lambda name: document(name, b"1", {"Content-Encoding": "identity"}),
        lambda name: document(name, b"\xe9", {}),
        lambda name: document(name, rb"\ud83d", {}),
        lambda name: order(name, " "),
        two_lines,
        lambda name: Payment(name, "/form", {}, f"id={name}+".encode()),
        lambda name: Payment(name, f"/query?id={name}%20", {}, b""),
    ]
    return [spell(new_name()) for spell in spellings]


def new_name() -> str:
    return uuid.uuid4().hex


class Handler(http.server.BaseHTTPRequestHandler):
    """Each execution has another response."""

    server: "Shop"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        name, receipt = self.headers["X-Payment"], self.headers["Idempotency-Receipt"]
        self.server.sends[name].append(receipt or self.headers["Idempotency-Key"])
        if self.server.loses.is_set():
            return
        time.sleep(DELAY)
        body = new_name().encode()
        self.send_response_only(201)
        if receipt:
            self.send_header("Idempotency-Receipt", receipt)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Shop(Api):
    def __init__(self, port: int) -> None:
        super().__init__(port)
        self.RequestHandlerClass = Handler
        # The receipt or the key of each execution, by its payment.
        self.sends: dict[str, list[str]] = collections.defaultdict(list)
        self.loses = threading.Event()


class Site:
    """Both releases side by side, or in turn if the ledger is embedded."""

    def __init__(self, binaries: dict[str, str], gateways: list[Gateway], shop: Shop) -> None:
        self.binaries, self.shop = binaries, shop
        self.gateways = {"old": gateways[0], "new": gateways[-1]}

    def at(self, version: str) -> Gateway:
        gateway = self.gateways[version]
        if gateway.version != version:
            gateway.prepare(self.binaries[version])
            gateway.install(version, self.binaries[version])
        return gateway

    def pay(self, version: str, payment: Payment) -> Content:
        headers = {"Host": "api.example.com", "X-Api-Key": "shop-1", "X-Payment": payment.name}
        address = f"127.0.0.1:{self.at(version).port}"
        response, body = ask(address, "POST", payment.path, headers | payment.headers, payment.body)
        lines = sorted((name.lower(), value) for name, value in response.getheaders())
        return response.status, [line for line in lines if line[0] not in UNEQUAL_HEADERS], body

    def lose(self, version: str, payment: Payment) -> None:
        self.shop.loses.set()
        assert self.pay(version, payment)[0] == 502, payment
        self.shop.loses.clear()

    def ran_once(self, payment: Payment, contents: list[Content]) -> None:
        runs = len(self.shop.sends[payment.name])
        assert runs == 1, f"{payment} ran {runs} times"
        assert all(it == contents[0] and it[0] == 201 for it in contents), (payment, contents)


def in_turn(site: Site, first: str, second: str) -> None:
    paid = [(payment, site.pay(first, payment)) for payment in odd_payments()]
    for payment, content in paid:
        site.ran_once(payment, [content, site.pay(second, payment)])


def at_once(site: Site) -> None:
    versions = ["old", "new"] * 2
    with ThreadPoolExecutor(len(versions)) as pool:
        for payment in [payment for _ in range(5) for payment in odd_payments()]:
            versions.reverse()
            site.ran_once(payment, list(pool.map(site.pay, versions, [payment] * len(versions))))


def window_ends(site: Site, first: str, second: str) -> None:
    """Each release replays a form of the other for its window, and then runs it again."""
    name = new_name()
    form = Payment(name, "/brief", {}, name.encode())
    sent_at = time.monotonic()
    paid = site.pay(first, form)
    until("the end of the window", lambda: site.pay(second, form) != paid)
    assert time.monotonic() - sent_at >= 3, "the window has ended early"
    assert len(site.shop.sends[name]) == 2, form


def resent(site: Site, first: str, second: str) -> None:
    """The API gets the same receipt or the same key from both."""
    payments = [order(new_name(), " ", route) for route in ("receipts", "replaced")]
    for payment in payments:
        site.lose(first, payment)
    for payment in payments:
        assert site.pay(second, payment)[0] == 201, payment
        sends = site.shop.sends[payment.name]
        assert len(sends) > 1, payment
        assert len(set(sends)) == 1, (payment, sends)


def decided_by_old(site: Site, decision: list[str], status: int, runs: int) -> None:
    """The old release decides only the key, and its alias must follow."""
    name = new_name()
    site.lose("new", order(name, " "))
    admin = site.at("old").admin
    wanted = json.dumps({"route": "order", "key": f'"{name} "', "scope": {"X-Api-Key": "shop-1"}})
    headers = {"Content-Type": "application/json"}
    key = json.loads(ask(admin, "POST", "/api/v1/keys/lookup", headers, wanted)[1])
    flags = ["--reason", "checked", "--yes", "--admin", f"http://{admin}"]
    run(site.binaries["old"], "keys", *decision, key["id"], *flags)
    for padding in ("", " ", "  "):
        assert site.pay("new", order(name, padding))[0] == status, (decision, padding)
    assert len(site.shop.sends[name]) == runs, decision


def check(site: Site, is_shared: bool) -> None:
    for first, second in (("old", "new"), ("new", "old")):
        in_turn(site, first, second)
        resent(site, first, second)
        if is_shared:
            window_ends(site, first, second)
    if is_shared:
        at_once(site)
    decided_by_old(site, ["release"], 201, 2)
    decided_by_old(site, ["resolve", "--status", "200"], 200, 1)
    admin = site.at("new").admin
    until(
        "no unknown key",
        lambda: not json.loads(ask(admin, "GET", "/api/v1/keys?state=unknown")[1])["keys"],
    )


def main(old: str, new: str, kind: str, settings: str, port: str, folder: str) -> None:
    shop, ledger = Shop(int(port)), f"{{ kind: {kind}, {kind}: {{ {settings} }} }}"
    is_shared = kind != "embedded"
    numbers = (4, 5) if is_shared else (4,)
    work = Path(folder).resolve()
    gateways = [Gateway(work / f"{kind}-{n}", int(port) + n, ledger, shop) for n in numbers]
    with contextlib.ExitStack() as stack:
        for gateway in gateways:
            stack.callback(gateway.kill)
            with gateway.config.open("a") as config:
                for name, rules in ROUTES.items():
                    config.write(
                        f"  - {{ name: {name}, match: {{ path: /{name} }}, upstream: payments, "
                        f"idempotency: {{ scope: [X-Api-Key], namespace: {name}, {rules} }} }}\n"
                    )
        check(Site({"old": old, "new": new}, gateways, shop), is_shared)
    print(f"ok    {kind}: {len(shop.sends)} oddly spelled payments, none paid twice")


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    main(*sys.argv[1:])

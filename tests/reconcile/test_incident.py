"""Reconciles the unknown keys and stored 500s of a real gateway, and counts the charges of its API."""

import csv
import json
import subprocess
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from gateway import CONFIG, WithGateway
from script import HEADER, reconcile

# The test must wait this long for the controls that follow the incident.
TIMEOUT_SECONDS = 5
# What the API does with each order during the incident.
FATES = {"paid": 210, "unsent": 30, "declined": 15, "refunded": 15, "pending": 15, "earlier": 15}


class Api(ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.lock = threading.Lock()
        self.fates: dict[str, str] = {}
        # The error that an order gets in place of no response.
        self.errors: dict[str, int] = {}
        self.charges: Counter[str] = Counter()
        self.rows: list[list[str]] = []

    def record(self, order: str, status: str, hours_ago: int = 0) -> None:
        now = datetime.now(timezone(timedelta(hours=2))) - timedelta(hours=hours_ago)
        self.rows.append([f'pay "{order}"', order, f"{now:%d.%m.%Y %H:%M:%S}", status, ""])

    def pay(self, order: str) -> None:
        fate = self.fates.get(order, "paid")
        if fate in ("paid", "refunded", "pending"):
            self.charges[order] += 1
        if fate == "refunded":
            self.record(order, "paid")
        if fate not in ("unsent", "earlier"):
            self.record(order, fate)


class Handler(BaseHTTPRequestHandler):
    server: Api

    def do_POST(self) -> None:
        order = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["order"]
        with self.server.lock:
            self.server.pay(order)
        if order not in self.server.fates or order in self.server.errors:
            self.send_response(self.server.errors.get(order, 201))
            self.send_header("Content-Length", "0")
            self.end_headers()

    def log_message(self, format: str, *args: Any) -> None:
        pass


class Incident(WithGateway):
    def start(self, template: str) -> None:
        self.api = self.enterContext(Api())
        self.serve(self.api, template, TIMEOUT_SECONDS)

    def decide(self, action: str, name: str, *more: str) -> subprocess.CompletedProcess[str]:
        option = "--answers" if action == "resolve" else "--ids"
        return self.keys(
            action, option, f"result/{name}.csv", "--reason=reconciled", "--yes", *more
        )

    def list_keys(self, *filters: str) -> str:
        return self.keys("list", "--limit=1000", "--json", *filters).stdout

    def pay(self, orders: list[str]) -> dict[str, tuple[int, bytes]]:
        def post(order: str) -> tuple[int, bytes]:
            connection = HTTPConnection("127.0.0.1", self.port, timeout=60)
            headers = {"Idempotency-Key": f"key-{order}", "Content-Type": "application/json"}
            connection.request("POST", "/charges", json.dumps({"order": order}), headers)
            with connection.getresponse() as response:
                result = response.status, response.read()
            connection.close()
            return result

        with ThreadPoolExecutor(4) as pool:
            return dict(zip(orders, pool.map(post, orders), strict=True))

    def wait_for_timeouts(self) -> None:
        while any(key["may_still_run_seconds"] for key in json.loads(self.list_keys())["keys"]):
            time.sleep(0.5)

    def test_no_order_is_charged_twice_and_no_failed_payment_succeeds(self) -> None:
        self.start(CONFIG)
        lost = [fate for fate, count in FATES.items() for _ in range(count)]
        fates = {f"{n:06}": fate for n, fate in enumerate(lost, 1)}
        for order in (order for order, fate in fates.items() if fate == "earlier"):
            self.api.charges[order] += 1
            self.api.record(order, "paid", hours_ago=1)
        self.pay([f"before-{n}" for n in range(6)])
        self.api.fates = fates
        self.pay(list(fates))
        # A stored 500 can have begun a whole timeout earlier, and needs controls before that.
        self.wait_for_timeouts()
        failed = {f"{fate}-{n}": fate for fate in ("unsent", "paid", "pending") for n in range(10)}
        fates["proxy"] = "unsent"
        self.api.fates = fates | failed
        self.api.errors = dict.fromkeys(failed, 500) | {"proxy": 502}
        self.pay(list(failed))
        self.pay(["proxy"])
        self.api.fates, self.api.errors = {}, {}
        self.wait_for_timeouts()
        self.pay([f"after-{n}" for n in range(6)])

        (self.folder / "keys.json").write_text(self.list_keys())
        with (self.folder / "export.csv").open("w", newline="") as file:
            csv.writer(file, delimiter=";").writerows([HEADER, *self.api.rows])
        timeout = {"request-timeout": str(TIMEOUT_SECONDS)}
        self.assertEqual(reconcile(self.folder, "--write-absent", **timeout).code, 3)
        result = reconcile(self.folder, "--write-absent", f"--rows={len(self.api.rows)}", **timeout)
        counts = {name: len(rows) for name, rows in result.files.items()}
        self.assertEqual(
            counts, {"ran": 210, "absent": 31, "absent-5xx": 10, "check": 80}, result.output
        )

        for action, name in (
            ("resolve", "check"),
            ("release", "check"),
            ("release", "ran"),
            ("resolve", "absent"),
        ):
            self.assertIn("nothing was changed", self.decide(action, name).stderr)
        self.assertIn("resolved 210 of 210", self.decide("resolve", "ran").stdout)
        self.assertIn("released 31 of 31", self.decide("release", "absent").stdout)
        self.assertIn("nothing was changed", self.decide("release", "check", "--completed").stderr)
        # The second round finds the keys paid, and must leave them so.
        for _round in range(2):
            self.decide("release", "absent-5xx", "--completed")
            for order, (status, _) in self.pay(list(failed)).items():
                self.assertEqual(status, 201 if failed[order] == "unsent" else 500, order)
                self.assertEqual(self.api.charges[order], 1, order)

        for order, (status, body) in self.pay(list(fates)).items():
            self.assertEqual(status < 300, fates[order] in ("paid", "unsent"), order)
            self.assertEqual(self.api.charges[order], int(fates[order] != "declined"), order)
            if fates[order] == "paid":
                self.assertEqual(json.loads(body), {"id": f'pay "{order}"'})

    def test_without_controls_the_spreadsheet_still_settles_the_keys(self) -> None:
        self.start(CONFIG.replace("store_key: always", "store_key: true"))
        self.api.fates = {"lost": "paid", "free": "unsent", "charged": "paid"}
        self.api.errors = {"free": 500, "charged": 500}
        self.pay([*self.api.fates, *"123456"])
        self.api.fates, self.api.errors = {}, {}
        (self.folder / "keys.json").write_text(self.list_keys())
        self.assertIn("`store_key: true`", reconcile(self.folder).output)
        self.assertIn(",lost", self.keys("list", "--state=unknown", "--csv").stdout)
        header, *rows = self.keys("list", "--status=5xx", "--csv").stdout.splitlines()
        (free,) = (row for row in rows if row.endswith(",free"))
        (self.folder / "result").mkdir()
        (self.folder / "result/free.csv").write_text(f"{header}\n{free}\n")
        self.assertIn("released 1 of 1", self.decide("release", "free", "--completed").stdout)
        self.pay(["lost", "free", "charged"])
        self.assertEqual([self.api.charges[it] for it in ("lost", "free", "charged")], [1, 1, 1])

"""Runs the daily routine against a real gateway, whose clock the test moves through three days."""

import json
import os
import shlex
import subprocess
import time
import unittest
from collections import Counter
from datetime import UTC, datetime
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import cycle
from pathlib import Path
from typing import Any, NamedTuple

from gateway import CONFIG, WithGateway
from script import HEADER, OPTIONS, SCRIPT, table

HOUR = 3600
SECONDS_BETWEEN_ORDERS = 180

# These tests are slow, so `tests/week.sh sample` runs only one.
not_in_sample = unittest.skipIf(os.environ.get("ONCEGATE_WEEK_SAMPLE"), "not in the sample")


class Fate(NamedTuple):
    # With 0, the API closes the connection.
    status: int
    # The status of the payment's row in each export, if it has one.
    shop: str = ""
    provider: str = ""
    pays_again: bool = False


PAID = Fate(201, "paid", "paid")
# Each third order fails, so the errors never pause for ten minutes.
ERRORS = [
    *(Fate(status) for status in (502, 500, 503, 0, 502, 502, 500)),
    Fate(500, "paid", "paid"),
    Fate(502, provider="paid"),
    Fate(502, "declined", "declined"),
    Fate(502, pays_again=True),
    Fate(500, provider="paid", pays_again=True),
    Fate(0, "paid", "paid"),
]
# Exports one source's payments of the time that the routine asks for. Then the open transactions
# commit, and it counts at the source.
COMPARE = """#!/bin/sh
set -e
in_time='$3 >= ENVIRON["EXPORT_FROM"] && $3 < ENVIRON["EXPORT_UNTIL"]'
awk -F, "NR == 1 || ($in_time)" {0}.all >{0}.csv
cat uncommitted >>{0}.all
python3 -B {1} {0}.csv --rows "$(awk -F, "$in_time" {0}.all | wc -l)" "$@"
"""


class Api(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.fate, self.seconds_ahead = PAID, 0
        self.rows: dict[str, list[str]] = {"shop": [], "provider": []}
        self.runs: Counter[str] = Counter()
        self.charged_behind_error: set[str] = set()

    def row(self, key: str, order: str, status: str) -> str:
        now = datetime.fromtimestamp(time.time() + self.seconds_ahead, UTC)
        return f"pay-{key},{order},{now:%Y-%m-%dT%H:%M:%SZ},{status},"


class Handler(BaseHTTPRequestHandler):
    server: Api

    def do_POST(self) -> None:
        api, fate, key = self.server, self.server.fate, self.headers["Idempotency-Key"]
        order = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["order"]
        api.runs[key] += 1
        for source, status in (("shop", fate.shop), ("provider", fate.provider)):
            if status:
                api.rows[source].append(api.row(key, order, status))
        if fate.provider == "paid" and fate != PAID:
            api.charged_behind_error.add(order)
        if fate.status:
            self.send_response(fate.status)
            self.send_header("Content-Length", "0")
            self.end_headers()

    def log_message(self, format: str, *args: Any) -> None:
        pass


class WithRoutine(WithGateway):
    timeout_seconds = 30

    def setUp(self) -> None:
        super().setUp()
        self.api = self.enterContext(Api())
        self.fates = cycle(fate for error in ERRORS for fate in (PAID, PAID, error))
        self.advance(0)
        [library] = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
        (self.folder / "oncegate").symlink_to(self.program)
        self.environment |= {
            "LD_PRELOAD": str(library),
            "FAKETIME_TIMESTAMP_FILE": str(self.folder / "clock"),
            "FAKETIME_NO_CACHE": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_FORCE_MONOTONIC_FIX": "0",
            "PATH": f"{self.folder}:{os.environ['PATH']}",
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        self.serve(self.api, CONFIG, self.timeout_seconds)
        (self.folder / "uncommitted").touch()
        named = OPTIONS | {"request-timeout": str(self.timeout_seconds)}
        options = [f"--{name}={it}" for name, it in named.items() if name not in ("keys", "out")]
        for source in self.api.rows:
            script = self.folder / f"{source}.sh"
            script.write_text(COMPARE.format(source, shlex.join([str(SCRIPT), *options])))
            script.chmod(0o755)

    def advance(self, seconds: int) -> None:
        self.api.seconds_ahead += seconds
        (self.folder / "clock.new").write_text(f"+{self.api.seconds_ahead}\n")
        (self.folder / "clock.new").replace(self.folder / "clock")

    def pay(self, order: str, key: str, fate: Fate, path: str = "/charges") -> None:
        self.api.fate = fate
        connection = HTTPConnection("127.0.0.1", self.port, timeout=60)
        headers = {"Idempotency-Key": key, "Content-Type": "application/json"}
        connection.request("POST", path, json.dumps({"order": order}), headers)
        self.assertEqual(connection.getresponse().status == 201, fate.status == 201)
        connection.close()

    def sell(self, hours: int) -> None:
        for _ in range(hours * HOUR // SECONDS_BETWEEN_ORDERS):
            order, fate = f"order-{len(self.api.runs)}", next(self.fates)
            self.pay(order, order, fate)
            self.advance(20)
            if fate.pays_again:
                self.pay(order, f"{order}-again", PAID)
            self.advance(SECONDS_BETWEEN_ORDERS - 20)

    def routine(self, **variables: str) -> subprocess.CompletedProcess[str]:
        # A ledger distrusts a jump of the clock, so its keys expire only after a restart.
        self.restart_gateway()
        for source, rows in self.api.rows.items():
            (self.folder / f"{source}.all").write_text("\n".join([",".join(HEADER), *rows, ""]))
        return subprocess.run(
            [SCRIPT.with_name("routine.sh"), self.admin, "daily", "shop.sh", "provider.sh"],
            cwd=self.folder,
            env=self.environment | variables,
            capture_output=True,
            text=True,
        )

    def lists(self) -> list[Path]:
        return sorted(self.folder.glob("daily/*/charged.csv"))

    def listed(self, charged: str) -> list[str]:
        rows = (row for path in self.lists() for row in table(path))
        return [row["reference"].lstrip("'") for row in rows if row["charged"] == charged]

    def sell_quickly(self, count: int, seconds_apart: int) -> None:
        for _ in range(count):
            order = f"order-{len(self.api.runs)}"
            self.pay(order, order, PAID)
            self.advance(seconds_apart)


class Routine(WithRoutine):
    @not_in_sample
    def test_three_days_of_errors_give_each_hidden_charge_once_and_few_others(self) -> None:
        errors, self.fates = self.fates, cycle([PAID])
        self.sell(hours=1)
        self.fates = errors
        for _ in range(6):
            self.sell(hours=12)
            done = self.routine()
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        # The last errors were too new for the last run.
        self.fates = cycle([PAID])
        self.sell(hours=1)
        self.assertEqual(self.routine().returncode, 0)

        self.assertGreater(len(self.api.charged_behind_error), 140)
        self.assertCountEqual(self.listed("yes"), self.api.charged_behind_error)
        # On so quiet a route, a run's last error can still lack its five controls.
        for path in self.lists():
            others = [row["shop"] for row in table(path) if row["charged"] != "yes"]
            self.assertIn(
                others, ([], ["'outside the export's time, or too near its start or end"])
            )
        self.assertEqual(set(self.api.runs.values()), {1})
        # The routine has freed no unknown key, and nobody can free any with its list.
        for command in (("release", "--ids"), ("resolve", "--answers")):
            done = self.keys(*command, str(self.lists()[-2]), "--reason=by mistake", "--yes")
            self.assertIn("nothing was changed", done.stderr)
        self.pay("order-22", "order-22", Fate(502))
        self.assertEqual(self.api.runs["order-22"], 1)
        # The first day's keys have really expired, so the later runs did without them.
        self.pay("order-0", "order-0", PAID)
        self.assertEqual(self.api.runs["order-0"], 2)

    def test_a_failed_run_loses_no_key_and_a_late_one_reports_its_gap(self) -> None:
        self.sell(hours=1)
        self.assertEqual(self.routine().returncode, 0)
        judged_until = (self.folder / "daily/judged-until").read_text()
        self.sell(hours=2)
        for variable, value in (("ONCEGATE_ADMIN_TOKEN", "a-wrong-token"), ("MAX_KEYS", "50")):
            done = self.routine(**{variable: value})
            self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
            self.assertIn("the routine has failed", done.stderr)
            self.assertEqual(len(self.lists()), 1)
            self.assertEqual((self.folder / "daily/judged-until").read_text(), judged_until)
        self.fates = cycle([PAID])
        self.sell(hours=1)
        self.assertEqual(self.routine().returncode, 0)
        self.assertCountEqual(self.listed("yes"), self.api.charged_behind_error)

        self.pay("expires", "expires", Fate(500, "paid", "paid"))
        self.advance(30 * HOUR)
        self.sell(hours=1)
        done = self.routine()
        self.assertEqual(done.returncode, 4, done.stdout + done.stderr)
        self.assertIn("the list has a gap", done.stderr)
        self.assertNotIn("expires", self.listed("yes"))
        self.assertEqual(self.routine().returncode, 0)

    @not_in_sample
    def test_the_run_after_a_failed_first_run_judges_its_keys(self) -> None:
        self.sell(hours=1)
        self.pay("early", "early", Fate(502, "paid", "paid"))
        self.advance(20 * HOUR)
        self.assertEqual(self.routine(ONCEGATE_ADMIN_TOKEN="a-wrong-token").returncode, 1)
        self.advance(6 * HOUR)
        self.sell(hours=2)
        done = self.routine()
        self.assertIn("early", self.listed("yes") + self.listed("maybe"), done.stdout + done.stderr)
        # The stored 5xx of the first hour have expired meanwhile.
        self.assertEqual(done.returncode, 4, done.stdout + done.stderr)

    @not_in_sample
    def test_a_whole_export_is_not_called_incomplete(self) -> None:
        self.fates = cycle([PAID])
        self.sell(hours=1)
        self.pay("unpaid", "unpaid", Fate(502))
        self.sell(hours=1)
        self.assertEqual(self.routine().returncode, 0)
        [row] = table(self.lists()[0].with_name("shop") / "check.csv")
        self.assertEqual(row["why"], "no row, and this run had no --write-absent")

    @not_in_sample
    def test_a_payment_that_commits_between_the_export_and_its_count_lists_no_other(self) -> None:
        self.sell_quickly(5, 60)
        self.sell(hours=2)
        self.sell_quickly(20, 60)
        (self.folder / "uncommitted").write_text(self.api.row("open", "open", "paid") + "\n")
        self.advance(2)
        self.assertEqual(self.routine().returncode, 0)
        self.assertCountEqual(self.listed("yes"), self.api.charged_behind_error)
        self.assertEqual(self.listed("maybe"), [])

    @not_in_sample
    def test_two_steps_of_an_order_lose_no_charge(self) -> None:
        self.pay("old", "old", PAID)
        self.advance(2 * HOUR)
        self.assertEqual(self.routine().returncode, 0)
        for n in range(40):
            self.pay(f"o{n}", f"o{n}", PAID)
            self.pay(f"o{n}", f"capture-{n}", Fate(201), "/capture")
            self.advance(60)
            if n == 15:
                self.pay("unpaid", "unpaid", Fate(500))
                self.pay("held", "held", Fate(500, "paid", "paid"))
                # This capture charges, and changes a row that is older than the export.
                self.pay("old", "capture-old", Fate(500), "/capture")
                self.api.charged_behind_error.add("old")
        done = self.routine()
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        listed = self.listed("yes") + self.listed("maybe")
        self.assertCountEqual(listed, self.api.charged_behind_error)


class LongTimeout(WithRoutine):
    timeout_seconds = 600

    @not_in_sample
    def test_a_charge_after_the_end_of_the_export_is_on_the_next_list(self) -> None:
        self.sell_quickly(6, 180)
        self.pay("stalled", "stalled", Fate(502))
        self.advance(630)
        self.sell_quickly(6, 30)
        self.advance(60)
        # The server charges after 14.5 minutes, and the routine runs one minute later.
        self.api.rows["provider"].append(self.api.row("stalled", "stalled", "paid"))
        self.advance(60)
        for _ in range(2):
            self.assertEqual(self.routine().returncode, 0)
            self.sell_quickly(5, 180)
        self.assertEqual(self.listed("yes") + self.listed("maybe"), ["stalled"])

    @not_in_sample
    def test_only_the_keys_that_the_export_does_not_cover_get_maybe(self) -> None:
        self.sell_quickly(20, 60)
        self.pay("charged", "charged", Fate(500, provider="paid"))
        self.pay("unpaid", "unpaid", Fate(500))
        self.sell_quickly(10, 60)
        self.pay("uncovered", "uncovered", Fate(500))
        self.sell_quickly(19, 60)
        self.assertEqual(self.routine().returncode, 0)
        self.assertCountEqual(self.listed("yes"), self.api.charged_behind_error)
        self.assertEqual(self.listed("maybe"), ["uncovered"])

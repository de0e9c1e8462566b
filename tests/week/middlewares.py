"""Tests the middlewares in examples/receipts. The oracle is the application's table of payments."""

import os
import secrets
import socket
import subprocess
import unittest
from concurrent.futures import Future, ThreadPoolExecutor
from typing import ClassVar

import psycopg
import sql_files
import verifying
from database import CLEAN_UP, GUARDS, Database, Stage
from processes import (
    FIRST_PORT,
    PATIENCE_SECONDS,
    ROOT,
    Server,
    application,
    eventually,
    exit_on_sigterm,
)
from verifying import verify
from wire import Response, send

BLOCKED = """pg_locks JOIN pg_stat_activity USING (pid)
    WHERE NOT granted AND datname = current_database()"""
WAITING = f"SELECT count(*) FROM {BLOCKED} AND locktype = 'transactionid'"

# `tests/week.sh sample` tests each middleware either with or without guards.
not_in_sample = unittest.skipIf(os.environ.get("ONCEGATE_WEEK_SAMPLE"), "not in the sample")


class Application(unittest.TestCase):
    kind: ClassVar[str]
    env: ClassVar[dict[str, str]] = {}
    has_guards: ClassVar[bool] = False
    database: ClassVar[Database]
    server: ClassVar[Server]

    @classmethod
    def setUpClass(cls) -> None:
        cls.database = Database(cls.__name__)
        if cls.has_guards:
            cls.database.query(GUARDS.read_text())
        # Ten duplicates must be able to wait at once.
        env = cls.database.env | cls.env | {"GUNICORN_CMD_ARGS": "--threads=12"}
        cls.server = cls.enterClassContext(application(cls.kind, FIRST_PORT, env))
        cls.server.wait_until_ready()

    def setUp(self) -> None:
        self.receipt, self.reference = secrets.token_hex(32), secrets.token_hex(8)
        self.threads = self.enterContext(ThreadPoolExecutor(10))

    def payments(self) -> list[int]:
        query = "SELECT id FROM payments WHERE reference = %s ORDER BY id"
        return [number for (number,) in self.database.query(query, self.reference)]

    def verify(self, *flags: str, path: str = "/v1/payments") -> subprocess.CompletedProcess[str]:
        return verify(self.server, path, self.reference, *flags)

    def assert_ends(self, result: subprocess.CompletedProcess[str], code: int, line: str) -> None:
        self.assertEqual(result.returncode, code, result.stdout + result.stderr)
        self.assertRegex(result.stdout.splitlines()[-1], line)


class Middleware(Application):
    def pay(self, account: str = "shop-1", **order: object) -> Response:
        headers = {"X-Account": account, "Idempotency-Receipt": self.receipt}
        order = {"reference": self.reference, "amount": 1999} | order
        response = send(self.server.port, "POST", "/v1/payments", headers, order)
        self.assertEqual(response.headers.get_all("Idempotency-Receipt"), [self.receipt])
        return response

    def receipts(self) -> list[int]:
        query = "SELECT status FROM receipts WHERE receipt = %s"
        return [status for (status,) in self.database.query(query, self.receipt)]

    def assert_paid_once(self, response: Response) -> None:
        self.assertEqual(response.status, 201)
        self.assertEqual(self.payments(), [response.json()["id"]])

    def assert_replays(self, first: Response, second: Response) -> None:
        self.assertEqual((first.is_replay(), second.is_replay()), (False, True))
        self.assertEqual((first.status, first.body), (second.status, second.body))
        for name in ["Content-Type", "Location"]:
            self.assertEqual(second.headers.get_all(name), [first.headers[name]])

    def kill_at(self, stage: Stage) -> None:
        with self.database.hold(stage, self.reference) as held:
            first = self.threads.submit(self.pay)
            eventually("the payment", held)
            self.server.kill()
        self.server.start_again()
        self.assertRaises(OSError, first.result)

    def test_a_retry_gets_the_stored_response(self) -> None:
        first = self.pay()
        self.assert_replays(first, self.pay())
        self.assert_paid_once(first)

    def test_ten_at_once_pay_once(self) -> None:
        with self.database.hold("written", self.reference):
            sent = [self.threads.submit(self.pay) for _ in range(10)]

            def all_wait() -> bool:
                waiting: int = self.database.query(WAITING)[0][0]
                return waiting + sum(it.done() for it in sent) == 9

            eventually("nine duplicates", all_wait)
        responses = [it.result() for it in sent]
        # On a busy machine a duplicate can reach the lock timeout.
        responses = [self.pay() if it.status == 500 else it for it in responses]
        first, *others = sorted(responses, key=Response.is_replay)
        for other in others:
            self.assert_replays(first, other)
        self.assert_paid_once(first)

    def test_a_request_without_the_header_passes_through(self) -> None:
        order = {"reference": self.reference, "amount": 1999}
        for _ in range(2):
            response = send(self.server.port, "POST", "/v1/payments", {"X-Account": "a"}, order)
            self.assertEqual(response.status, 201)
            self.assertNotIn("Idempotency-Receipt", response.headers)
        self.assertEqual(len(self.payments()), 2)

    def test_a_4xx_keeps_its_receipt_but_no_writes(self) -> None:
        for status in [400, 402, 408, 409, 423]:
            self.receipt = secrets.token_hex(32)
            self.assert_replays(self.pay(status=status), self.pay())
            self.assertEqual((self.payments(), self.receipts()), ([], [status]))

    def test_a_5xx_or_a_released_status_keeps_nothing(self) -> None:
        for status in [401, 403, 407, 421, 425, 429, 500, 501, 503]:
            self.assertEqual(self.pay(status=status).status, status)
        self.assertEqual((self.payments(), self.receipts()), ([], []))
        self.assert_paid_once(self.pay())

    def test_a_handler_that_fails_keeps_nothing(self) -> None:
        self.assertEqual(self.pay(amount=None).status, 500)
        self.assertEqual(self.receipts(), [])
        self.assert_paid_once(self.pay())

    def test_a_commit_that_fails_gives_a_500(self) -> None:
        with self.database.hold("committing", self.reference) as held:
            first = self.threads.submit(self.pay)
            eventually("the payment", held)
            self.database.query(f"SELECT pg_terminate_backend(pid) FROM {BLOCKED}")
            self.assertEqual(first.result().status, 500)
        self.assertNotIn("Location", first.result().headers)
        self.assert_paid_once(self.pay())

    def test_a_duplicate_that_waits_too_long_gets_a_500(self) -> None:
        with self.database.hold("written", self.reference) as held:
            first = self.threads.submit(self.pay)
            eventually("the payment", held)
            self.assertEqual(self.pay().status, 500)
        self.assert_replays(first.result(), self.pay())
        self.assert_paid_once(first.result())

    def test_after_a_kill_before_the_commit_the_retry_pays(self) -> None:
        self.kill_at("written")
        retry = self.pay()
        self.assertFalse(retry.is_replay())
        self.assert_paid_once(retry)

    def test_after_a_kill_after_the_commit_the_retry_is_a_replay(self) -> None:
        self.kill_at("committing")
        eventually("the commit", self.payments)
        retry = self.pay()
        self.assertTrue(retry.is_replay())
        self.assert_paid_once(retry)

    def test_the_clean_up_keeps_a_receipt_for_both_retentions(self) -> None:
        self.pay()
        for age, left in [("8 days 1 hour", [201]), ("10 days", [])]:
            self.database.query("UPDATE receipts SET created = now() - %s::interval", age)
            self.database.query(CLEAN_UP.read_text())
            self.assertEqual(self.receipts(), left)

    def test_a_body_that_is_cut_off_keeps_nothing(self) -> None:
        head = "POST /v1/payments HTTP/1.1\r\nHost: shop\r\nX-Account: shop-1\r\n"
        head += "Content-Type: application/json\r\nContent-Length: 500\r\n"
        head += f"Idempotency-Receipt: {self.receipt}\r\n\r\n"
        for part in ["", '{"reference": "%s", "amount": 1}' % self.reference]:
            with socket.create_connection(("127.0.0.1", self.server.port), PATIENCE_SECONDS) as api:
                api.sendall((head + part).encode())
                api.shutdown(socket.SHUT_WR)
                api.recv(1)
            self.assertEqual((self.payments(), self.receipts()), ([], []))
        self.assert_paid_once(self.pay())

    def test_verify_accepts_it(self) -> None:
        self.assert_ends(self.verify(), 0, "^warn +not proven")


class Unguarded(Middleware):
    def test_another_user_with_the_same_value_gets_its_own_payment(self) -> None:
        first, second = self.pay("shop-1"), self.pay("shop-2")
        self.assertEqual(self.payments(), [first.json()["id"], second.json()["id"]])
        self.assert_replays(first, self.pay("shop-1"))
        self.assert_replays(second, self.pay("shop-2"))

    def test_a_receipt_without_a_response_never_runs_again(self) -> None:
        # A handler that commits by itself can leave such a row.
        self.database.query("INSERT INTO receipts VALUES ('shop-1', %s)", self.receipt)
        self.assertEqual((self.pay().status, self.payments()), (500, []))

    def test_verify_asks_for_the_guards(self) -> None:
        self.assert_ends(self.verify("--database", self.database.url), 0, "not proven.*guards.sql")


class Guarded(Middleware):
    has_guards = True

    def test_another_user_with_the_same_value_gets_a_500(self) -> None:
        first = self.pay("shop-1")
        self.assertEqual(self.pay("shop-2").status, 500)
        self.assert_paid_once(first)

    def test_duplicates_that_race_for_both_indexes_get_one_response(self) -> None:
        for _ in range(10):
            self.receipt, self.reference = secrets.token_hex(32), secrets.token_hex(8)
            responses = list(self.threads.map(self.pay, ["shop-1"] * 10))
            self.assertEqual(len({it.body for it in responses}), 1)
            self.assert_paid_once(responses[0])

    def test_the_guards_can_run_again(self) -> None:
        first = self.pay()
        self.database.query(GUARDS.read_text())
        self.assert_replays(first, self.pay())

    def test_a_guarded_table_takes_only_writes_of_receipts_and_jobs(self) -> None:
        (line,) = [it for it in GUARDS.read_text().splitlines() if "TRIGGER guard" in it]
        self.database.query(line.strip(" -"))
        self.addCleanup(self.database.query, "DROP TRIGGER guard ON payments")
        self.assert_paid_once(self.pay())
        with self.assertRaisesRegex(psycopg.Error, "outside the transaction"):
            self.database.query("DELETE FROM payments")
        self.database.query("SET LOCAL oncegate.receipt = 'job'; DELETE FROM payments")
        self.assertEqual(self.payments(), [])

    def test_verify_proves_it(self) -> None:
        self.assert_ends(self.verify("--database", self.database.url), 0, "^ok +proven")
        self.assertEqual(len(self.payments()), 44)


@not_in_sample
class Django(Unguarded):
    kind = "Django"


class Express(Unguarded):
    kind = "Express"


@not_in_sample
class Axum(Unguarded):
    kind = "axum"


class GuardedDjango(Guarded):
    kind = "Django"


@not_in_sample
class GuardedExpress(Guarded):
    kind = "Express"


class GuardedAxum(Guarded):
    kind = "axum"


class Checkout(Application):
    kind = "checkout"
    has_guards = True
    # This role has no rights on the sequence of the drill.
    env = {"PGUSER": "checkout"}

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.database.query("""
            CREATE TABLE baskets (id serial);
            CREATE TABLE "Balance" AS SELECT 0 AS t;
            CREATE ROLE checkout LOGIN;
            GRANT ALL ON receipts, payments, payments_id_seq, baskets, "Balance" TO checkout""")

    def prove(self, path: str, *flags: str) -> subprocess.CompletedProcess[str]:
        count = f"curl -sf --noproxy '*' http://127.0.0.1:{self.server.port}/charges"
        return self.verify("--database", self.database.url, "--count", count, *flags, path=path)

    def test_a_sound_handler_passes(self) -> None:
        before = send(self.server.port, "GET", "/charges").json()
        result = self.prove("/sound")
        self.assert_ends(result, 0, "^ok +proven")
        self.assertRegex(result.stdout, "warn +no receipt +skipped: the handler needs a receipt")
        charges = send(self.server.port, "GET", "/charges").json() - before
        self.assertEqual((len(self.payments()), charges), (41, 41))

    def test_each_faulty_handler_fails_at_its_step(self) -> None:
        for path, line in [
            ("/other-connection", r"drill .*\(public.payments \+1\)"),
            ("/other-update", r"drill .*\(public.Balance updated\)"),
            ("/key-from-row", r"retry .*count \+2\) instead of .*count \+1"),
            ("/parameter-from-row", "retry .*400"),
            ("/stores-400", "only a head .*400"),
            ("/optional-body", "only a head .*ran without the body"),
        ]:
            with self.subTest(path):
                self.assert_ends(self.prove(path), 1, f"^FAIL +{line}")

    def test_a_handler_that_commits_by_itself_pays_nothing(self) -> None:
        self.assert_ends(self.prove("/commits"), 1, "500")
        self.assertEqual(self.payments(), [])

    def test_an_ignored_table_can_change(self) -> None:
        self.assert_ends(self.prove("/other-update", "--ignore-table", "Balance"), 0, "^ok +proven")

    def test_prepare_gives_each_receipt_a_basket(self) -> None:
        self.reference = "{unique}"
        insert = "INSERT INTO baskets DEFAULT VALUES RETURNING id"
        prepare = f"'{ROOT}/tests/servers/postgres.sh' sql 1 '{insert}' {self.database.name}"
        self.assert_ends(self.prove("/basket", "--prepare", prepare), 0, "^ok +proven")
        # Only the request without a receipt has left its basket.
        self.assertEqual(len(self.database.query("TABLE baskets")), 1)

    def test_the_wrong_database_proves_nothing(self) -> None:
        result = self.verify("--database", Database("unused").url, path="/other-connection")
        self.assert_ends(result, 0, "not proven +a request changes no table")

    def test_a_later_parser_gets_a_long_body(self) -> None:
        order = {"note": "x" * 90_000, "reference": self.reference}
        send(self.server.port, "POST", "/sound", {"Idempotency-Receipt": self.receipt}, order)
        self.assertEqual(len(self.payments()), 1)


def setUpModule() -> None:
    """Starts `verify` for a pool that hangs. It waits for a minute, while the other tests run."""
    verifying.start()
    database = Database("shared_pool")
    database.query(GUARDS.read_text())
    database.query('CREATE TABLE "Balance" AS SELECT 0 AS t')
    threads = unittest.enterModuleContext(ThreadPoolExecutor(1))
    server = unittest.enterModuleContext(application("checkout", FIRST_PORT + 1, database.env))
    server.wait_until_ready()
    flags = "--database", database.url
    WithSharedPool.verdict = threads.submit(verify, server, "/shared-pool", "order", *flags)


# Classes run in the order of their names, so this one comes late.
class WithSharedPool(unittest.TestCase):
    verdict: ClassVar[Future[subprocess.CompletedProcess[str]]]

    def test_a_shared_pool_that_hangs_fails(self) -> None:
        result = self.verdict.result()
        self.assertEqual(result.returncode, 1, result.stdout + result.stderr)
        self.assertRegex(result.stdout.splitlines()[-1], "^FAIL +parallel .*no response")


class WithoutMiddleware(Application):
    kind = "Express"
    env = {"WITHOUT_RECEIPTS": "1"}

    def test_verify_refuses_it(self) -> None:
        result = self.verify()
        self.assertEqual(result.returncode, 1, result.stdout + result.stderr)
        self.assertTrue(self.payments(), "the command did not reach the application")


def load_tests(
    loader: unittest.TestLoader, tests: unittest.TestSuite, _: object
) -> unittest.TestSuite:
    tests.addTests(map(loader.loadTestsFromModule, [sql_files, verifying]))
    return tests


# They have no application, so unittest must not find them.
del Middleware, Unguarded, Guarded

if __name__ == "__main__":
    exit_on_sigterm()
    try:
        unittest.main()
    finally:
        guarded = GuardedDjango, GuardedExpress, GuardedAxum, Checkout
        for case in Django, Express, Axum, WithoutMiddleware, *guarded:
            case.doClassCleanups()
        unittest.doModuleCleanups()

"""Tests the installed package in real servers. Rows and calls of the provider are the oracle."""

import hashlib
import secrets
import socket
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness import EXAMPLES, OTHER_TABLE, SHOP_ROWS, SHOP_TABLE, App, Reply, eventually

SESSIONS = "FROM pg_stat_activity WHERE datname = current_database()"


class Case:
    stack: tuple[str, str]
    mode = "default"

    @classmethod
    def setUpClass(cls) -> None:
        cls.app = App(*cls.stack, cls.mode)
        cls.addClassCleanup(cls.app.close)

    def setUp(self) -> None:
        self.receipt, self.ref = secrets.token_hex(32), secrets.token_hex(8)
        self.app.output.truncate(0)

    def send(self, path: str, expected: int, headers: dict | None = None, **body: object) -> Reply:
        headers = {"Idempotency-Receipt": self.receipt} | (headers or {})
        reply = self.app.post(path, {"ref": self.ref} | body, headers)
        self.assertEqual(reply.status, expected, self.app.log()[-3000:])
        self.assertEqual(reply.headers["Idempotency-Receipt"], headers["Idempotency-Receipt"])
        return reply

    def rows(self) -> int:
        return self.app.sql("SELECT FROM payments WHERE ref = %s", [self.ref]).rowcount

    def test_later_work_runs_once_and_only_after_the_commit(self) -> None:
        self.receipt, seen = "0" * 32 + self.receipt[32:], []
        self.app.during_call[self.ref] = lambda: seen.append(self.rows())
        self.send("later/", 503, status=503)
        self.send("later/", 500, status=201)  # The drill fails after the handler.
        self.send("later/", 201, status=201)
        self.send("later/", 201, status=201)
        eventually(lambda: self.rows() >= 2)
        self.assertEqual((seen, self.app.keys[self.ref], self.rows()), ([1], ["later"], 2))


class Defaults(Case):
    escapes = {
        "other": "outside the receipt's transaction",
        "uncommitted": "has not committed",
        "driver": "'s connection",
        "COMMIT": "must not control",
        "SELECT 1; ROLLBACK": "must not control",
        "SELECT pg_advisory_lock(1)": "released before the commit",
    }

    def test_a_guest_s_retry_gets_the_stored_response(self) -> None:
        first, second = self.send("", 201), self.send("", 201)
        self.assertEqual((second.body, self.rows()), (first.body, 1))
        self.assertIsNone(first.headers["Idempotent-Replayed"])
        self.assertEqual(second.headers["Idempotent-Replayed"], "true")
        self.assertEqual(second.headers["Content-Type"], "application/json")
        caller = self.app.sql("SELECT caller FROM receipts WHERE receipt = %s", [self.receipt])
        self.assertEqual(caller.fetchall(), [("",)])

    def test_a_retry_with_a_good_token_runs(self) -> None:
        self.send("", 401, {"Authorization": "Token bad"})
        self.send("", 201, {"Authorization": "Token good"})
        self.assertEqual(self.rows(), 1)

    def assert_a_retry_pays_once(self) -> None:
        self.assertEqual(self.rows(), 0)
        self.send("charge/", 201)
        self.assertEqual((self.rows(), len(set(self.app.keys[self.ref]))), (1, 1))

    def test_kill_9_after_the_charge_leaves_one_row_and_one_charge(self) -> None:
        self.app.during_call[self.ref] = self.app.kill
        with self.assertRaises(ConnectionError):
            self.send("charge/", 201)
        self.app.process.wait()
        self.app.start()
        self.assert_a_retry_pays_once()

    def test_ten_exceptions_after_the_charge_leave_one_charge(self) -> None:
        for _ in range(10):
            self.app.during_call[self.ref] = lambda: 500
            self.send("charge/", 500)
        self.assert_a_retry_pays_once()

    def test_a_lost_database_connection_gives_500(self) -> None:
        def terminate() -> None:
            busy = f"{SESSIONS} AND state = 'idle in transaction'"
            self.app.sql(f"SELECT pg_terminate_backend(pid, 60000) {busy}")

        self.app.during_call[self.ref] = terminate
        self.send("charge/", 500)
        self.assert_a_retry_pays_once()

    def test_stable_id_is_a_version_8_uuid_from_sha_256(self) -> None:
        self.send("charge/", 201)
        digits = list(hashlib.sha256(f"{self.receipt}:charge".encode()).hexdigest()[:32])
        digits[12], digits[16] = "8", "89ab"[int(digits[16], 16) % 4]
        self.assertEqual(self.app.keys[self.ref][0].replace("-", ""), "".join(digits))

    def test_a_body_that_is_cut_off_stores_nothing(self) -> None:
        for rest in ("Content-Length: 30\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n"):
            self.setUp()
            with socket.create_connection(("127.0.0.1", self.app.port), 60) as client:
                client.sendall(
                    "POST /payments/ HTTP/1.1\r\nHost: 127.0.0.1\r\n"
                    "Content-Type: application/json\r\n"
                    f"Idempotency-Receipt: {self.receipt}\r\n{rest}".encode()
                )
                client.shutdown(socket.SHUT_WR)
                self.assertIn(client.recv(12), (b"", b"HTTP/1.1 500"))
            self.send("", 201)
            self.assertEqual(self.rows(), 1)

    def test_a_stored_4xx_keeps_only_what_the_handler_committed(self) -> None:
        self.send("decline/", 402, status=402)
        self.send("decline/", 402, status=402)
        self.assertEqual(self.rows(), 1)

    def test_a_response_that_is_not_stored_keeps_nothing(self) -> None:
        for status in (401, 403, 407, 421, 425, 429, 500, 503):
            self.send("decline/", status, status=status)
        self.assertEqual(self.rows(), 0)

    def test_a_caught_database_error_keeps_the_other_writes(self) -> None:
        self.send("conflict/", 409)
        self.assertEqual(self.rows(), 41)

    def test_the_commit_of_an_aborted_transaction_undoes_only_that_one(self) -> None:
        self.send("aborted/", 200, status=200)
        self.assertEqual(self.rows(), 1)
        self.setUp()
        self.send("aborted/", 500, status=201, how="write")
        self.send("aborted/", 409, status=409, how="write")
        self.assertEqual(self.rows(), 1)

    def test_30_receipts_at_once_all_pay(self) -> None:
        headers = [{"Idempotency-Receipt": secrets.token_hex(32)} for _ in range(30)]
        with ThreadPoolExecutor(30) as pool:
            list(pool.map(lambda header: self.send("", 201, header), headers))
        self.assertEqual(self.rows(), 30)

    def test_30_attempts_at_once_pay_once(self) -> None:
        waiting = f"SELECT {SESSIONS} AND wait_event_type = 'Lock'"
        self.app.during_call[self.ref] = lambda: eventually(lambda: self.app.sql(waiting).rowcount)
        with ThreadPoolExecutor(30) as pool:
            bodies = set(pool.map(lambda _: self.send("charge/", 201).body, range(30)))
        self.assertEqual((len(bodies), self.rows(), len(self.app.keys[self.ref])), (1, 1, 1))

    def test_later_work_that_fails_does_not_lose_the_response(self) -> None:
        self.app.during_call[self.ref] = lambda: 500
        self.send("later/", 201, status=201)
        eventually(lambda: "the provider responded with 500" in self.app.log())
        self.assertEqual(self.rows(), 1)

    def test_requests_without_a_receipt_run_as_usual(self) -> None:
        for path, status in [("", 201), ("", 201), ("decline/", 503), ("charge/", 500)]:
            reply = self.app.post(path, {"ref": self.ref, "status": status}, {})
            self.assertEqual((reply.status, reply.headers["Idempotency-Receipt"]), (status, None))
        # stable_id() has raised before the charge.
        self.assertEqual((self.rows(), self.app.keys[self.ref]), (4, []))

    def test_a_malformed_receipt_runs_nothing(self) -> None:
        for receipt in ("", "abc", "G" * 64):
            reply = self.app.post("", {"ref": self.ref}, {"Idempotency-Receipt": receipt})
            self.assertEqual((reply.status, self.rows()), (500, 0))

    def test_a_stream_and_its_cookies_are_stored(self) -> None:
        first, second = self.send("stream/", 200), self.send("stream/", 200)
        self.assertEqual((second.body, self.rows()), (first.body, 2))
        self.assertEqual(second.headers.get_all("Set-Cookie"), first.headers.get_all("Set-Cookie"))

    def test_a_handler_can_read_through_other_connections(self) -> None:
        self.send("replica/", 201)
        self.assertEqual(self.rows(), 1)

    def test_an_unprotected_write_fails_even_if_the_handler_catches_the_error(self) -> None:
        for how, message in self.escapes.items():
            with self.subTest(how):
                self.setUp()
                self.send("escape/", 500, how=how)
                self.assertEqual(self.rows(), 0)
                self.assertRegex(self.app.log(), f"ReceiptError: .*{message}")

    def test_a_handler_can_change_its_search_path(self) -> None:
        self.app.sql("CREATE SCHEMA tenant CREATE VIEW payments AS TABLE public.payments")
        self.addCleanup(self.app.sql, "DROP SCHEMA tenant CASCADE")
        for _ in range(2):
            self.send("escape/", 201, how="SET LOCAL search_path = tenant")
        self.assertEqual(self.rows(), 2)

    def test_nothing_runs_without_the_unique_index(self) -> None:
        self.app.sql("DROP INDEX receipts_receipt_key")
        self.addCleanup(self.app.sql, (EXAMPLES / "guards.sql").read_text())
        self.send("charge/", 500)
        self.assertEqual((self.rows(), self.app.keys[self.ref]), (0, []))
        self.assertIn("run receipts.sql and guards.sql", self.app.log())

    def test_nothing_runs_with_a_shop_s_own_table(self) -> None:
        self.app.sql("CREATE SCHEMA away; ALTER TABLE receipts SET SCHEMA away")
        self.addCleanup(self.app.sql, "ALTER TABLE away.receipts SET SCHEMA public")
        self.app.sql(SHOP_TABLE)
        self.addCleanup(self.app.sql, "DROP TABLE receipts")
        self.send("charge/", 500)
        self.assertEqual(self.app.keys[self.ref], [])
        self.assertEqual(self.app.sql(SHOP_ROWS).fetchall(), [("R-1", 1)])
        self.assertIn('"receipts" is not a table of oncegate receipts', self.app.log())

    def test_a_guarded_table_accepts_only_writes_with_a_receipt(self) -> None:
        self.app.sql(
            "CREATE TRIGGER g BEFORE INSERT ON payments EXECUTE FUNCTION receipt_required()"
        )
        self.addCleanup(self.app.sql, "DROP TRIGGER g ON payments")
        self.send("", 201)
        self.assertEqual((self.app.post("", {"ref": self.ref}, {}).status, self.rows()), (500, 1))

    def test_a_row_of_an_example_is_replayed(self) -> None:
        self.app.sql(
            "INSERT INTO receipts VALUES ('alice', %s, now(), 200, %s, 'paid')",
            [self.receipt, '[["content-length", 4], ["set-cookie", ["a=1", "b=2"]]]'],
        )
        reply = self.send("", 200)
        self.assertEqual((reply.body, self.rows()), (b"paid", 0))
        self.assertEqual(reply.headers.get_all("Set-Cookie"), ["a=1", "b=2"])


class Sessions(Defaults):
    escapes = Defaults.escapes | {"overlap": "another session has uncommitted writes"}

    def test_parallel_transactions_commit_and_roll_back_independently(self) -> None:
        self.send("parallel/", 503, status=503)
        self.send("parallel/", 201)
        self.assertEqual(self.rows(), 5)


class Options(Case):
    mode = "options"

    def test_the_table_can_have_another_name_and_schema(self) -> None:
        first, second = self.send("", 201), self.send("", 201)
        self.assertEqual((second.body, self.rows()), (first.body, 1))
        stored = self.app.sql(f"SELECT FROM {OTHER_TABLE} WHERE receipt = %s", [self.receipt])
        self.assertEqual(stored.rowcount, 1)
        self.assertEqual(self.app.sql(SHOP_ROWS).fetchall(), [("R-1", 1)])

    def test_rollback_4xx_keeps_only_the_response(self) -> None:
        self.send("later/", 402, status=402)
        self.send("later/", 402, status=201)
        self.assertEqual((self.rows(), self.app.keys[self.ref]), (0, []))

    def test_another_caller_neither_pays_nor_reads_the_response(self) -> None:
        self.send("", 201, {"Account": "alice"})
        self.send("", 500, {"Account": "bob"})
        self.send("", 500)
        self.send("", 201, {"Account": "alice"})
        self.assertEqual(self.rows(), 1)

    def test_a_named_caller_gets_a_response_that_was_stored_without_one(self) -> None:
        self.send("", 201)
        self.send("", 201, {"Account": "alice"})
        self.assertEqual(self.rows(), 1)


class DjangoWsgi(Defaults, unittest.TestCase):
    stack = ("app_django", "wsgi")
    escapes = Defaults.escapes | {"thread": "outside the receipt's transaction"}

    def test_a_duplicate_does_not_wait_forever(self) -> None:
        with self.app.database.transaction(force_rollback=True):
            self.app.sql("INSERT INTO receipts VALUES ('', %s)", [self.receipt])
            self.send("", 500)
        self.assert_a_retry_pays_once()


class DjangoAsgi(Defaults, unittest.TestCase):
    stack = ("app_django", "asgi")


class DjangoOptions(Options, unittest.TestCase):
    stack = ("app_django", "wsgi")


class SyncPsycopg2(Sessions, unittest.TestCase):
    stack = ("app_sync", "psycopg2")

    def test_a_rollback_does_not_undo_another_request_s_success(self) -> None:
        statuses = []

        def pay_and_fail() -> int:
            statuses.append(self.app.post("global/", {"ref": self.ref}, {}).status)
            return 500

        self.app.during_call[self.ref] = pay_and_fail
        self.send("global/", 500)
        self.assertEqual((statuses, self.rows()), ([500], 0))

    def test_a_sync_write_on_the_event_loop_is_refused(self) -> None:
        self.send("blocking/", 500)
        self.assertIn("blocks the event loop", self.app.log())
        self.assertEqual(self.app.post("blocking/", {"ref": self.ref}, {}).status, 201)
        self.assertEqual(self.rows(), 1)

    def test_the_event_loop_does_not_wait_forever_for_a_receipt_s_lock(self) -> None:
        def block() -> None:
            self.app.post("blocking/", {"ref": self.ref}, {})

        self.app.post("", {"ref": self.ref}, {})
        self.app.during_call[self.ref] = block
        self.send("locked/", 201)
        self.assertEqual(self.rows(), 2)
        self.assertIn("so it waits at most 5 seconds for a lock; write `def`", self.app.log())


class SyncPsycopgOptions(Options, unittest.TestCase):
    stack = ("app_sync", "psycopg")


class Asyncpg(Sessions, unittest.TestCase):
    stack = ("app_async", "asyncpg")

    def test_a_task_that_is_still_writing_does_not_fail_the_payment(self) -> None:
        self.send("detached/", 201)
        self.assertEqual(self.rows(), 2)

    def test_a_row_lock_keeps_a_parallel_session_from_refunding_twice(self) -> None:
        self.send("refund/", 201)
        self.assertEqual(self.rows(), 2)


class AsyncPsycopgOptions(Options, unittest.TestCase):
    stack = ("app_async", "psycopg")

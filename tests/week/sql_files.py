"""Tests the SQL files in examples/receipts. The oracle is a dump of the whole database."""

import re
import secrets
import subprocess
import time
import unittest
from pathlib import Path

import psycopg
from database import CLEAN_UP, GUARDS, OLD_FILES, TABLE, Database
from processes import ROOT

INSTALL = [TABLE, GUARDS]
STOP = "--set=ON_ERROR_STOP=1"
SHOP = """CREATE TABLE receipts (id serial, receipt text UNIQUE, status integer, created timestamptz);
    INSERT INTO receipts (receipt, created) VALUES ('1', '2020-01-01')"""
FUNCTION = "CREATE FUNCTION %s() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'"
DRILL = "0" * 32 + "1" * 32


class SqlFiles(unittest.TestCase):
    def setUp(self) -> None:
        self.database = Database(f"sql_{secrets.token_hex(4)}", files=[])

    def psql(self, files: list[Path], *flags: str, table: str = "") -> tuple[int, str]:
        command = ["psql", "-X", self.database.url, *flags]
        if table:
            command += ["-c", f"SET oncegate.receipts_table = '{table}'"]
        command += [f"--file={file}" for file in files]
        result = subprocess.run(command, capture_output=True, text=True)
        return result.returncode, result.stderr

    def install(self, table: str = "") -> None:
        code, errors = self.psql(INSTALL, STOP, table=table)
        self.assertEqual(code, 0, errors)

    def dump(self, *flags: str) -> str:
        text = subprocess.check_output(["pg_dump", self.database.url, *flags], text=True)
        # These lines have a random key.
        return re.sub(r"(?m)^\\(un)?restrict .*", "", text)

    def store(self, table: str, receipt: str, age: str = "0") -> None:
        row = f"'shop', '{receipt}', now() - interval '{age}', 201, '[]', ''"
        self.database.query(f"INSERT INTO {table} VALUES ({row})")

    def assert_guarded(self, table: str) -> None:
        with self.assertRaisesRegex(psycopg.Error, "on purpose"):
            self.store(table, DRILL)
        self.store(table, DRILL)
        with self.assertRaisesRegex(psycopg.Error, "duplicate key"):
            self.database.query(f"INSERT INTO {table} VALUES ('other', '{DRILL}')")
        with self.assertRaisesRegex(psycopg.Error, "commits by itself"):
            self.database.query(f"INSERT INTO {table} VALUES ('shop', repeat('a', 64))")

    def test_no_tool_changes_a_table_of_the_shop(self) -> None:
        self.database.query(SHOP)
        before = self.dump()
        for file in TABLE, GUARDS, CLEAN_UP:
            for flags in [], ["--set=ON_ERROR_ROLLBACK=on", "--single-transaction"]:
                self.assertIn("not a table of oncegate", self.psql([file], *flags)[1])
            self.assertEqual(self.psql([file], STOP)[0], 3)
            with self.assertRaisesRegex(psycopg.Error, "not a table of oncegate"):
                self.database.query(file.read_text())
        self.assertEqual(self.dump(), before)

    def test_the_guards_replace_nothing_of_the_shop(self) -> None:
        trigger = "CREATE TRIGGER opened AFTER INSERT ON receipts EXECUTE FUNCTION log()"
        for own in [
            "CREATE SEQUENCE receipt_drill",
            "CREATE TABLE receipt_drill (last_value bigint)",
            *(FUNCTION % f"receipt_{name}" for name in ["drill", "is_whole", "opened"]),
            f"{FUNCTION % 'log'}; {trigger}",
        ]:
            self.database.query("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
            self.database.query(TABLE.read_text() + own)
            before = self.dump()
            self.assertIn("is not a guard of receipts", self.psql([GUARDS])[1])
            self.assertEqual(self.dump(), before)

    def test_names_that_the_shop_uses_are_left_to_it(self) -> None:
        self.database.query(f"{SHOP}; ALTER TABLE receipts RENAME TO till")
        self.database.query(FUNCTION % "receipt_required")
        self.assertIn("is your own function", self.psql(INSTALL)[1])
        self.assertNotIn("outside the transaction", self.dump())
        self.assert_guarded("receipts")

    def test_tables_with_other_names_work_side_by_side(self) -> None:
        self.database.query(f'{SHOP}; CREATE SCHEMA "Billing"')
        before = self.dump("--table=public.receipts")
        for table in ["receipt", "second", '"Billing".receipts', '"Billing"."It is"']:
            self.install(table)
            self.assert_guarded(table)
            self.store(table, "b" * 64, "10 days")
            self.assertEqual(self.psql([CLEAN_UP], STOP, table=table), (0, ""))
            self.assertEqual(self.database.query(f"SELECT receipt FROM {table}"), [(DRILL,)])
        self.assertEqual(self.dump("--table=public.receipts"), before)

    def test_an_upgrade_keeps_all_rows_and_adds_the_hold(self) -> None:
        self.assertEqual(self.psql(OLD_FILES, STOP), (0, ""))
        self.store("receipts", "b" * 64, "1 year")
        self.install()
        upgraded = self.dump()
        self.install()
        self.assertEqual(self.dump(), upgraded)
        self.assertIn("b" * 64, upgraded)
        self.assert_guarded("receipts")
        started = time.monotonic()
        self.store("receipts", "0" * 32 + "f" * 14 + "01" + "c" * 16)
        self.assertGreaterEqual(time.monotonic() - started, 1)

    def test_a_renamed_table_gets_its_own_guards(self) -> None:
        self.assertEqual(self.psql(OLD_FILES, STOP), (0, ""))
        self.database.query("ALTER TABLE receipts RENAME TO renamed")
        self.install("renamed")
        self.database.query("DROP FUNCTION receipt_drill, receipt_is_whole, receipt_opened")
        self.assert_guarded("renamed")

    def test_the_files_have_nothing_that_a_driver_takes_for_a_parameter(self) -> None:
        for file in (ROOT / "examples/receipts").glob("*.sql"):
            self.assertNotRegex(file.read_text(), r"[%?]|(?<![:\w]):\w|\$\{")

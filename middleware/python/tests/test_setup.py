"""Tests what happens before the first request: the install command, the options, the libraries."""

import os
import re
import secrets
import subprocess
import unittest
from unittest import mock

import psycopg
import sqlalchemy
from django.conf import settings
from django.db.backends.base.base import BaseDatabaseWrapper
from django.test import override_settings
from harness import HERE, POSTGRES, SHOP_ROWS, SHOP_TABLE
from oncegate_receipts import ReceiptError, asgi, django

ROOT = HERE.parents[2]
ENGINE = sqlalchemy.create_engine("postgresql+psycopg://")

settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql"}})


class Readmes(unittest.TestCase):
    def test_the_install_command_fails_for_a_shop_s_own_table_and_takes_another_name(self) -> None:
        for package in ("python", "node"):
            text = (ROOT / "middleware" / package / "README.md").read_text()
            text = text.replace("path/to/oncegate/", "").replace("\\\n", "")
            usual, renamed = re.findall(r"^psql .*", text, re.MULTILINE)
            name = f"shop_{secrets.token_hex(4)}"
            with psycopg.connect(POSTGRES, autocommit=True) as admin:
                admin.execute(f"CREATE DATABASE {name}")
            url = f"{POSTGRES}/{name}"
            with self.subTest(package), psycopg.connect(url, autocommit=True) as database:
                database.execute(SHOP_TABLE)
                refused = shell(usual, url)
                self.assertNotEqual(refused.returncode, 0)
                self.assertIn("is not a table of oncegate receipts", refused.stderr)
                self.assertEqual(shell(renamed, url).returncode, 0)
                self.assertEqual(database.execute("TABLE oncegate_receipts").rowcount, 0)
                self.assertEqual(database.execute(SHOP_ROWS).fetchall(), [("R-1", 1)])


def shell(command: str, url: str) -> subprocess.CompletedProcess[str]:
    environment = os.environ | {"DATABASE_URL": url}
    return subprocess.run(
        command, shell=True, cwd=ROOT, env=environment, capture_output=True, text=True
    )


class Start(unittest.TestCase):
    def test_a_table_s_name_can_t_contain_sql(self) -> None:
        for name in ("", "a.b.c", "a.", "a; DROP TABLE b", 'a"b', '"%s"', "a\n", "a" * 64):
            with self.subTest(name):
                with self.assertRaisesRegex(ReceiptError, "table must be a name"):
                    asgi.Receipts(mock.Mock(), ENGINE, table=name)
                with override_settings(ONCEGATE_RECEIPTS={"table": name}):
                    self.assertRaisesRegex(ReceiptError, "table must", django.Receipts, mock.Mock())

    def remove(self, owner: object, name: str) -> None:
        self.addCleanup(setattr, owner, name, getattr(owner, name))
        delattr(owner, name)

    def test_a_django_that_commits_in_another_way_is_refused(self) -> None:
        self.remove(BaseDatabaseWrapper, "_commit")
        self.assertRaisesRegex(ReceiptError, "_commit; use Django", django.Receipts, mock.Mock())

    def test_an_sqlalchemy_that_closes_in_another_way_is_refused(self) -> None:
        self.remove(sqlalchemy.pool._ConnectionFairy, "_close_special")
        self.assertRaisesRegex(ReceiptError, "use SQLAlchemy", asgi.Receipts, mock.Mock(), ENGINE)

"""The application's database: the oracle, and the place where tests stop payments."""

import os
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, Literal

import psycopg
from processes import ROOT

# A payment that stops at `written` is lost if its server dies. One at `committing` is not.
Stage = Literal["written", "committing"]

PORT = int(os.environ["ONCEGATE_PG_PORT"]) + 1
TABLE = ROOT / "examples/receipts/receipts.sql"
GUARDS = ROOT / "examples/receipts/guards.sql"
CLEAN_UP = ROOT / "examples/receipts/clean-up.sql"
OLD_FILES = [ROOT / f"tests/week/apps/{name}-0.3.0.sql" for name in ["receipts", "guards"]]
SCHEMA = [TABLE, ROOT / "tests/week/apps/payments.sql"]
BLOCKED = "SELECT count(*) FROM pg_locks WHERE NOT granted AND %s = ANY(pg_blocking_pids(pid))"


def connect(name: str) -> psycopg.Connection[Any]:
    return psycopg.connect(f"postgres://postgres@127.0.0.1:{PORT}/{name}", autocommit=True)


def control(command: Literal["stop", "restart"]) -> None:
    subprocess.run([ROOT / "tests/servers/postgres.sh", command, "1"], check=True)


class Database:
    """A new database with the tables of the application."""

    def __init__(self, name: str, files: Sequence[Path] = SCHEMA) -> None:
        self.name = name
        self.url = f"postgres://postgres@127.0.0.1:{PORT}/{name}"
        self.env = {
            "PGHOST": "127.0.0.1",
            "PGPORT": str(PORT),
            "PGUSER": "postgres",
            "PGDATABASE": name,
        }
        with connect("postgres") as db:
            db.execute(f'CREATE DATABASE "{name}"')
        for file in files:
            self.query(file.read_text())

    def query(self, statement: str, *values: object) -> list[Any]:
        with connect(self.name) as db:
            cursor = db.execute(statement, values or None)
            return cursor.fetchall() if cursor.description else []

    @contextmanager
    def hold(self, stage: Stage, name: str) -> Iterator[Callable[[], int]]:
        """Stops the payments of a server or a reference. Yields a function that counts them."""
        with closing(connect(self.name)) as db:
            db.execute("SELECT pg_advisory_lock(hashtextextended(%s, 0))", [stage + name])
            yield lambda: db.execute(BLOCKED, [db.info.backend_pid]).fetchall()[0][0]

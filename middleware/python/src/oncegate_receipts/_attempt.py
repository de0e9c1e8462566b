"""Runs the receipt protocol on one DB-API connection, for all frameworks."""

import json
import logging
import re
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, NoReturn

from ._statements import Kind, classify

LOG = logging.getLogger("oncegate_receipts")
RECEIPT = re.compile(r"[0-9a-f]{64}")
RELEASED = {401, 403, 407, 421, 425, 429}
MAX_BODY_BYTES = 16 * 1024 * 1024
# Each open savepoint with writes holds a lock. Releasing them in batches saves round trips.
MAX_SAVEPOINTS = 16

# The name of a table or a schema. PostgreSQL would cut off a longer one.
NAME = re.compile(r'([A-Za-z_]\w{0,62})|"([\w -]{1,63})"', re.ASCII)

# `needs_table` inserts nothing. It makes PostgreSQL refuse the whole statement if the table lacks
# our columns or the unique index. The real insert names no index, because a duplicate can hit the
# primary key first. It waits up to 5 seconds for another attempt, and then restores the
# application's lock timeout. It returns the table's full name, because the handler can change
# `search_path`.
CLAIM = """
WITH needs_table AS (
    INSERT INTO {table} (caller, receipt) SELECT '', '' WHERE false
    ON CONFLICT (receipt) DO NOTHING RETURNING status, headers, encode(body, 'hex')
), usual AS MATERIALIZED (SELECT current_setting('lock_timeout') AS timeout)
INSERT INTO {table} (caller, receipt)
SELECT $1::text, $2::text FROM usual WHERE timeout || set_config('lock_timeout', '5s', true) <> ''
ON CONFLICT DO NOTHING
RETURNING (pg_identify_object('pg_class'::regclass, tableoid, 0)).identity,
    set_config('lock_timeout', (SELECT timeout FROM usual), true)
"""
LOAD = "SELECT caller, status, headers, body FROM {table} WHERE receipt = $1"
STORE = """
UPDATE {table} SET status = $1, headers = $2, body = $3
WHERE receipt = $4 AND status IS NULL RETURNING true
"""
NO_TABLE_OR_INDEX = {"3F000", "42P01", "42P10"}
# A column is missing or has another type, or the relation is no table.
ANOTHER_TABLE = {"22007", "22P02", "42703", "42804", "42809", "42883"}


class ReceiptError(RuntimeError):
    """The request can't be protected by a receipt."""


@dataclass
class Response:
    status: int
    headers: list[tuple[str, str]]
    body: bytes


def failure() -> Response:
    """Logs the current exception. Only a 500 leaves open whether another attempt succeeded."""
    LOG.exception("the request with a receipt failed")
    body = b"Internal Server Error"
    return Response(500, [("content-type", "text/plain"), ("content-length", str(len(body)))], body)


def collect(body: bytearray, chunk: bytes, max_bytes: int) -> None:
    if len(body) + len(chunk) > max_bytes:
        raise ReceiptError(f"a body has more than {max_bytes} bytes; raise max_body_bytes")
    body += chunk


def quote_table(name: object) -> str:
    """Reads the name of a table as PostgreSQL does, and returns a form that is safe in SQL."""
    parts = [NAME.fullmatch(part) for part in name.split(".")] if isinstance(name, str) else [None]
    if len(parts) > 2 or not all(parts):
        raise ReceiptError("table must be a name like oncegate_receipts or billing.receipts")
    return ".".join(f'"{part[2] or part[1].lower()}"' for part in parts if part)


def demand(library: str, owner: object, *names: str) -> None:
    """Refuses a library at the start if it lacks something that the package calls or replaces."""
    for name in names:
        if not hasattr(owner, name):
            raise ReceiptError(f"a library lacks the attribute {name}; use {library}")


class Attempt:
    """The transaction of one request. `caller` is None if the application names no callers."""

    def __init__(self, receipt: str, caller: str | None, rollback_4xx: bool, table: str) -> None:
        if not RECEIPT.fullmatch(receipt):
            raise ReceiptError("Idempotency-Receipt must appear once, with 64 hex digits")
        self.receipt, self.caller, self.rollback_4xx = receipt, caller, rollback_4xx
        self.table = table
        self.connection: Any = None
        self.numbered_parameters = False
        self.savepoints = 0
        self.refusal: ReceiptError | None = None
        self.writes_committed = False
        self.savepoint_has_writes = self.statement_failed = self.writes_lost = False

    def sql(self, statement: str, *values: object) -> Any:
        """Runs a statement of the protocol. Returns the first row of one that has parameters."""
        cursor = self.connection.cursor()
        try:
            if not values:
                cursor.execute(statement)
                return None
            if not self.numbered_parameters:
                statement = re.sub(r"\$\d", "%s", statement)
            cursor.execute(statement, values)
            return cursor.fetchone()
        finally:
            cursor.close()

    def claim(self) -> Response | None:
        """Inserts the receipt, or returns its stored response."""
        try:
            inserted = self.sql(CLAIM.format(table=self.table), self.caller or "", self.receipt)
        except Exception as error:
            code = getattr(error, "sqlstate", getattr(error, "pgcode", None))
            if code in ANOTHER_TABLE:
                self.refuse(
                    f"{self.table} is not a table of oncegate receipts; "
                    "create one with another name, and set the option table"
                )
            if code in NO_TABLE_OR_INDEX:
                self.refuse(
                    f"the table {self.table} or its unique index on receipt is missing; "
                    "run receipts.sql and guards.sql"
                )
            raise
        if not inserted:
            return self.replay()
        self.table = inserted[0]
        if self.rollback_4xx:
            self.sql("SAVEPOINT oncegate_handler")
        return None

    def replay(self) -> Response:
        row = self.sql(LOAD.format(table=self.table), self.receipt)
        if row is None or row[1] is None:
            self.refuse("the receipt has no response; check whether its request has paid")
        caller, status, stored, body = row
        if self.caller is not None and caller not in ("", self.caller):
            self.refuse("the receipt belongs to another caller; use the caller of the scope")
        # Express stores numbers and lists, too.
        headers = [
            (name, str(value))
            for name, values in json.loads(stored)
            for value in (values if isinstance(values, list) else [values])
        ]
        return Response(status, [*headers, ("Idempotent-Replayed", "true")], bytes(body))

    def begin_savepoint(self) -> None:
        """Starts what the handler sees as a transaction."""
        if self.savepoints == MAX_SAVEPOINTS:
            self.sql("RELEASE oncegate_1")
            self.savepoints = 0
        self.sql(f"SAVEPOINT oncegate_{self.savepoints + 1}")
        self.savepoints += 1
        self.savepoint_has_writes = self.statement_failed = False

    def run_in_savepoint(self, kind: Kind, statement: Callable[[], object]) -> object:
        self.statement_failed = True
        result = statement()
        self.statement_failed = False
        self.savepoint_has_writes |= kind is Kind.WRITE
        return result

    def commit_savepoint(self) -> None:
        """Keeps the savepoint's writes. Like COMMIT, it undoes them if an error has aborted it."""
        if not self.statement_failed:
            return
        try:
            self.sql("SELECT 1")  # An error within the driver aborts nothing.
        except Exception:
            self.writes_lost |= self.savepoint_has_writes
            self.undo_savepoint()

    def undo_savepoint(self) -> None:
        self.sql(f"ROLLBACK TO oncegate_{self.savepoints}")

    def store(self, response: Response) -> None:
        """Commits if the response is one to keep. Otherwise the transaction stays open."""
        if self.refusal:
            raise self.refusal
        if response.status >= 500 or response.status in RELEASED:
            return
        if self.writes_lost and response.status < 400:
            self.refuse(
                "the handler reports success, but a database error has undone its writes; "
                "put the statement that can fail into a nested transaction"
            )
        undo = self.rollback_4xx and response.status >= 400
        if undo:
            self.sql("ROLLBACK TO oncegate_handler")
        statement, headers = STORE.format(table=self.table), json.dumps(response.headers)
        if not self.sql(statement, response.status, headers, response.body, self.receipt):
            self.refuse("the handler ended the receipt's transaction; use the ORM's transactions")
        self.connection.commit()
        self.writes_committed = not undo

    def refuse(self, reason: str) -> NoReturn:
        """Fails the attempt, even if the handler catches the exception."""
        error = ReceiptError(reason)
        self.refusal = self.refusal or error
        raise error

    def check_inside(self, statement: object) -> Kind:
        """Checks a statement for the receipt's connection."""
        kind = classify(statement)
        if kind is Kind.CONTROL:
            self.refuse("SQL must not control a receipt's transaction; use the ORM's transactions")
        if kind is Kind.SESSION_LOCK:
            self.refuse("this lock would be released before the commit; use pg_advisory_xact_lock")
        return kind

    def check_outside(self, statement: object) -> None:
        """Checks a statement for any other connection."""
        if not self.writes_committed and classify(statement) >= Kind.WRITE:
            self.refuse(
                "a retry would repeat this write outside the receipt's transaction; "
                "use the receipt's database, or write after the commit"
            )


CURRENT: ContextVar[Attempt | None] = ContextVar("oncegate_receipt", default=None)

"""Lends the receipt's connection through SQLAlchemy's pool.

All of this is synchronous. For an async engine it runs in a greenlet, as SQLAlchemy itself does.
"""

import asyncio
import functools
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from sqlalchemy import Connection, Engine, event
from sqlalchemy.orm import Session
from sqlalchemy.util import await_only

from ._attempt import CURRENT, LOG, Attempt, Response
from ._statements import Kind, classify

POLL_SECONDS = 0.002
MAX_WRITER_WAIT_SECONDS = 5
MAX_STATEMENT_WAIT_SECONDS = 60
# These would reach the database without a savepoint.
DRIVER_ONLY = {"dbapi_connection", "driver_connection", "detach", "execute", "run_async"}
CURSOR_WRITES = {"callproc", "copy", "copy_expert", "copy_from"}
LIMIT_LOCK_WAIT = (
    "SELECT set_config('lock_timeout', '5s', true) WHERE current_setting('lock_timeout') = '0'"
)
OPEN: set["Lender"] = set()


class Lender(Attempt):
    """Shares one connection among a request's sessions. Only one has uncommitted writes."""

    def __init__(
        self, engine: Engine, receipt: str, caller: str | None, rollback_4xx: bool, table: str
    ) -> None:
        super().__init__(receipt, caller, rollback_4xx, table)
        self.pool: Any = engine.pool
        self.is_async = engine.dialect.is_async
        self.numbered_parameters = engine.dialect.paramstyle == "numeric_dollar"
        self.lock = threading.Lock()
        self.ended = False
        self.owner: Loan | None = None  # The latest savepoint is its transaction.
        self.writer: object = None  # The task or thread in which the owner has written.
        self.lockers: dict[Loan, object] = {}  # The task or thread in which each has locked rows.
        self.sessions: dict[Session, object] = {}  # The task in which each has begun.
        self.tasks: list[Callable[[], Any]] = []
        lend_through(self.pool)

    def open(self) -> Response | None:
        with self.turn():
            if self.ended:  # The request was cancelled before this thread began.
                return None
            OPEN.add(self)
            self.connection = self.pool.oncegate_connect()
            if self.connection.dbapi_connection.autocommit:
                self.refuse("receipts need transactions; remove AUTOCOMMIT from the engine")
            stored = self.claim()
            if stored:
                self.release()
            return stored

    def finish(self, response: Response) -> None:
        with self.last_turn():
            if self.unfinished() and response.status < 400:
                self.refuse(
                    "the handler reports success, but has not committed its writes; "
                    "add Receipts after any middleware that commits"
                )
            if self.owner:
                self.undo_savepoint()
            self.store(response)
            self.release()

    def unfinished(self) -> list[object]:
        """Returns the tasks or threads that have uncommitted writes."""
        workers = [task for session, task in self.sessions.copy().items() if has_changes(session)]
        return [*workers, self.writer] if self.writer else workers

    @contextmanager
    def last_turn(self) -> Iterator[None]:
        """Takes the connection once the tasks that outlive the handler have committed."""
        deadline = time.monotonic() + MAX_WRITER_WAIT_SECONDS
        while True:
            with self.turn():
                busy = self.is_async and any(map(is_other_task, self.unfinished()))
                if not busy or time.monotonic() > deadline:
                    yield
                    return
            self.pause()

    def release(self) -> None:
        self.connection.rollback()  # A pool can be configured not to.
        self.ended = True
        OPEN.discard(self)
        self.connection.close()

    def abort(self) -> None:
        """Discards the connection, whose state is unknown after an exception."""
        try:
            with self.turn():
                self.discard()
        finally:
            self.discard()

    def discard(self) -> None:
        ended, self.ended = self.ended, True
        OPEN.discard(self)
        if not ended and self.connection is not None and self.connection.is_valid:
            self.connection.invalidate()

    def worker(self) -> object:
        return asyncio.current_task() if self.is_async else threading.current_thread()

    def pause(self) -> None:
        if self.is_async:
            await_only(asyncio.sleep(POLL_SECONDS))
        else:
            time.sleep(POLL_SECONDS)

    @contextmanager
    def turn(self) -> Iterator[None]:
        """Takes the connection. Polling suits both threads and tasks, and is rarely needed."""
        deadline = time.monotonic() + MAX_STATEMENT_WAIT_SECONDS
        while not self.lock.acquire(blocking=False):
            if time.monotonic() > deadline:
                self.refuse("a parallel statement keeps the receipt's connection busy")
            self.pause()
        try:
            yield
        finally:
            self.lock.release()

    def execute(self, loan: "Loan", statement: object, run: Callable[[], object]) -> bool:
        """Runs a statement in the loan's savepoint. Returns False if the receipt has ended."""
        kind = self.check_inside(statement)
        if kind is Kind.WRITE and CURRENT.get() is not self:
            self.refuse(
                "another request or thread writes through this request's session; "
                "open and close a session for each request"
            )
        if kind is not Kind.READ and not self.is_async and running_task():
            self.refuse(
                "a sync session blocks the event loop, so two requests for one row would hang; "
                "write `def` instead of `async def`, or use an async engine"
            )
        deadline = time.monotonic() + MAX_WRITER_WAIT_SECONDS
        while True:
            with self.turn():
                if self.ended:
                    return False
                if self.owner is not loan and not self.writer:
                    self.begin_savepoint()
                    self.owner = loan
                if self.owner is loan and (kind is not Kind.LOCK or self.take_row_locks(loan)):
                    if kind >= Kind.SAVEPOINT:
                        self.writer = self.worker()
                    self.run_in_savepoint(kind, run)
                    return True
                if kind is Kind.READ:
                    run()
                    return True
                # One session's rollback would undo the other's writes and locks.
                if self.writer is self.worker() or time.monotonic() > deadline:
                    self.refuse("another session has uncommitted writes or locks; commit it first")
            self.pause()

    def take_row_locks(self, loan: "Loan") -> bool:
        """Lets parallel sessions lock in turn. PostgreSQL can't, because they share its locks."""
        if loan not in self.lockers and set(self.lockers.copy().values()) - {self.worker()}:
            return False
        self.lockers[loan] = self.worker()
        return True

    def end_savepoint(self, loan: "Loan", commit: bool) -> None:
        self.lockers.pop(loan, None)
        if self.owner is not loan:
            return
        with self.turn():
            if self.owner is not loan:
                return
            if self.ended and commit and self.writer:
                self.refuse("these writes were undone when the request ended; commit earlier")
            if not self.ended and commit:
                self.commit_savepoint()
            elif not self.ended:
                self.undo_savepoint()
            self.owner = self.writer = None


class Loan:
    """Stands in for a pooled connection. If it outlives the receipt, it takes a real one."""

    def __init__(self, lender: Lender) -> None:
        self.lender = lender
        self.own: Any = None

    def target(self) -> Any:
        if not self.lender.ended:
            return self.lender.connection
        if self.own is None:
            self.own = self.lender.pool.oncegate_connect()
        return self.own

    def __getattr__(self, name: str) -> Any:
        if name in DRIVER_ONLY and not self.lender.ended:
            self.lender.refuse(
                "a handler with a receipt can't use the driver's connection or change the "
                "isolation level; set isolation_level in create_engine()"
            )
        return getattr(self.target(), name)

    @property
    def is_valid(self) -> bool:
        return (self.lender.ended and self.own is None) or bool(self.target().is_valid)

    def cursor(self, *args: Any, **options: Any) -> Any:
        def create() -> Any:
            return self.target().cursor(*args, **options)

        return Cursor(self, create)

    def commit(self) -> None:
        self.lender.end_savepoint(self, commit=True)
        if self.own is not None:
            self.own.commit()

    def rollback(self) -> None:
        self.lender.end_savepoint(self, commit=False)
        if self.own is not None:
            self.own.rollback()

    def close(self, transaction_reset: bool = False) -> None:
        self.lender.end_savepoint(self, commit=False)
        own, self.own = self.own, None
        if own is not None:
            own.close()

    _close_special = close


class Cursor:
    """Passes each statement of a loan to the lender."""

    def __init__(self, loan: Loan, create: Callable[[], Any]) -> None:
        self.loan, self.create, self.real = loan, create, create()

    def __getattr__(self, name: str) -> Any:
        if name in CURSOR_WRITES and not self.loan.lender.ended:
            self.loan.lender.refuse(f"a handler with a receipt can't use {name}(); use execute()")
        return getattr(self.real, name)

    def __iter__(self) -> Any:
        return iter(self.real)

    def __enter__(self) -> "Cursor":
        return self

    def __exit__(self, *_: object) -> None:
        self.real.close()

    def execute(self, statement: object, *args: Any, **options: Any) -> "Cursor":
        return self.run(statement, lambda: self.real.execute(statement, *args, **options))

    def executemany(self, statement: object, *args: Any, **options: Any) -> "Cursor":
        return self.run(statement, lambda: self.real.executemany(statement, *args, **options))

    def run(self, statement: object, call: Callable[[], object]) -> "Cursor":
        lender, current = self.loan.lender, CURRENT.get()
        if current and current is not lender:
            current.check_outside(statement)
        if lender.ended or not lender.execute(self.loan, statement, call):
            if current:
                current.check_outside(statement)
            self.real = self.create()
            call()
        return self


def running_task() -> object:
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None


def is_other_task(worker: object) -> bool:
    return isinstance(worker, asyncio.Task) and not worker.done() and worker is not running_task()


def has_changes(session: Session) -> bool:
    return bool(session.new or session.deleted or any(map(session.is_modified, session.dirty)))


def lend_through(pool: Any) -> None:
    """Wraps a pool once. Each request checks this, because `dispose()` replaces the pool."""
    if hasattr(pool, "oncegate_connect"):
        return

    def connect() -> Any:
        lender = CURRENT.get()
        if isinstance(lender, Lender) and lender.pool is pool and not lender.ended:
            return Loan(lender)
        return pool.oncegate_connect()

    pool.oncegate_connect, pool.connect = pool.connect, connect


@event.listens_for(Engine, "before_cursor_execute")
def check_statement(connection: Connection, cursor: object, statement: str, *_: object) -> None:
    if (attempt := CURRENT.get()) and not isinstance(cursor, Cursor):
        attempt.check_outside(statement)
    # A receipt needs the event loop to release its locks, so the loop must not wait for good.
    dialect = connection.dialect
    if OPEN and dialect.name == "postgresql" and not dialect.is_async and running_task():
        if classify(statement) in (Kind.LOCK, Kind.WRITE, Kind.SESSION_LOCK):
            warn_of_limit()
            connection.exec_driver_sql(LIMIT_LOCK_WAIT).close()


@functools.cache
def warn_of_limit() -> None:
    LOG.warning(
        "a sync session writes on the event loop while a receipt is open, so it waits at most "
        "5 seconds for a lock; write `def` instead of `async def`, or use an async engine "
        "(this is logged only once)"
    )


@event.listens_for(Session, "after_transaction_create")
def remember_session(session: Session, _transaction: object) -> None:
    if isinstance(lender := CURRENT.get(), Lender) and not lender.ended:
        lender.sessions[session] = running_task()

"""Django middleware. Add "oncegate_receipts.django.Receipts" to the end of MIDDLEWARE."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from django.conf import settings
from django.core.handlers.wsgi import WSGIRequest
from django.db import connections
from django.db.backends.signals import connection_created
from django.http import HttpRequest, HttpResponse, HttpResponseBase, StreamingHttpResponse

from ._attempt import (
    CURRENT,
    LOG,
    MAX_BODY_BYTES,
    RECEIPT,
    Attempt,
    ReceiptError,
    Response,
    collect,
    demand,
    failure,
    quote_table,
)
from ._statements import Kind
from ._threads import follow_into_executors

__all__ = ["Receipts"]

# If Django renamed a method that `_Attempt` replaces, a view's commit would become a real one.
_REPLACED = ("_set_autocommit", "_commit", "_rollback", "on_commit", "connect", "_close")
_USED = ("close_if_health_check_failed", "execute_wrappers", "wrap_database_errors")


@dataclass(frozen=True)
class _Options:
    caller: Callable[[HttpRequest], object] | None = None
    rollback_4xx: bool = False
    max_body_bytes: int = MAX_BODY_BYTES
    database: str = "default"
    table: str = "receipts"


class Receipts:
    """Runs a request with a receipt in one transaction. Reads the setting ONCEGATE_RECEIPTS."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self._view = get_response
        self._options = _Options(**getattr(settings, "ONCEGATE_RECEIPTS", {}))
        self._table = quote_table(self._options.table)
        database = connections[self._options.database]
        if database.vendor != "postgresql":
            raise ReceiptError("receipts need a PostgreSQL database")
        demand("Django 4.2 or 5", database, *_REPLACED, *_USED)
        connection_created.connect(_watch)
        follow_into_executors()

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        receipt = request.META.get("HTTP_IDEMPOTENCY_RECEIPT")
        if receipt is None:
            return self._view(request)
        try:
            response = self._run_once(request, receipt)
        except Exception:
            response = _to_django(failure())
        if RECEIPT.fullmatch(receipt):
            response["Idempotency-Receipt"] = receipt
        return response

    def _run_once(self, request: HttpRequest, receipt: str) -> HttpResponseBase:
        _read_body(request)
        options, caller = self._options, None
        if options.caller:
            name = options.caller(request)
            caller = "" if name is None else str(name)
        attempt = _Attempt(receipt, caller, options.rollback_4xx, self._table)
        for connection in connections.all():
            _watch(connection)
        token = CURRENT.set(attempt)
        try:
            with attempt.transaction(connections[options.database]):
                if stored := attempt.claim():
                    return _to_django(stored)
                response = self._view(request)
                attempt.finish(_from_django(response, options.max_body_bytes))
            attempt.run_hooks()
            return response
        finally:
            CURRENT.reset(token)


class _Attempt(Attempt):
    """Opens the transaction below Django, which still sees a connection in autocommit mode.

    An outer `atomic()` would change what views do. `durable=True` would fail, and a view that
    catches an IntegrityError would lose its earlier writes.
    """

    database: Any = None
    in_savepoint = False

    @contextmanager
    def transaction(self, database: Any) -> Iterator[None]:
        database.close_if_health_check_failed()
        if not database.get_autocommit():
            self.refuse("a transaction is already open; put Receipts before what opens it")
        self.hooks: list[Callable[[], object]] = []
        on_commit = database.on_commit
        overrides = {
            "_set_autocommit": self.set_autocommit,
            "_commit": self.commit,
            "_rollback": self.rollback,
            "on_commit": lambda func, robust=False: on_commit(lambda: self.hooks.append(func)),
            "connect": lambda: self.refuse("the receipt's connection was closed during the view"),
            "_close": lambda: self.refuse("the view must not close the receipt's connection"),
        }
        self.database, self.connection = database, database.connection
        shadowed = {name: value for name, value in vars(database).items() if name in overrides}
        vars(database).update(overrides)
        try:
            self.connection.autocommit = False
            yield
        finally:
            self.database = None
            for name in overrides:
                delattr(database, name)
            vars(database).update(shadowed)
            self.restore(database)

    def restore(self, database: Any) -> None:
        try:
            self.connection.rollback()
            self.connection.autocommit = True
            if database.autocommit and database.connection is self.connection:
                return
        except Exception:
            LOG.warning("closing the receipt's connection, because its rollback failed")
        database.connection, database.in_atomic_block = self.connection, False
        database.closed_in_transaction = False
        database.close()

    def set_autocommit(self, autocommit: bool) -> None:
        if not autocommit:
            self.begin()

    def begin(self) -> None:
        if not self.in_savepoint:
            with self.database.wrap_database_errors:
                self.begin_savepoint()
            self.in_savepoint = True

    def commit(self) -> None:
        if self.in_savepoint:
            with self.database.wrap_database_errors:
                self.commit_savepoint()
        self.in_savepoint = False

    def rollback(self) -> None:
        if self.in_savepoint:
            self.in_savepoint = False
            with self.database.wrap_database_errors:
                self.undo_savepoint()

    def execute(self, kind: Kind, statement: Callable[[], object]) -> object:
        """Runs a statement of the view. In autocommit mode, a failure undoes only itself."""
        if not self.database.autocommit:
            self.begin()
            return self.run_in_savepoint(kind, statement)
        self.commit()
        self.begin()
        try:
            result = statement()
            self.commit()
            return result
        finally:
            self.rollback()

    def finish(self, response: Response) -> None:
        if self.in_savepoint and not self.database.autocommit:
            if response.status < 400:
                self.refuse("the view reports success, but has not committed its transaction")
            self.rollback()
        self.store(response)

    def run_hooks(self) -> None:
        for hook in self.hooks if self.writes_committed else []:
            try:
                hook()
            except Exception:
                LOG.exception("an on_commit hook failed after the response was stored")


def _watch(connection: Any, **_: object) -> None:
    if _execute not in connection.execute_wrappers:
        # Django's execute_wrapper() removes the last entry when it ends.
        connection.execute_wrappers.insert(0, _execute)


def _execute(run: Callable[..., object], sql: str, values: Any, many: bool, context: Any) -> object:
    attempt = CURRENT.get()
    if isinstance(attempt, _Attempt) and attempt.database is context["connection"]:
        return attempt.execute(attempt.check_inside(sql), lambda: run(sql, values, many, context))
    if attempt:
        attempt.check_outside(sql)
    return run(sql, values, many, context)


def _read_body(request: HttpRequest) -> None:
    """Fails for a partial body, because the view's 400 would be stored for good."""
    length = request.META.get("CONTENT_LENGTH")
    if not length and isinstance(request, WSGIRequest) and "HTTP_TRANSFER_ENCODING" in request.META:
        raise ReceiptError("Django can't read a chunked body under WSGI; send Content-Length")
    if len(request.body) < int(length or 0):
        raise ReceiptError("the request's body is cut off")


def _from_django(response: Any, max_bytes: int) -> Response:
    body = bytearray()
    for chunk in response:
        collect(body, chunk, max_bytes)
    headers = list(response.items())
    headers += [("Set-Cookie", cookie.OutputString()) for cookie in response.cookies.values()]
    if isinstance(response, StreamingHttpResponse):
        response.streaming_content = [bytes(body)]
    return Response(response.status_code, headers, bytes(body))


def _to_django(stored: Response) -> HttpResponse:
    response = HttpResponse(stored.body, status=stored.status)
    del response["Content-Type"]
    for name, value in stored.headers:
        if name.lower() == "set-cookie":
            response.cookies.load(value)
        else:
            response[name] = f"{response[name]}, {value}" if name in response else value
    return response

"""ASGI middleware for SQLAlchemy, sync or async: `app.add_middleware(Receipts, engine=engine)`."""

import asyncio
import contextvars
import functools
import inspect
from collections.abc import Awaitable, Callable, MutableMapping
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any, TypeVar

import sqlalchemy.pool
from sqlalchemy import Engine, NullPool, Pool, QueuePool
from sqlalchemy.util import greenlet_spawn

from ._attempt import (
    CURRENT,
    MAX_BODY_BYTES,
    RECEIPT,
    ReceiptError,
    Response,
    collect,
    demand,
    failure,
    quote_table,
)
from ._lending import Lender
from ._threads import follow_into_executors

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncEngine

__all__ = ["Receipts"]

_T = TypeVar("_T")
_Message = MutableMapping[str, Any]
_Receive = Callable[[], Awaitable[_Message]]
_Send = Callable[[_Message], Awaitable[None]]

_HEADER = b"idempotency-receipt"
_SQLALCHEMY = "SQLAlchemy 2.0 or 2.1"
_MAX_QUEUE_SECONDS = 30
_MAX_UNPOOLED_REQUESTS = 100


class Receipts:
    """Runs a request with a receipt in one transaction, which all sessions of `engine` join.

    `caller` gets the ASGI scope, and can be async. `rollback_4xx` undoes the writes of a stored
    4xx. `max_body_bytes` limits the request and the response. `table` can have a schema.
    """

    def __init__(
        self,
        app: Callable[[_Message, _Receive, _Send], Awaitable[None]],
        engine: "Engine | AsyncEngine",
        *,
        caller: Callable[[_Message], object] | None = None,
        rollback_4xx: bool = False,
        max_body_bytes: int = MAX_BODY_BYTES,
        table: str = "receipts",
    ) -> None:
        self._app, self._caller, self._table = app, caller, quote_table(table)
        self._rollback_4xx, self._max_body_bytes = rollback_4xx, max_body_bytes
        self._engine = engine if isinstance(engine, Engine) else engine.sync_engine
        if self._engine.driver not in ("psycopg", "psycopg2", "asyncpg"):
            raise ReceiptError("receipts need PostgreSQL, with psycopg, psycopg2 or asyncpg")
        # Under another name, this call would pass a `Loan`, and close the receipt's connection.
        demand(_SQLALCHEMY, getattr(sqlalchemy.pool, "_ConnectionFairy", None), "_close_special")
        capacity = _capacity(self._engine.pool)
        self._slots = asyncio.Semaphore(capacity)
        # With a thread for each slot, a commit never queues behind duplicates that wait for it.
        self._threads = ThreadPoolExecutor(capacity, "oncegate-receipts")
        _defer_background_tasks()
        follow_into_executors()

    async def __call__(self, scope: _Message, receive: _Receive, send: _Send) -> None:
        headers = scope["headers"] if scope["type"] == "http" else []
        values = [value for name, value in headers if name.lower() == _HEADER]
        if not values:
            return await self._app(scope, receive, send)
        receipt = b",".join(values).decode("latin1")
        try:
            body = await self._read_body(receive)
            caller = await self._identify(scope)
            lender = Lender(self._engine, receipt, caller, self._rollback_4xx, self._table)
            response = await self._run_once(lender, scope, body)
        except Exception:
            return await _respond(send, failure(), receipt)
        try:
            await _respond(send, response, receipt)
        finally:
            for task in lender.tasks if lender.writes_committed else []:
                await task()

    async def _read_body(self, receive: _Receive) -> bytes:
        body = bytearray()
        while (message := await receive())["type"] == "http.request":
            collect(body, message.get("body", b""), self._max_body_bytes)
            if not message.get("more_body"):
                return bytes(body)
        raise ReceiptError("the request's body is cut off")

    async def _identify(self, scope: _Message) -> str | None:
        if self._caller is None:
            return None
        name = self._caller(scope)
        if inspect.isawaitable(name):
            name = await name
        return "" if name is None else str(name)

    async def _run_once(self, lender: Lender, scope: _Message, body: bytes) -> Response:
        async with asyncio.timeout(_MAX_QUEUE_SECONDS):
            await self._slots.acquire()
        try:
            if stored := await self._call(lender.open):
                return stored
            response = await self._run_app(lender, scope, body)
            await self._call(lambda: lender.finish(response))
            return response
        finally:
            try:
                # After a cancellation at any await, the pool must not get an open transaction.
                if not lender.ended:
                    await asyncio.shield(self._call(lender.abort))
            finally:
                self._slots.release()

    def _call(self, work: Callable[[], _T]) -> Awaitable[_T]:
        if self._engine.dialect.is_async:
            return greenlet_spawn(work)
        context = contextvars.copy_context()
        return asyncio.get_running_loop().run_in_executor(self._threads, context.run, work)

    async def _run_app(self, lender: Lender, scope: _Message, body: bytes) -> Response:
        """Runs the application to its end, because a dependency can commit after the response."""
        # The application never sees the client hang up, which could cut its response short.
        inbox: asyncio.Queue[_Message] = asyncio.Queue()
        inbox.put_nowait({"type": "http.request", "body": body})
        head: dict[str, Any] = {}
        content, complete = bytearray(), False

        async def hold(message: _Message) -> None:
            nonlocal complete
            if message["type"] == "http.response.start":
                head.update(message)
            elif message["type"] == "http.response.body":
                collect(content, message.get("body", b""), self._max_body_bytes)
                complete = not message.get("more_body")
                if complete:
                    inbox.put_nowait({"type": "http.disconnect"})

        # Trailers and file handles can't be stored.
        scope["extensions"] = {
            name: value
            for name, value in (scope.get("extensions") or {}).items()
            if not name.startswith("http.response.")
        }
        token = CURRENT.set(lender)
        try:
            await self._app(scope, inbox.get, hold)
        finally:
            CURRENT.reset(token)
        if not complete:
            raise ReceiptError("the application ended without a complete response")
        pairs = head.get("headers", [])
        headers = [(name.decode("latin1"), value.decode("latin1")) for name, value in pairs]
        return Response(int(head["status"]), headers, bytes(content))


async def _respond(send: _Send, response: Response, receipt: str) -> None:
    headers = [
        (encoded, value.encode("latin1"))
        for name, value in response.headers
        if (encoded := name.lower().encode("latin1")) != _HEADER
    ]
    if RECEIPT.fullmatch(receipt):
        headers.append((_HEADER, receipt.encode()))
    await send({"type": "http.response.start", "status": response.status, "headers": headers})
    await send({"type": "http.response.body", "body": response.body})


def _capacity(pool: Pool) -> int:
    """Leaves a connection to other requests, which would block all threads waiting for one."""
    if not isinstance(pool, QueuePool | NullPool):
        raise ReceiptError("this pool shares connections between requests; use the default pool")
    if isinstance(pool, QueuePool):
        demand(_SQLALCHEMY, pool, "_max_overflow")
    if isinstance(pool, NullPool) or pool._max_overflow < 0:
        return _MAX_UNPOOLED_REQUESTS
    return max(1, pool.size() + pool._max_overflow - 1)


@functools.cache
def _defer_background_tasks() -> None:
    """Moves Starlette's tasks behind the commit. ASGI has no event that separates the two."""
    try:
        from starlette.background import BackgroundTask
    except ImportError:
        return
    run = BackgroundTask.__call__

    async def defer(task: BackgroundTask) -> None:
        lender = CURRENT.get()
        if isinstance(lender, Lender) and not lender.ended:
            context = contextvars.copy_context()
            lender.tasks.append(lambda: asyncio.create_task(run(task), context=context))
        else:
            await run(task)

    setattr(BackgroundTask, "__call__", defer)

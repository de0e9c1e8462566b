"""A payment API in FastAPI, with async sessions."""

import asyncio
from contextlib import suppress
from typing import Annotated

import provider
from fastapi import BackgroundTasks, Depends, HTTPException, Response
from fastapi.responses import StreamingResponse
from oncegate_receipts import stable_id
from shop import URL, Order, Payment, create_app
from sqlalchemy import func, insert, select, text
from sqlalchemy.exc import IntegrityError
from sqlalchemy.ext.asyncio import AsyncSession, async_sessionmaker, create_async_engine

engine, other = create_async_engine(URL), create_async_engine(URL)
sessions = async_sessionmaker(engine, expire_on_commit=False)
app = create_app(engine)


async def get_session():
    async with sessions() as session:
        yield session


async def get_transaction():
    async with sessions() as session, session.begin():
        yield session


SessionDep = Annotated[AsyncSession, Depends(get_session)]
TransactionDep = Annotated[AsyncSession, Depends(get_transaction)]


@app.post("/payments/", status_code=201)
async def pay(order: Order, session: SessionDep) -> Payment:
    payment = Payment(ref=order.ref)
    session.add(payment)
    await session.commit()
    return payment


async def pay_through(bind, order: Order) -> None:
    async with bind.begin() as connection:
        await connection.execute(insert(Payment).values(ref=order.ref))


@app.post("/payments/charge/", status_code=201)
async def charge(order: Order, session: SessionDep) -> Payment:
    payment = await pay(order, session)
    await asyncio.to_thread(provider.call, order.ref, stable_id("charge"))
    return payment


@app.post("/payments/decline/")
async def decline(order: Order, session: SessionDep) -> None:
    await pay(order, session)
    session.add(Payment(ref=order.ref))
    await session.flush()
    raise HTTPException(order.status)


@app.post("/payments/conflict/", status_code=409)
async def conflict(order: Order, session: SessionDep) -> None:
    for _ in range(40):
        last = await pay(order, session)
    duplicate = insert(Payment).values(id=last.id, ref=order.ref)
    with suppress(IntegrityError):
        async with session.begin_nested():
            await session.execute(duplicate)
    try:
        await session.execute(duplicate)
    except IntegrityError:
        await session.rollback()
    await pay(order, session)


@app.post("/payments/later/")
async def later(order: Order, session: TransactionDep, tasks: BackgroundTasks) -> Response:
    session.add(Payment(ref=order.ref))
    tasks.add_task(provider.call, order.ref, "later")
    tasks.add_task(pay, order, session)
    return Response(status_code=order.status)


@app.post("/payments/stream/")
async def stream(order: Order, session: SessionDep) -> Response:
    async def chunks():
        for _ in range(2):
            payment = await pay(order, session)
            yield str(payment.id)

    response = StreamingResponse(chunks())
    response.set_cookie("a", "1", httponly=True)
    response.set_cookie("b", "2")
    return response


@app.post("/payments/replica/", status_code=201)
async def replica(order: Order, session: SessionDep) -> int:
    # This session rolls back last, which must not undo the payment.
    await session.execute(select(Payment).limit(1))
    await pay_through(engine, order)
    async with other.connect() as connection:
        return await connection.scalar(select(func.count(Payment.id)))


@app.post("/payments/escape/", status_code=201)
async def escape(order: Order, session: SessionDep) -> None:
    await pay(order, session)
    with suppress(Exception):
        match order.how:
            case "other":
                await pay_through(other, order)
            case "driver":
                await pay_through(engine.execution_options(isolation_level="AUTOCOMMIT"), order)
            case "uncommitted":
                sessions().add(Payment(ref=order.ref))
            case "overlap":
                await session.execute(insert(Payment).values(ref=order.ref))
                await pay_through(engine, order)
            case statement:
                await session.execute(text(statement))
        await pay(order, session)


@app.post("/payments/parallel/")
async def parallel(order: Order) -> Response:
    async def write(commit: bool) -> None:
        async with sessions() as session:
            await session.execute(select(Payment).limit(1))
            await session.execute(insert(Payment).values(ref=order.ref))
            await asyncio.sleep(0)
            if commit:
                await session.commit()

    await asyncio.gather(*(write(number % 2 == 0) for number in range(10)))
    return Response(status_code=order.status)


@app.post("/payments/aborted/")
async def aborted(order: Order, session: SessionDep) -> Response:
    first = await pay(order, session)
    async with engine.begin() as connection:
        if order.how == "write":
            await connection.execute(insert(Payment).values(ref=order.ref))
        with suppress(IntegrityError):
            await connection.execute(insert(Payment).values(id=first.id, ref=order.ref))
    return Response(status_code=order.status)


@app.post("/payments/refund/", status_code=201)
async def refund(order: Order) -> None:
    query = select(Payment).where(Payment.ref == order.ref)
    second_lock, locks = asyncio.Event(), []

    async def refund_once() -> None:
        async with sessions() as session:
            locks.append(await session.execute(query.with_for_update()))
            refunded = len((await session.scalars(query)).all()) > 1
            if len(locks) == 2:
                second_lock.set()
            with suppress(TimeoutError):
                await asyncio.wait_for(second_lock.wait(), 0.2)
            if not refunded:
                await pay(order, session)

    await pay_through(engine, order)
    await asyncio.gather(refund_once(), refund_once())


@app.post("/payments/detached/", status_code=201)
async def detached(order: Order, session: SessionDep) -> None:
    written = asyncio.Event()

    async def audit() -> None:
        async with engine.begin() as connection:
            await connection.execute(insert(Payment).values(ref=order.ref))
            written.set()
            await asyncio.sleep(0.1)

    await pay(order, session)
    app.state.audit = asyncio.create_task(audit())
    await written.wait()

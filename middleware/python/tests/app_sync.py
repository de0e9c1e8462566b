"""A payment API in FastAPI, with the session of its tutorial."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Annotated

import provider
from fastapi import BackgroundTasks, Depends, HTTPException, Response
from fastapi.responses import StreamingResponse
from oncegate_receipts import stable_id
from shop import URL, Order, Payment, create_app
from sqlalchemy.exc import IntegrityError
from sqlmodel import Session, create_engine, func, insert, select, text

engine, other = create_engine(URL), create_engine(URL)
app = create_app(engine)


def get_session():
    with Session(engine) as session:
        yield session


def get_transaction():
    with Session(engine) as session, session.begin():
        yield session


SessionDep = Annotated[Session, Depends(get_session)]
TransactionDep = Annotated[Session, Depends(get_transaction)]


@app.post("/payments/", status_code=201)
def pay(order: Order, session: SessionDep) -> Payment:
    payment = Payment(ref=order.ref)
    session.add(payment)
    session.commit()
    session.refresh(payment)
    return payment


def pay_through(bind, order: Order) -> None:
    with bind.begin() as connection:
        connection.execute(insert(Payment).values(ref=order.ref))


@app.post("/payments/charge/", status_code=201)
def charge(order: Order, session: SessionDep) -> Payment:
    payment = pay(order, session)
    provider.call(order.ref, stable_id("charge"))
    return payment


@app.post("/payments/decline/")
def decline(order: Order, session: SessionDep) -> None:
    pay(order, session)
    session.add(Payment(ref=order.ref))
    session.flush()
    raise HTTPException(order.status)


@app.post("/payments/conflict/", status_code=409)
def conflict(order: Order, session: SessionDep) -> None:
    for _ in range(40):
        last = pay(order, session)
    duplicate = insert(Payment).values(id=last.id, ref=order.ref)
    with suppress(IntegrityError), session.begin_nested():
        session.exec(duplicate)
    try:
        session.exec(duplicate)
    except IntegrityError:
        session.rollback()
    pay(order, session)


@app.post("/payments/later/")
def later(order: Order, session: TransactionDep, tasks: BackgroundTasks) -> Response:
    session.add(Payment(ref=order.ref))
    tasks.add_task(provider.call, order.ref, "later")
    tasks.add_task(pay, order, session)
    return Response(status_code=order.status)


@app.post("/payments/stream/")
def stream(order: Order, session: SessionDep) -> Response:
    def chunks():
        for _ in range(2):
            payment = pay(order, session)
            yield str(payment.id)

    response = StreamingResponse(chunks())
    response.set_cookie("a", "1", httponly=True)
    response.set_cookie("b", "2")
    return response


@app.post("/payments/replica/", status_code=201)
def replica(order: Order, session: SessionDep) -> int:
    # This session rolls back last, which must not undo the payment.
    session.exec(select(Payment).limit(1))
    pay_through(engine, order)
    with other.connect() as connection:
        return connection.scalar(select(func.count(Payment.id)))


@app.post("/payments/escape/", status_code=201)
def escape(order: Order, session: SessionDep) -> None:
    pay(order, session)
    with suppress(Exception):
        match order.how:
            case "other":
                pay_through(other, order)
            case "driver":
                pay_through(engine.execution_options(isolation_level="AUTOCOMMIT"), order)
            case "uncommitted":
                Session(engine).add(Payment(ref=order.ref))
            case "overlap":
                session.exec(insert(Payment).values(ref=order.ref))
                pay_through(engine, order)
            case statement:
                session.exec(text(statement))
        pay(order, session)


@app.post("/payments/parallel/")
def parallel(order: Order) -> Response:
    def write(commit: bool) -> None:
        with Session(engine) as session:
            session.exec(select(Payment).limit(1))
            session.exec(insert(Payment).values(ref=order.ref))
            if commit:
                session.commit()

    with ThreadPoolExecutor(10) as pool:
        list(pool.map(write, [True, False] * 5))
    return Response(status_code=order.status)


@app.post("/payments/aborted/")
def aborted(order: Order, session: SessionDep) -> Response:
    first = pay(order, session).id
    with engine.begin() as connection, suppress(IntegrityError):
        if order.how == "write":
            connection.execute(insert(Payment).values(ref=order.ref))
        connection.execute(insert(Payment).values(id=first, ref=order.ref))
    return Response(status_code=order.status)


@app.post("/payments/locked/", status_code=201)
def locked(order: Order, session: SessionDep) -> None:
    session.exec(select(Payment).where(Payment.ref == order.ref).with_for_update())
    charge(order, session)


@app.post("/payments/blocking/", status_code=201)
async def blocking(order: Order, session: SessionDep) -> None:
    session.exec(select(Payment).where(Payment.ref == order.ref).with_for_update())
    pay(order, session)


global_session = Session(engine)


@app.post("/payments/global/", status_code=201)
def through_global_session(order: Order) -> None:
    with global_session:
        global_session.add(Payment(ref=order.ref))
        global_session.commit()
        global_session.exec(select(Payment).limit(1))
        provider.call(order.ref, "global")

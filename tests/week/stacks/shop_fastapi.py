"""A shop in FastAPI and SQLAlchemy, with the package for receipts. `X-Account` names the caller."""

import os
from typing import Annotated

import stripe
from fastapi import Depends, FastAPI
from fastapi.security import APIKeyHeader
from oncegate_receipts import stable_id
from oncegate_receipts.asgi import Receipts
from pydantic import BaseModel
from sqlalchemy import create_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

stripe.api_key = os.environ["PROVIDER_KEY"]
stripe.api_base = f"http://127.0.0.1:{os.environ['PROVIDER_PORT']}"
stripe.enable_telemetry = False

engine = create_engine("postgresql+psycopg://")
app = FastAPI()
app.add_middleware(Receipts, engine=engine)


class Base(DeclarativeBase):
    pass


class Payment(Base):
    __tablename__ = "payments"

    id: Mapped[int] = mapped_column(primary_key=True)
    account: Mapped[str]
    reference: Mapped[str]
    amount: Mapped[int]
    charge: Mapped[str | None]


class Order(BaseModel):
    reference: str
    amount: int


def get_session():
    with Session(engine) as session:
        yield session


@app.post("/v1/payments", status_code=201)
def pay(
    order: Order,
    account: Annotated[str, Depends(APIKeyHeader(name="X-Account"))],
    session: Annotated[Session, Depends(get_session)],
):
    payment = Payment(account=account, **order.model_dump())
    session.add(payment)
    session.commit()
    session.refresh(payment)
    intent = stripe.PaymentIntent.create(
        amount=payment.amount,
        currency="eur",
        description=payment.reference,
        metadata={"payment": stable_id("payment")},
        idempotency_key=stable_id("charge"),
    )
    payment.charge = intent.id
    session.commit()
    return {"id": payment.id}

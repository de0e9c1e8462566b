"""What the two FastAPI applications share."""

import os
from typing import Annotated

from fastapi import Depends, FastAPI, Header, HTTPException, Request
from oncegate_receipts.asgi import Receipts
from sqlmodel import Field, SQLModel

URL = "postgresql+{DRIVER}://{PGUSER}@{PGHOST}:{PGPORT}/{PGDATABASE}".format_map(os.environ)


class Payment(SQLModel, table=True):
    __tablename__ = "payments"
    id: int | None = Field(default=None, primary_key=True)
    ref: str


class Order(SQLModel):
    ref: str
    status: int = 201
    how: str = ""


async def authenticate(authorization: Annotated[str | None, Header()] = None) -> None:
    if authorization not in (None, "Token good"):
        raise HTTPException(401)


def create_app(engine) -> FastAPI:
    app = FastAPI(dependencies=[Depends(authenticate)])
    if os.environ["MODE"] == "default":
        app.add_middleware(Receipts, engine=engine)
    if os.environ["MODE"] == "options":

        @app.middleware("http")
        async def in_another_task(request: Request, call_next):
            return await call_next(request)

        app.add_middleware(
            Receipts,
            engine=engine,
            rollback_4xx=True,
            table=os.environ["TABLE"],
            caller=lambda scope: Request(scope).headers.get("Account"),
        )
    return app

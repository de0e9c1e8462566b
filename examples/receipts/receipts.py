"""Django middleware that records each request in the same transaction as its payment.

Run receipts.sql and guards.sql. List "receipts.middleware" in MIDDLEWARE, after the middleware
that sets request.user. Read docs/lost-responses/receipt-protocol.md for what your views must not do.
"""

import json
import logging
from collections.abc import Callable

from django.core.exceptions import RequestDataTooBig
from django.db import connection, transaction
from django.http import HttpRequest, HttpResponse

Handler = Callable[[HttpRequest], HttpResponse]

RELEASED = {401, 403, 407, 421, 425, 429}
TABLE = "receipts"
# With RETURNING, an unrelated table of the same name gives an error before anything runs.
CLAIM = f"""INSERT INTO {TABLE} (caller, receipt) VALUES (%s, %s) ON CONFLICT DO NOTHING
    RETURNING status, headers, encode(body, 'hex')"""
ROW = "WHERE caller = %s AND receipt = %s"
LOAD = f"SELECT status, headers, body FROM {TABLE} {ROW} AND status IS NOT NULL"
STORE = f"UPDATE {TABLE} SET status = %s, headers = %s, body = %s {ROW}"


def middleware(handler: Handler) -> Handler:
    def handle(request: HttpRequest) -> HttpResponse:
        receipt = request.headers.get("Idempotency-Receipt")
        if receipt is None:
            return handler(request)
        if not request.user.is_authenticated:
            return HttpResponse(status=401)
        try:
            # The whole body comes first, or the receipt could keep the response to a part of it.
            if len(request.body) < int(request.headers.get("Content-Length") or 0):
                raise EOFError("the body of the request is cut off")
            # The user must be the caller that the route's `scope` names.
            response = run_once(handler, request, [str(request.user.pk), receipt])
        except RequestDataTooBig:
            return HttpResponse(status=413)
        except Exception:
            logging.getLogger(__name__).exception("the request with a receipt failed")
            response = HttpResponse(status=500)
        response["Idempotency-Receipt"] = receipt
        return response

    return handle


def run_once(handler: Handler, request: HttpRequest, pair: list[str]) -> HttpResponse:
    with transaction.atomic(durable=True), connection.cursor() as db:
        db.execute("SET LOCAL lock_timeout = '5s'")
        db.execute(CLAIM, pair)  # A duplicate waits here.
        if db.rowcount == 0:
            db.execute(LOAD, pair)
            status, headers, body = db.fetchone()
            replayed = dict(json.loads(headers)) | {"Idempotent-Replayed": "true"}
            return HttpResponse(body, status=status, headers=replayed)
        db.execute("SET LOCAL lock_timeout = DEFAULT")
        with transaction.atomic():  # A savepoint, so that a 4xx can keep its receipt.
            response = handler(request)
            if response.status_code >= 400:
                transaction.set_rollback(True)
            elif transaction.get_rollback():
                raise RuntimeError("the view reports success, but its writes are rolled back")
        if response.status_code >= 500 or response.status_code in RELEASED:
            transaction.set_rollback(True)
        else:
            headers = json.dumps(list(response.items()))
            db.execute(STORE, [response.status_code, headers, response.content, *pair])
        return response

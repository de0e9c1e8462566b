"""Clients that pay through the gateways, and retry as the responses tell them."""

import random
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Literal

from processes import PATIENCE_SECONDS
from wire import Response, send

ACCOUNTS = 5
# Errors that a busy machine can cause at any time. They don't count against the current fault.
STALLS = {"upstream-timeout": "timeout", "session-lost": "lost session"}

Result = Literal["paid", "needs a person", "stored 5xx", "refused"]


@dataclass
class Payment:
    reference: str
    account: str
    result: Result | None = None
    # The id in the successful response.
    number: int | None = None
    # The fault that first left the client in doubt whether the payment ran.
    cause: str | None = None
    history: list[str] = field(default_factory=list)


class Clients:
    def __init__(self, seed: int, ports: list[int], payments_per_second: int) -> None:
        self.seed, self.ports, self.payments_per_second = seed, ports, payments_per_second
        self.fault = "no fault"
        self.payments: list[Payment] = []
        self.lock = threading.Lock()

    def order(self) -> Payment:
        with self.lock:
            count = len(self.payments)
            self.payments.append(Payment(f"order-{count}", f"shop-{count % ACCOUNTS}"))
            return self.payments[-1]

    def start(self, payment: Payment, port: int | None = None) -> None:
        threading.Thread(target=self.pay, args=(payment, port), daemon=True).start()

    @contextmanager
    def traffic(self) -> Iterator[None]:
        """Sends new payments at random times, to all gateways."""
        stopped = threading.Event()
        chance = random.Random(f"{self.seed} {len(self.payments)}")

        def run() -> None:
            while not stopped.wait(chance.expovariate(self.payments_per_second)):
                self.start(self.order())

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        try:
            yield
        finally:
            stopped.set()
            thread.join()

    def pay(self, payment: Payment, port: int | None) -> None:
        chance = random.Random(f"{self.seed} {payment.reference}")
        headers = {"X-Account": payment.account, "Idempotency-Key": f"key-{payment.reference}"}
        order = {"reference": payment.reference, "amount": 1999}
        port = port or chance.choice(self.ports)
        # A client gives up before the test does, so that the table shows its payment.
        end = time.monotonic() + PATIENCE_SECONDS * 0.75
        while time.monotonic() < end:
            pause_seconds = chance.uniform(0.1, 0.4)
            try:
                response = send(port, "POST", "/v1/payments", headers, order)
            except OSError as error:
                payment.history.append(f"{self.fault}: {port} {type(error).__name__}")
                if not isinstance(error, ConnectionRefusedError):
                    payment.cause = payment.cause or self.fault
                port = chance.choice([other for other in self.ports if other != port])
            else:
                if result := self.read(payment, response, port):
                    payment.result = result
                    return
                pause_seconds += int(response.headers["Retry-After"] or 0)
            time.sleep(pause_seconds)
        payment.result = "needs a person"

    def read(self, payment: Payment, response: Response, port: int) -> Result | None:
        """Returns the result of the payment, or None if the client must retry."""
        is_error = response.headers["Idempotency-Error-Source"] == "gateway"
        error = response.json() if is_error else {}
        payment.history.append(f"{self.fault}: {port} {response.status} {error.get('code', '')}")
        advice = {response.headers[name] for name in ["Stripe-Should-Retry", "X-Should-Retry"]}
        if is_error:
            if error["outcome"] == "unknown":
                payment.cause = payment.cause or STALLS.get(error["code"], self.fault)
            if advice != {str(error["retry_same_key"]).lower()}:
                payment.history.append(f"the headers {advice} contradict retry_same_key")
                return "refused"
            if error["retry_same_key"]:
                return None
            return "needs a person" if error["outcome"] == "unknown" else "refused"
        if response.status == 201:
            payment.number = response.json()["id"]
            return "paid"
        if response.status < 500:
            return None if "true" in advice else "refused"
        # Like the SDKs, a client retries a 5xx of the API unless a header forbids it.
        payment.cause = payment.cause or self.fault
        return "stored 5xx" if response.is_replay() or "false" in advice else None

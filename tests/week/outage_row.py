"""Runs one incident with one set-up, and counts what has become of the payments."""

import asyncio
import sys
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import AsyncExitStack
from typing import NamedTuple

from outage_api import BAD_CALLER, BROKEN, Api
from outage_incidents import INCIDENTS
from outage_peers import Payment
from outage_servers import gateway, left_to_a_person, nginx
from processes import Server

PAYMENTS_PER_SECOND = 20
QUIET_PAYMENTS_PER_SECOND = 1
MAX_LAG_SECONDS = 5
CALLERS = 50
SECONDS_BEFORE = 2
MAX_RECOVERY_SECONDS = 35
# The payments that the row doesn't count have numbers from here on.
UNCOUNTED = 1_000_000


class Counts(NamedTuple):
    """`payments` and `right` count the keys that met the incident, and the others count all keys."""

    payments: int
    # Confirmed to the client, and charged once.
    right: int
    # The client has stopped at a 5xx or an unknown outcome.
    spoiled: int
    # From the ledger's lists.
    left_to_a_person: int
    of_those_charged: int
    refused: int
    # Refused, although their operation had no outage.
    good_refused: int
    second_runs: int
    recovery_seconds: float


class TooBusy(Exception):
    """The row would measure the machine, and not the gateway."""


class Row:
    """One incident with one set-up. It has its own API, clients and servers."""

    def __init__(self, incident: str, setup: str, is_quiet: bool) -> None:
        self.incident_name, self.incident = incident, INCIDENTS[incident]
        self.setup, self.is_quiet = setup, is_quiet
        self.name = f"{incident}-{setup}-quiet" if is_quiet else f"{incident}-{setup}"
        self.rate = QUIET_PAYMENTS_PER_SECOND if is_quiet else PAYMENTS_PER_SECOND
        self.lag_seconds = 0.0
        # Without the bad batch.
        self.payments: list[Payment] = []
        self.left: set[str] = set()
        self.why_not_run: str | None = None

    async def run(self, ports: Iterator[int]) -> None:
        api_ports = [next(ports) for _ in range(self.incident.servers)]
        self.api = Api(api_ports, self.incident_name, self.setup)
        async with AsyncExitStack() as stack:
            # What blocks runs in a thread, so that the other rows keep their rates.
            balancers, gateways = await asyncio.to_thread(self.configure, api_ports, ports)
            for server in balancers + gateways:
                server.launch()
                stack.push_async_callback(asyncio.to_thread, server.kill)
                await asyncio.to_thread(server.wait_until_ready)
            self.ports = [it.port for it in gateways or balancers] or api_ports
            stack.callback(self.api.close)
            await self.api.listen()
            # A health check may not have seen the API yet.
            for port in self.ports:
                await Payment("charge", 2 * UNCOUNTED + port, "first").pay([port])
            await self.send_payments()
            if gateways:
                left = await asyncio.to_thread(left_to_a_person, self.name, gateways[0])
                self.left = left & {it.order for it in self.payments}
        tries = Counter(result for it in self.payments for result in it.tries)
        print(f"{self.name}: {dict(tries)}, up to {self.lag_seconds:.1f} s late", file=sys.stderr)

    def configure(
        self, api_ports: list[int], ports: Iterator[int]
    ) -> tuple[list[Server], list[Server]]:
        """Returns the load balancer, if there is one, and the gateways."""
        balancers = []
        if self.incident.status == BROKEN:
            balancers.append(nginx(self.name, self.setup, api_ports[0], next(ports)))
        if self.setup == "direct":
            return balancers, []
        upstreams = [it.port for it in balancers] or api_ports
        return balancers, [gateway(self.name, self.setup, upstreams, ports) for _ in range(2)]

    async def send_payments(self) -> None:
        seconds_after = MAX_RECOVERY_SECONDS + 5 if self.incident.is_outage else 2
        repair = self.incident.seconds * PAYMENTS_PER_SECOND
        end = repair + seconds_after * PAYMENTS_PER_SECOND
        start = time.monotonic() + SECONDS_BEFORE
        batch = []
        async with asyncio.TaskGroup() as tasks:
            for number in range(-SECONDS_BEFORE * PAYMENTS_PER_SECOND, end):
                seconds = number / PAYMENTS_PER_SECOND
                await self.wait_until(start + seconds)
                if number == 0:
                    self.api.fail()
                elif number == repair:
                    await self.api.repair()
                turn, rest = divmod(number, PAYMENTS_PER_SECOND // self.rate)
                if rest == 0:
                    tasks.create_task(self.buy(turn, seconds))
                if self.incident.operation == "refund":
                    tasks.create_task(self.pay("refund", number, seconds))
                if self.incident_name == "batch" and 0 <= number < repair:
                    bad = Payment("charge", UNCOUNTED + number, BAD_CALLER)
                    batch.append(tasks.create_task(bad.pay(self.ports)))
            for task in batch:
                task.cancel()

    async def wait_until(self, moment: float) -> None:
        if (early := moment - time.monotonic()) > 0:
            await asyncio.sleep(early)
        self.lag_seconds = max(self.lag_seconds, time.monotonic() - moment)
        if self.lag_seconds > MAX_LAG_SECONDS:
            raise TooBusy

    async def buy(self, number: int, seconds: float) -> None:
        charge = await self.pay("charge", number, seconds)
        if self.incident.operation == "confirm" and charge.is_confirmed:
            await self.pay("confirm", number, seconds)

    async def pay(self, operation: str, number: int, seconds: float) -> Payment:
        payment = Payment(operation, number, f"merchant-{number % CALLERS}", seconds)
        self.payments.append(payment)
        await payment.pay(self.ports)
        return payment

    def is_good(self, payment: Payment) -> bool:
        return not (self.incident.is_outage and payment.operation == self.incident.operation)

    def disturbed(self) -> list[Payment]:
        return [it for it in self.payments if it.tries != ["201"]]

    def counts(self) -> Counts:
        incident, charges = self.incident, self.api.charges
        during = [
            it
            for it in self.payments
            if it.operation == incident.operation and 0 <= it.start_seconds < incident.seconds
        ]
        late = [it.start_seconds - incident.seconds for it in self.disturbed()]
        return Counts(
            payments=len(during),
            right=sum(it.is_confirmed and charges[it.order] == 1 for it in during),
            spoiled=sum(it.is_spoiled for it in self.payments),
            left_to_a_person=len(self.left),
            of_those_charged=sum(charges[order] > 0 for order in self.left),
            refused=sum(it.was_refused for it in self.payments),
            good_refused=sum(it.was_refused and self.is_good(it) for it in self.payments),
            second_runs=sum(count - 1 for count in charges.values() if count > 1),
            recovery_seconds=round(max([0, *late]), 1),
        )

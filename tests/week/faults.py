"""The faults of the week. Each waits until it is sure to hit a payment, and then heals."""

import itertools
import random
import signal
import time
from collections.abc import Callable, Iterator
from functools import partial

from clients import Clients
from database import Database, Stage, control
from gateways import Gateway
from processes import GUNICORN_WORKERS, Server, eventually
from provider import Provider

GRACEFUL = ["SIGTERM of Django", "SIGTERM of Express"]
QUEUED_REQUESTS = 3


class Faults:
    def __init__(
        self,
        seed: int,
        database: Database,
        applications: list[Server],
        gateways: list[Gateway],
        clients: Clients,
        provider: Provider | None,
    ) -> None:
        self.chance = random.Random(seed)
        self.database, self.gateways, self.clients = database, gateways, clients
        stages: list[Stage] = ["written", "committing"]
        self.stages = itertools.cycle(self.chance.sample(stages, 2))
        self.kinds: dict[str, Callable[[], None]] = {
            **{f"SIGTERM of {it.name}": partial(self.restart, it) for it in applications},
            **{f"kill -9 of {it.name}": partial(self.crash, it) for it in applications},
            "kill -9 of a gateway": self.crash_gateway,
            "restart of the database": self.restart_database,
            "slow handler": self.slow_handler,
        }
        if provider:
            self.kinds["lost responses of the provider"] = partial(self.cut_provider, provider)
            for server in applications:
                name = f"kill -9 of {server.name} after a charge"
                self.kinds[name] = partial(self.crash_after_charge, server, provider)

    def names(self) -> Iterator[str]:
        """Yields every kind once in a random order, again and again."""
        while True:
            yield from self.chance.sample(list(self.kinds), len(self.kinds))

    def restart(self, server: Server) -> None:
        """Restarts a busy server gracefully. gunicorn is at its capacity, so requests queue."""
        running, queued = (GUNICORN_WORKERS, QUEUED_REQUESTS) if server.name == "Django" else (1, 0)
        with self.database.hold("written", server.name) as held:
            # The other application gets half of them. After a long wait, held bodies would leave.
            for _ in range(2 * (running + queued)):
                self.clients.start(self.clients.order())
            eventually(
                f"load on {server.name}",
                lambda: held() >= running and (server.queued() or 0) >= queued,
            )
            server.signal(signal.SIGTERM)
        server.start_again()

    def crash(self, server: Server) -> None:
        with self.database.hold(next(self.stages), server.name) as held:
            eventually(f"a payment at {server.name}", held)
            server.kill()
        server.start_again()

    def crash_after_charge(self, server: Server, provider: Provider) -> None:
        with provider.hold(server.name) as held:
            eventually(f"a charge by {server.name}", held)
            server.kill()
        server.start_again()

    def cut_provider(self, provider: Provider) -> None:
        """Lets the provider charge and hang up, until the client sees a failure."""
        payment = self.clients.order()
        provider.cut.add(payment.reference)
        self.clients.start(payment)
        eventually("the charge", lambda: payment.reference in provider.charges or payment.result)
        eventually("a failure", lambda: payment.cause or payment.result)
        provider.cut.clear()

    def crash_gateway(self) -> None:
        gateway, payment = self.chance.choice(self.gateways), self.clients.order()
        with self.database.hold("written", payment.reference) as held:
            self.clients.start(payment, gateway.port)
            eventually("the payment", lambda: held() or payment.result)
            gateway.kill()
        gateway.start_again()

    def restart_database(self) -> None:
        control("stop")
        try:
            payment = self.clients.order()
            self.clients.start(payment)
            eventually("a failure", lambda: payment.cause or payment.result)
        finally:
            control("restart")

    def slow_handler(self) -> None:
        """Lets a handler commit after the timeout, and often after the client's first retry."""
        payment, delay_seconds = self.clients.order(), self.chance.uniform(0, 0.6)
        with self.database.hold("written", payment.reference):
            self.clients.start(payment)
            eventually("the timeout", lambda: payment.cause or payment.result)
            if payment.cause == "timeout":
                payment.cause = self.clients.fault
            time.sleep(delay_seconds)

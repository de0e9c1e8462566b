"""Bad days: counts what happens to payments while the API fails, with and without gateways."""

import argparse
import asyncio
import signal
import sys
import time
from collections import Counter
from contextlib import ExitStack
from typing import NamedTuple

from outage_peers import BAD_CALLER, Api, Payment
from outage_servers import FLAGS, PORTS, gateway, nginx
from processes import exit_on_sigterm

PAYMENTS_PER_SECOND = 20
# For the other set-ups than `direct` and `init`. With some, each waiting client retries every
# second. At the full rate, that is more than a debug build can serve.
QUIET_PAYMENTS_PER_SECOND = 1
MAX_LAG_SECONDS = 5
CALLERS = 50
BATCH_SIZE = 600
SECONDS_BEFORE = 2
MAX_RECOVERY_SECONDS = 35
OUTAGES = ["500", "502"]
SETUPS = ["direct", *FLAGS]

# The seconds that each incident lasts, and the set-ups that meet it.
INCIDENTS = {
    "500": (120, ["direct", "init", "quiet", "health", "keeps-keys", "receipts"]),
    "502": (120, SETUPS),
    "slow": (120, ["direct", "init"]),
    "random": (60, ["direct", "init"]),
    "batch": (30, ["direct", "init"]),
    "503": (5, ["direct", "init", "keeps-keys", "receipts"]),
}


class Counts(NamedTuple):
    """The first two count the payments that began during the incident, and the others count all."""

    payments: int
    right: int
    spoiled: int
    second_runs: int
    refused: int
    recovery_seconds: float


class Row:
    """One incident with one set-up. It has its own API, clients and servers."""

    def __init__(self, incident: str, setup: str) -> None:
        self.incident, self.setup, self.name = incident, setup, f"{incident}-{setup}"
        self.seconds = INCIDENTS[incident][0]
        is_busy = setup in ("direct", "init")
        self.rate = PAYMENTS_PER_SECOND if is_busy else QUIET_PAYMENTS_PER_SECOND
        self.lag_seconds = 0.0
        self.api = Api(next(PORTS), keeps_keys=setup == "keeps-keys")
        balancers = [nginx(self.name, setup, self.api.port)] if incident == "502" else []
        port = balancers[0].port if balancers else self.api.port
        gateways = [gateway(self.name, setup, port) for _ in range(2) if setup != "direct"]
        self.servers, self.ports = balancers + gateways, [it.port for it in gateways] or [port]
        # Only the good ones, without the bad batch.
        self.payments: list[Payment] = []

    async def run(self, places: asyncio.Semaphore) -> None:
        await self.api.listen()
        async with places:
            # A health check may not have seen the API yet.
            for port in self.ports:
                await Payment(f"first-{port}", "first").pay([port])
            await self.send_payments()
        tries = Counter(result for it in self.payments for result in it.tries)
        print(f"{self.name}: {dict(tries)}, up to {self.lag_seconds:.1f} s late", file=sys.stderr)

    async def send_payments(self) -> None:
        end = self.seconds + (MAX_RECOVERY_SECONDS + 5 if self.incident in OUTAGES else 2)
        start = time.monotonic() + SECONDS_BEFORE
        batch = []
        async with asyncio.TaskGroup() as tasks:
            for number in range(-SECONDS_BEFORE * self.rate, end * self.rate):
                seconds = number / self.rate
                if (early := start + seconds - time.monotonic()) > 0:
                    await asyncio.sleep(early)
                self.lag_seconds = max(self.lag_seconds, time.monotonic() - start - seconds)
                if self.lag_seconds > MAX_LAG_SECONDS:
                    raise TimeoutError("the machine is too busy to keep the rate; lower --at-once")
                if seconds == 0:
                    self.api.fail(self.incident)
                elif seconds == self.seconds:
                    await self.api.repair()
                payment = Payment(f"order-{number}", f"merchant-{number % CALLERS}", seconds)
                self.payments.append(payment)
                tasks.create_task(payment.pay(self.ports))
                if self.incident == "batch" and 0 <= number < BATCH_SIZE:
                    bad = Payment(f"bad-{number}", BAD_CALLER)
                    batch.append(tasks.create_task(bad.pay(self.ports)))
            for task in batch:
                task.cancel()

    def counts(self) -> Counts:
        during = [it for it in self.payments if 0 <= it.start_seconds < self.seconds]
        failed = [it.start_seconds - self.seconds for it in self.payments if it.tries != ["201"]]
        return Counts(
            payments=len(during),
            right=sum(it.is_confirmed and self.api.charges[it.order] == 1 for it in during),
            spoiled=sum(it.is_spoiled for it in self.payments),
            second_runs=sum(count - 1 for count in self.api.charges.values()),
            refused=sum(it.was_refused for it in self.payments),
            recovery_seconds=round(max([0, *failed]), 1),
        )

    def targets(self) -> dict[str, bool]:
        """Returns whether the row meets each of its targets."""
        if self.setup == "direct":
            return {}
        counts = self.counts()
        targets = {
            "no payment runs twice": counts.second_runs == 0,
            "each payment is spoiled, or confirmed and charged": all(
                it.is_spoiled or (it.is_confirmed and self.api.charges[it.order])
                for it in self.payments
            ),
        }
        if self.setup not in ("keeps-keys", "receipts"):
            targets["no key reaches the API twice"] = set(self.api.calls.values()) == {1}
        if self.incident in OUTAGES and self.setup == "init":
            targets["95 % end right"] = counts.right >= 0.95 * counts.payments
        if self.incident in OUTAGES:
            targets["new keys pass in time"] = counts.recovery_seconds <= MAX_RECOVERY_SECONDS
        else:
            targets["no good payment is refused"] = counts.refused == 0
        if self.setup == "receipts":
            # The keys that reach the API early in an outage use up their five attempts.
            targets["most payments end right"] = counts.right > counts.payments / 2
        resends = self.name in ("502-keeps-keys", "503-keeps-keys", "503-receipts")
        if resends or self.incident in ("slow", "batch"):
            targets["no good key is spoiled"] = counts.spoiled == 0
        return targets


async def run(rows: list[Row], at_once: int) -> None:
    places = asyncio.Semaphore(at_once)
    running = asyncio.gather(*(row.run(places) for row in rows))
    # An exception from a signal handler would be lost if it interrupted a destructor.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, running.cancel)
    await running


def main() -> int:
    parser = argparse.ArgumentParser(prog="benches/outage.sh [BINARY]", description=__doc__)
    parser.add_argument("--check", action="store_true", help="fail if a row misses a target")
    parser.add_argument("--incidents", nargs="+", choices=INCIDENTS, default=INCIDENTS)
    parser.add_argument("--setups", nargs="+", choices=SETUPS, default=SETUPS)
    parser.add_argument("--at-once", type=int, default=4, help="rows that run side by side")
    options = parser.parse_args()
    if options.at_once < 1:
        parser.error("--at-once must be at least 1")
    exit_on_sigterm()
    rows = [
        Row(incident, setup)
        for incident, (_, setups) in INCIDENTS.items()
        for setup in setups
        if incident in options.incidents and setup in options.setups
    ]
    if not rows:
        parser.error("none of these incidents runs with these set-ups")
    if options.check and all(row.setup == "direct" for row in rows):
        parser.error("--check needs a set-up with gateways")
    with ExitStack() as stack:
        for row in rows:
            for server in row.servers:
                stack.enter_context(server).wait_until_ready()
        asyncio.run(run(rows, options.at_once))
    print("| incident | set-up |", " | ".join(Counts._fields).replace("_", " "), "|")
    print("|---|---|" + "--:|" * len(Counts._fields))
    for row in rows:
        print(f"| {row.incident} | {row.setup} |", " | ".join(map(str, row.counts())), "|")
    if not options.check:
        return 0
    for row in rows:
        for target, is_met in row.targets().items():
            print(f"{'ok  ' if is_met else 'FAIL'}  {row.name}: {target}")
    return 0 if all(all(row.targets().values()) for row in rows) else 1


if __name__ == "__main__":
    sys.exit(main())

"""A week in production: clients pay through three gateways while one thing after another fails."""

import argparse
import itertools
import signal
import sys
import time
from collections import Counter
from contextlib import ExitStack, suppress

from clients import Clients
from database import GUARDS, Database
from faults import Faults
from gateways import ROWS, SHOPS, Gateway
from processes import FIRST_PORT, PROVIDER_PORT, STACKS, application, eventually, exit_on_sigterm
from provider import Provider
from report import Week, tables

PAYMENTS_PER_SECOND = 10
# A payment through an ORM and an SDK takes more CPU time. A busy machine must keep up.
PAYMENTS_PER_SECOND_AND_SHOP = 1


def wait_for_responses(clients: Clients) -> None:
    """Waits until each payment has a result, or is in doubt."""
    eventually("responses", lambda: all(it.result or it.cause for it in clients.payments))


def finish(clients: Clients) -> None:
    """Waits for all results. New payments go on meanwhile, because a probe needs controls."""
    clients.fault = "no fault"
    while waiting := [it for it in clients.payments if not it.result]:
        with clients.traffic():
            eventually("the last retries", lambda: all(it.result for it in waiting))
        wait_for_responses(clients)


def count_unknown_keys(gateway: Gateway, clients: Clients) -> int:
    """A client can hear of an unknown key before the list has it, so this waits for the list."""
    expected = sum(it.result == "needs a person" for it in clients.payments)
    with suppress(TimeoutError):
        eventually("the list", lambda: len(gateway.unknown_keys()) == expected)
    return len(gateway.unknown_keys())


def live(row: str, seed: int, count: int | None) -> Week:
    database = Database(row)
    shops = SHOPS.get(row, [])
    provider = Provider(PROVIDER_PORT) if shops else None
    applications = [
        application(kind, FIRST_PORT + index, database.env)
        for index, kind in enumerate(shops or ["Django", "Express"])
    ]
    gateways = [Gateway(row, FIRST_PORT + offset, applications) for offset in [10, 12, 14]]
    rate = PAYMENTS_PER_SECOND_AND_SHOP * len(shops) or PAYMENTS_PER_SECOND
    clients = Clients(seed, [it.port for it in gateways], rate)
    faults = Faults(seed, database, applications, gateways, clients, provider)
    names = list(itertools.islice(faults.names(), count or len(faults.kinds)))
    with ExitStack() as stack:
        if provider:
            stack.enter_context(provider)
            database.query(GUARDS.read_text())
        for server in [stack.enter_context(it) for it in applications + gateways]:
            server.wait_until_ready()
        for number, name in enumerate(names, 1):
            started, clients.fault = time.monotonic(), name
            with clients.traffic():
                faults.kinds[name]()
            # No attempt spans two faults, so each doubt has one cause. Retries of payments in doubt
            # go on, and meet the next faults.
            wait_for_responses(clients)
            print(f"{row} {number}/{len(names)}: {name}, {time.monotonic() - started:.1f} s")
        finish(clients)
        unknown_keys = count_unknown_keys(gateways[0], clients)
        # A handler can outlive its request. After these stops, the table is final.
        for server in applications:
            server.signal(signal.SIGTERM)
        for server in applications:
            server.wait_for_end()
    booked = dict(database.query("SELECT reference, array_agg(id) FROM payments GROUP BY 1"))
    charges = dict(database.query("SELECT id, charge FROM payments"))
    return Week(row, Counter(names), clients.payments, booked, unknown_keys, charges, provider)


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/week.sh", description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="decides the faults and their order")
    parser.add_argument("--faults", type=int, help="for each row; by default, each kind once")
    usual_rows = [row for row in ROWS if row not in STACKS]
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=usual_rows)
    options = parser.parse_args()
    exit_on_sigterm()
    weeks, broken = [], []
    for row in dict.fromkeys(options.rows):
        weeks.append(live(row, options.seed, options.faults))
        for promise in weeks[-1].broken_promises():
            broken.append(promise)
            print(f"FAIL  seed {options.seed}, {promise}")
    print(f"\nseed {options.seed}\n\n{tables(weeks)}\n")
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())

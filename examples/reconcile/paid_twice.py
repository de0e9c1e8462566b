#!/usr/bin/env python3
"""Lists the orders that have two or more keys on one route that may have paid. It changes no key."""

import argparse
import sys
from collections import Counter, defaultdict
from pathlib import Path
from typing import Any, NamedTuple

from errors import Refused
from listing import entries, not_a_list
from results import as_text, remove_file, write_table
from words import several

EXIT_REFUSED, EXIT_INCOMPLETE = 1, 4
COLUMNS = ["route", "order", "time", "result", "key_id", "request"]


class Payment(NamedTuple):
    """One of these stays in memory for each key."""

    time: str
    # The stored status, or the state of a key that has none.
    result: str
    key_id: str
    # The method and the path, which tell a charge from its capture or its refund.
    request: str


# The route and the order.
Order = tuple[str, str]


def may_have_paid(key: dict[str, Any]) -> bool:
    """Only a 4xx counts as a refusal, and it says nothing about an earlier attempt."""
    is_refused = key["response"] and 400 <= key["response"]["status"] < 500
    return not is_refused or bool(key["earlier_attempt_may_have_run"])


def request_of(key: dict[str, Any]) -> str:
    """Empty if the route doesn't store the method and the path."""
    request = key["request"]
    return f"{request['method']} {request['path']}" if request["path"] else ""


def payment_of(key: dict[str, Any]) -> Payment:
    result = str(key["response"]["status"]) if key["response"] else key["state"]
    return Payment(key["since"], sys.intern(result), key["id"], sys.intern(request_of(key)))


def read_orders(path: Path, reference: str) -> tuple[dict[Order, list[Payment]], Counter[str]]:
    """Also returns for each route how many keys may have paid, but have no order."""
    orders: defaultdict[Order, list[Payment]] = defaultdict(list)
    without_order: Counter[str] = Counter()
    try:
        for key in filter(may_have_paid, entries(path)):
            route = sys.intern(key["route"])
            if order := key["references"].get(reference):
                orders[route, order].append(payment_of(key))
            else:
                without_order[route] += 1
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        raise not_a_list(path, error) from error
    return orders, without_order


def paid_twice(orders: dict[Order, list[Payment]]) -> dict[Order, list[Payment]]:
    found = {}
    for order, payments in orders.items():
        # A key that changes while it is listed can appear twice.
        latest = {payment.key_id: payment for payment in sorted(payments)}
        if len(latest) > 1:
            found[order] = sorted(latest.values())
    return found


def write_list(keys: Path, reference: str, path: Path) -> int:
    orders, without_order = read_orders(keys, reference)
    if not orders:
        raise Refused(
            f"no key in {keys} may have paid and has the reference {reference!r}, so there is "
            "nothing to compare. The route needs `references` and `store_key: always`, and must "
            "not be in shadow mode. If the reference has another name, give it with --reference"
        )
    found = paid_twice(orders)
    rows = [
        [route, as_text(order), it.time, it.result, it.key_id, as_text(it.request)]
        for (route, order), payments in sorted(found.items())
        for it in payments
    ]
    write_table(path, [COLUMNS, *rows])
    print(f"Of {several(len(orders), 'order')}, {len(found)} may have been paid twice.")
    print(f"The list is {path}. No key was changed.")
    for route, count in sorted(without_order.items()):
        print(
            f"warning: the list is incomplete. On the route {route!r}, {several(count, 'key')} "
            f"may have paid without the reference {reference!r}.",
            file=sys.stderr,
        )
    return EXIT_INCOMPLETE if without_order else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    add = parser.add_argument
    add("keys", type=Path, metavar="KEYS", help="the output of `oncegate keys list --json`")
    add("--out", required=True, type=Path, metavar="FILE", help="the list, as CSV")
    add("--reference", default="order", metavar="NAME", help="names the order; by default `order`")
    arguments = parser.parse_args()
    if arguments.out.resolve() == arguments.keys.resolve():
        parser.error("--out would replace the list of keys; name another file")
    try:
        remove_file(arguments.out)
        return write_list(arguments.keys, arguments.reference, arguments.out)
    except (Refused, OSError) as error:
        print(f"error: {error}\nNo list was written.", file=sys.stderr)
        return EXIT_REFUSED


if __name__ == "__main__":
    sys.exit(main())

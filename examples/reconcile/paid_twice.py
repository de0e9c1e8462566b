#!/usr/bin/env python3
"""Lists the orders that one caller may have paid twice on one route. It changes no key."""

import argparse
import sys
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from callers import possibly_equal
from errors import Refused
from listing import entries, not_a_list
from results import as_text, remove_file, write_table
from words import several

EXIT_REFUSED, EXIT_INCOMPLETE = 1, 4
COLUMNS = ["route", "order", "time", "result", "key_id", "request", "caller", "finding"]
PAID_TWICE, SEVERAL_CALLERS = "may be paid twice", "several callers"


class Payment(NamedTuple):
    """One of these stays in memory for each key."""

    time: str
    # The stored status, or the state of a key that has none.
    result: str
    key_id: str
    # The method and the path, which tell a charge from its capture or its refund.
    request: str
    # Empty without the reference `caller`.
    caller: str


# The route and the order.
Order = tuple[str, str]


@dataclass
class Findings:
    # Each caller has orders of its own.
    orders: int = 0
    paid_twice: int = 0
    # The order numbers that several callers have.
    shared: int = 0
    rows: list[tuple[str, Order, Payment]] = field(default_factory=list)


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
    request, caller = sys.intern(request_of(key)), sys.intern(key["references"].get("caller", ""))
    return Payment(key["since"], sys.intern(result), key["id"], request, caller)


def read_orders(path: Path, reference: str) -> tuple[dict[Order, list[Payment]], Counter[str]]:
    """Also returns for each route how many keys may have paid, but have no order."""
    orders: defaultdict[Order, list[Payment]] = defaultdict(list)
    without_order: Counter[str] = Counter()
    try:
        for key in filter(may_have_paid, entries(path)):
            route = sys.intern(key["route"])
            # The search ignores the white space around an order, too.
            if order := key["references"].get(reference, "").strip():
                orders[route, order].append(payment_of(key))
            else:
                without_order[route] += 1
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        raise not_a_list(path, error) from error
    return orders, without_order


def by_caller(payments: list[Payment]) -> list[list[Payment]]:
    """A key that could be anybody's is in the list of each caller."""
    # A key that changes while it is listed can appear twice.
    latest = {payment.key_id: payment for payment in sorted(payments)}
    own: defaultdict[str, list[Payment]] = defaultdict(list)
    for payment in latest.values():
        own[payment.caller].append(payment)
    return [[it for name in names for it in own[name]] for names in possibly_equal(set(own))]


def judge(orders: dict[Order, list[Payment]]) -> Findings:
    found = Findings()
    for order, payments in orders.items():
        groups = by_caller(payments)
        twice = [group for group in groups if len(group) > 1]
        found.orders += len(groups)
        found.paid_twice += len(twice)
        rows = {payment: PAID_TWICE for group in twice for payment in group}
        if len(groups) > 1:
            found.shared += 1
            rows = {payment: SEVERAL_CALLERS for group in groups for payment in group} | rows
        found.rows += [(finding, order, payment) for payment, finding in rows.items()]
    return found


def cells(finding: str, order: Order, payment: Payment) -> list[str]:
    (route, number), (time, result, key_id, request, caller) = order, payment
    texts = [as_text(request), as_text(caller)]
    return [route, as_text(number), time, result, key_id, *texts, finding]


def write_list(keys: Path, reference: str, path: Path) -> int:
    orders, without_order = read_orders(keys, reference)
    if not orders:
        raise Refused(
            f"no key in {keys} may have paid and has the reference {reference!r}, so there is "
            "nothing to compare. The route needs `references` and `store_key: always`, and must "
            "not be in shadow mode. If the reference has another name, give it with --reference"
        )
    found = judge(orders)
    write_table(path, [COLUMNS, *(cells(*row) for row in sorted(found.rows))])
    print(f"Of {several(found.orders, 'order')}, {found.paid_twice} may have been paid twice.")
    print(f"The list is {path}. No key was changed.")
    if found.shared:
        print(
            f"warning: for {several(found.shared, 'order number')}, several callers have this "
            f"order. The list ends with their other rows, marked {SEVERAL_CALLERS!r}, because a "
            "changed credential or a second browser looks the same.",
            file=sys.stderr,
        )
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

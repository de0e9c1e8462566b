"""Compares what clients got with the application's table and the provider's charges."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from clients import Payment, Result
from faults import GRACEFUL
from provider import Provider

MAX_SHOWN = 5


@dataclass
class Week:
    row: str
    faults: Counter[str]
    payments: list[Payment]
    # The ids in the table of payments, by reference.
    booked: dict[str, list[int]]
    unknown_keys: int
    # The charge that each row of the table names, by the row's id.
    booked_charges: dict[int, str | None]
    provider: Provider | None

    def ids(self, payment: Payment) -> list[int]:
        return self.booked.get(payment.reference, [])

    def charges(self, payment: Payment) -> list[str]:
        return self.provider.charges.get(payment.reference, []) if self.provider else []

    def having(self, result: Result) -> list[Payment]:
        return [it for it in self.payments if it.result == result]

    def paid_twice(self) -> list[Payment]:
        return [it for it in self.payments if len(self.ids(it)) > 1 or len(self.charges(it)) > 1]

    def broken_promises(self) -> list[str]:
        open_payments = self.having("needs a person")
        graceful = [it for it in open_payments if it.cause in GRACEFUL]
        forbidden = {
            "paid twice": self.paid_twice(),
            "refused": self.having("refused"),
            "got a response without its row": [
                it for it in self.having("paid") if self.ids(it) != [it.number]
            ],
        }
        if self.row == "expect_continue":
            forbidden["need a person after a graceful restart"] = graceful
        if self.provider:
            forbidden["have other charges than their rows name"] = [
                it
                for it in self.payments
                if self.charges(it) != [self.booked_charges[row] for row in self.ids(it)]
            ]
            forbidden["sent the provider a key with other parameters"] = [
                it for it in self.payments if it.reference in self.provider.refused
            ]
        if self.row not in ["defaults", "expect_continue"]:
            # With the checks above, each payment then has exactly one row.
            forbidden["need a person"] = open_payments
            forbidden["got a stored 5xx"] = self.having("stored 5xx")
        broken = [self.describe(what, found) for what, found in forbidden.items() if found]
        if self.unknown_keys != len(open_payments):
            broken.append(f"{self.unknown_keys} unknown keys for {len(open_payments)} payments")
        if self.row == "defaults" and self.faults[GRACEFUL[0]] and not graceful:
            broken.append("no graceful restart left an unknown key, so the test is too gentle")
        return [f"{self.row}: {it}" for it in broken]

    def describe(self, what: str, payments: list[Payment]) -> str:
        shown = [
            f"  {it.reference} {self.ids(it)} {self.charges(it)} {it.history}"
            for it in payments[:MAX_SHOWN]
        ]
        return "\n".join([f"{len(payments)} {what}", *shown])

    def cells(self) -> list[object]:
        open_payments = self.having("needs a person")
        return [
            self.row,
            self.faults.total(),
            len(self.payments),
            len(self.paid_twice()),
            len(open_payments),
            sum(not self.ids(it) for it in open_payments),
            len(self.having("stored 5xx")),
            sum(map(len, self.booked.values())),
            *([len(self.provider.keys), self.provider.repeats] if self.provider else ["", ""]),
        ]


def table(head: Sequence[str], rows: Sequence[Sequence[object]]) -> str:
    lines = [f"| {' | '.join(map(str, cells))} |" for cells in [head, *rows]]
    return "\n".join([lines[0], "|---|" + "--:|" * (len(head) - 1), *lines[1:]])


def tables(weeks: list[Week]) -> str:
    head = ["set-up", "faults", "payments", "paid twice", "need a person", "of those, never ran"]
    head += ["stored 5xx", "rows", "charges", "repeated calls"]
    totals = table(head, [week.cells() for week in weeks])
    counts = [Counter(str(it.cause) for it in week.having("needs a person")) for week in weeks]
    causes = sorted(set(weeks[0].faults).union(*counts))
    rows = [[cause, *(count[cause] for count in counts)] for cause in causes]
    return totals + "\n\n" + table(["need a person after", *(it.row for it in weeks)], rows)

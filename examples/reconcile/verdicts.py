"""Sorts each spoiled key into one of three kinds: it ran, it has no row, or it needs a person."""

import re
from collections import defaultdict
from dataclasses import dataclass

from evidence import Evidence, Payment, overlaps
from export import Row
from keys import Key

# An empty cell, a number that a spreadsheet has rounded, or text in another encoding.
DAMAGED_CELL = re.compile(r"^$|^\d([.,]\d+)?E\+\d+$|\ufffd")


@dataclass(frozen=True)
class Ran:
    row: Row


@dataclass(frozen=True)
class Absent:
    pass


@dataclass(frozen=True)
class Check:
    why: str


Verdict = Ran | Absent | Check


def judge(key: Key, evidence: Evidence) -> Verdict:
    if key.awaits_retry:
        return Check("the gateway will send its next retry again")
    if not key.reference:
        return Check("the key has no such reference")
    if not evidence.incident.is_sole_owner(key):
        return Check("another key has this reference, or a similar one")
    events = evidence.of(key)
    if not events:
        if key.may_have_run:
            return Check("no row, but the gateway knows that it may have run")
        return Absent()

    payments: defaultdict[str, Payment] = defaultdict(list)
    for event in events:
        if event.row.may_be_cut:
            return Check("its row may be cut off, because the export has no final newline")
        if event.row.reference not in (key.reference, ""):
            return Check("a row has a similar reference, but not the same")
        if not event.row.id or event.row.id in evidence.shared_ids:
            return Check("a payment has no id of its own")
        if not event.time:
            return Check("a row's time is unreadable or ambiguous")
        payments[event.row.id].append((event.time, event.row))
    live = [payment for payment in payments.values() if not evidence.has_failed(payment)]
    if not live:
        return Check("only failed payments")
    if len(live) > 1:
        return Check("several payments, or a payment and its refund")
    return _judge_payment(key, sorted(live[0], key=lambda event: event[0].start), evidence)


def _judge_payment(key: Key, payment: Payment, evidence: Evidence) -> Verdict:
    """Judges the only payment of a key that didn't fail. Its rows are sorted by time."""
    began, _ = payment[0]
    if not overlaps(began, *evidence.incident.attempt(key)):
        side = "before" if began.start < key.begun else "after"
        return Check(f"the payment began {side} this attempt")
    paid = [(time, row) for time, row in payment if row.status in evidence.layout.paid]
    if not paid:
        return Check("pending, refunded or another status")
    if len({(time, row.status) for time, row in paid}) > len({row.status for _, row in paid}):
        return Check("several payments with one id")
    paid_at, paid_row = paid[0]
    for time, row in payment:
        is_earlier_step = row.status not in evidence.layout.failed and (
            time.start < paid_at.start
            or (time.start == paid_at.start and row.status in evidence.usual_statuses)
        )
        if row.status not in evidence.layout.paid and not is_earlier_step:
            return Check("paid, but also refunded, failed or in another status")
    if any(row.is_refund or row.refund_signs - evidence.harmless_signs for _, row in payment):
        return Check("paid, but another column shows a refund")
    if key.has_5xx:
        return Check("paid, but its client gets a stored 5xx, so never release it; tell the caller")
    if any(DAMAGED_CELL.search(cell) for cell in paid_row.response):
        return Check("a cell for the response is empty, rounded or not UTF-8")
    return Ran(paid_row)

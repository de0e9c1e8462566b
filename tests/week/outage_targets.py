"""What `--check` demands of each row."""

from outage_incidents import HEALING
from outage_row import MAX_RECOVERY_SECONDS, Row


def targets(row: Row) -> dict[str, bool]:
    """Returns whether the row meets each of its targets."""
    if row.why_not_run:
        return {"the row has run": False}
    if row.setup == "direct":
        return {}
    return of_each_row(row) | of_incident(row)


def of_each_row(row: Row) -> dict[str, bool]:
    counts = row.counts()
    spoiled = {it.order for it in row.payments if it.is_spoiled}
    met = {
        "no payment runs twice": counts.second_runs == 0,
        "each payment is spoiled, or confirmed and charged": all(
            it.is_spoiled or (it.is_confirmed and row.api.charges[it.order]) for it in row.payments
        ),
        "the ledger lists exactly the spoiled keys": row.left == spoiled,
    }
    # In the other two, each good payment should succeed at its first try.
    if row.incident_name not in ("slow", "batch"):
        met["clients notice the incident"] = bool(row.disturbed())
    if row.setup not in ("keeps-keys", *HEALING):
        met["no key reaches the API twice"] = set(row.api.calls.values()) == {1}
    if row.incident.is_outage:
        met["new keys pass in time"] = counts.recovery_seconds <= MAX_RECOVERY_SECONDS
    if any(row.is_good(it) for it in row.payments):
        met["no good payment is refused"] = counts.good_refused == 0
    return met


def of_incident(row: Row) -> dict[str, bool]:
    counts = row.counts()
    payments, spoiled, left = counts.payments, counts.spoiled, counts.left_to_a_person
    match row.incident_name, row.setup:
        case "500" | "502", "init" if not row.is_quiet:
            return {"95 % end right": counts.right >= 0.95 * payments}
        case "500" | "502", "resend-500" | "receipts" if not row.is_quiet:
            return {"at most 0.5 % are left to a person": left <= 0.005 * payments}
        case "500" | "502", "receipts":
            return {"most payments end right": counts.right > payments / 2}
        case "confirm", _:
            return {"at most 5 % are spoiled": spoiled <= 0.05 * payments}
        case "one-server", _:
            return {"at most a tenth are spoiled": spoiled <= 0.1 * payments}
        case "steady-500" | "steady-502" | "seventh", "resend-500" | "receipts":
            return {"no key is left to a person": left == 0}
        case (
            ("502" | "restart" | "503", "keeps-keys") | ("503", "receipts") | ("slow" | "batch", _)
        ):
            return {"no good key is spoiled": spoiled == 0}
        case _:
            return {}

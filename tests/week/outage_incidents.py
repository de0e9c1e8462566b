"""The incidents of the benchmark, and the set-ups that meet each."""

from dataclasses import dataclass, field

# The operations of the API, all under one route. A payment is a charge, unless it has two steps.
PATHS = {
    "charge": "/v1/charges",
    "confirm": "/v1/charges/ch_{number}/confirm",
    "refund": "/v1/charges/ch_{number}/refunds",
}


@dataclass(frozen=True)
class Incident:
    seconds: int
    # The set-ups that get the full rate, and those that get the rate of a quiet route.
    setups: list[str]
    quiet_setups: list[str] = field(default_factory=list)
    # How a call fails. For a 502, the API breaks the connection, and nginx is in front of it.
    status: int = 500
    # The operation that meets the incident. The others stay healthy.
    operation: str = "charge"
    # Whether each call of that operation fails.
    is_outage: bool = False
    servers: int = 1


# With these set-ups, an incident should need no person.
HEALING = ["resend-500", "receipts"]
EVERYDAY = ["init", "keeps-keys", *HEALING]

# The longest come first, so that no place is idle at the end.
INCIDENTS = {
    # With `health` and `not-sent`, each waiting client retries every second. At the full rate,
    # that is too much for two cores.
    "500": Incident(
        120,
        ["direct", "init", *HEALING],
        ["init", "health", "keeps-keys", "receipts"],
        is_outage=True,
    ),
    "502": Incident(
        120,
        ["direct", "init", *HEALING],
        ["init", "health", "keeps-keys", "not-sent", "receipts"],
        status=502,
        is_outage=True,
    ),
    # Only the second step of each payment fails.
    "confirm": Incident(120, ["init", "receipts"], operation="confirm", is_outage=True),
    # Each call takes 35 to 55 seconds.
    "slow": Incident(120, ["direct", "init"]),
    # One call in 200 fails. Every second one of those has charged first.
    "steady-500": Incident(120, ["init", *HEALING]),
    "steady-502": Incident(120, ["init", *HEALING], status=502),
    # All refunds fail, beside healthy charges. Only the charges are fewer on a quiet route.
    "refunds": Incident(60, ["init"], ["init"], operation="refund", is_outage=True),
    # One of two servers fails each call at once.
    "one-server": Incident(60, EVERYDAY, servers=2),
    # A tenth of the calls fail.
    "random": Incident(60, ["direct", "init"]),
    # The API's database is down.
    "database": Incident(20, EVERYDAY, is_outage=True),
    # The API restarts behind nginx.
    "restart": Incident(20, EVERYDAY, status=502, is_outage=True),
    # The first call of each seventh payment fails.
    "seventh": Incident(30, EVERYDAY),
    # Each call of one caller's batch fails.
    "batch": Incident(30, ["direct", "init"]),
    # One call fails.
    "503": Incident(5, ["direct", "init"], ["keeps-keys", "receipts"], status=503),
}

"""The set-ups that the week compares, and their gateways."""

import json
import os
from typing import Any

from processes import STACKS, WORK, Server, create_ledger
from wire import send

REQUEST_TIMEOUT_SECONDS = 3
# With `expect_continue`, a held body is sent after half of the timeout. A graceful restart must
# close the server's queue before that, even on a busy machine.
HELD_BODY_TIMEOUT_SECONDS = 12

PROBE = {
    "request": "GET /v1/payments?reference={ref.order}",
    "host": "127.0.0.1",
    "headers": {"X-Account": "support"},
    "list": "/data",
    "key": "/reference",
    "caller": "/account",
    "created": "/created",
    "answers": [{"when": {"/amount": 1999}, "status": 201}],
    "release_after": f"{2 * REQUEST_TIMEOUT_SECONDS}s",
}

# The route's `idempotency`. Each gateway has its own port, and so its own `Host`.
DEFAULTS = {"scope": ["X-Account"], "namespace": "payments", "fingerprint": {"host": "ignore"}}

# The servers of the rows that use the packages.
SHOPS = {"packages": STACKS} | {stack: [stack, stack] for stack in STACKS}

# What each row adds to the route's `idempotency`.
ROWS: dict[str, dict[str, object]] = {
    "defaults": {},
    "expect_continue": {"expect_continue": True},
    "probe": {
        "references": {"order": "/reference"},
        "responses": {"500": "unknown"},
        "probe": PROBE,
    },
    **{row: {"receipts": True} for row in ["receipts", *SHOPS]},
}


class Gateway(Server):
    def __init__(self, row: str, port: int, applications: list[Server]) -> None:
        name, self.admin_port = f"{row}-gateway-{port}", port + 1
        zookeeper = {
            "servers": os.environ["ONCEGATE_TEST_ZK"].split(","),
            "root": f"/{row}",
            "session_timeout": "8s",
            "tick_time": "500ms",
        }
        holds_bodies = "expect_continue" in ROWS[row]
        timeout_seconds = HELD_BODY_TIMEOUT_SECONDS if holds_bodies else REQUEST_TIMEOUT_SECONDS
        upstream = {
            "endpoints": [f"http://127.0.0.1:{it.port}" for it in applications],
            # `least_requests` would spare a server whose queue grows.
            "balance": "round_robin",
            "request_timeout": f"{timeout_seconds}s",
        }
        route = {
            "name": "payments",
            "match": {"path_prefix": "/v1/payments"},
            "upstream": "payments",
            "idempotency": DEFAULTS | ROWS[row],
        }
        config = {
            # The applications take `X-Account` for the caller's credential.
            "allow": ["admin-without-token", "scope-forgeable"],
            "listen": {"address": f"127.0.0.1:{port}"},
            "admin": {"address": f"127.0.0.1:{self.admin_port}"},
            "key_secret": "a-secret-that-only-this-test-ever-uses",
            "ledger": {"kind": "zookeeper", "zookeeper": zookeeper},
            "upstreams": {"payments": upstream},
            "routes": [route],
        }
        file = WORK / f"{name}.yaml"
        file.write_text(json.dumps(config, indent=2))
        create_ledger(file)
        super().__init__(
            name, port, [os.environ["ONCEGATE_BIN"], "serve", "--config", str(file)], {}
        )
        self.ready_port, self.ready_path, self.ready_status = self.admin_port, "/readyz", 200

    def unknown_keys(self) -> list[Any]:
        keys: list[Any] = []
        path = first = "/api/v1/keys?state=unknown&limit=1000"
        while True:
            page = send(self.admin_port, "GET", path).json()
            keys += page["keys"]
            if not page["next"]:
                return keys
            path = f"{first}&after={page['next']}"

"""The failing API of the benchmark, which counts what it has run."""

import asyncio
import json
import random
from collections import Counter
from contextlib import closing, suppress
from functools import partial
from typing import NamedTuple

from outage_incidents import INCIDENTS
from outage_peers import message, read

CALL_SECONDS = 0.1
BAD_CALLER = "merchant-with-a-bad-batch"
CALLS_PER_STEADY_ERROR = 200
# The API doesn't send this status. It breaks the connection, and nginx sends it.
BROKEN = 502


class Call(NamedTuple):
    order: str
    operation: str
    headers: dict[str, str]
    port: int
    # Counts the calls since the incident began. It is 0 at other times.
    position: int


class Api:
    """Counts the calls and the charges of each order. Its servers share one database."""

    def __init__(self, ports: list[int], incident: str, setup: str) -> None:
        self.ports, self.name, self.incident = ports, incident, INCIDENTS[incident]
        self.keeps_keys = setup in ("keeps-keys", "resend-500")
        # After a 500, such an API has charged nothing, and has forgotten the key.
        self.rolls_back = setup == "resend-500"
        self.is_failing = False
        self.calls, self.charges = Counter[str](), Counter[str]()
        self.calls_in_incident = 0
        self.kept: set[str | None] = set()
        self.random = random.Random(1)
        self.servers: list[asyncio.Server] = []

    async def listen(self) -> None:
        for port in self.ports:
            serve = partial(self.serve, port)
            self.servers.append(await asyncio.start_server(serve, "127.0.0.1", port, backlog=1024))

    def close(self) -> None:
        while self.servers:
            self.servers.pop().close()

    def fail(self) -> None:
        self.is_failing = True
        if self.incident.is_outage and self.incident.status == BROKEN:
            self.close()

    async def repair(self) -> None:
        self.is_failing = False
        if not self.servers:
            await self.listen()

    def is_down(self, operation: str) -> bool:
        return self.is_failing and self.incident.is_outage and operation == self.incident.operation

    async def serve(
        self, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        # The end of the benchmark cancels idle connections, which Python 3.11 would log.
        with closing(writer), suppress(OSError, EOFError, asyncio.CancelledError):
            while True:
                path, headers, body = await read(reader)
                if path == "/healthz":
                    order = None
                    status = self.incident.status if self.is_down("charge") else 200
                else:
                    order = json.loads(body)["order_id"]
                    status = await self.run(self.count(order, headers, port))
                if status == BROKEN:
                    return
                echo = {name: it for name, it in headers.items() if name == "idempotency-receipt"}
                writer.write(message(f"HTTP/1.1 {status} Done", echo, {"order_id": order}))

    def count(self, order: str, headers: dict[str, str], port: int) -> Call:
        self.calls[order] += 1
        self.calls_in_incident += self.is_failing
        position = self.calls_in_incident if self.is_failing else 0
        return Call(order, order.partition("-")[0], headers, port, position)

    async def run(self, call: Call) -> int:
        if self.fails_before_charge(call):
            return self.incident.status
        key = call.headers.get("idempotency-key" if self.keeps_keys else "idempotency-receipt")
        if key is not None and key in self.kept:
            return 201
        self.kept.add(key)
        self.charges[call.order] += 1
        is_slow = self.is_failing and self.name == "slow"
        await asyncio.sleep(self.random.uniform(35, 55) if is_slow else CALL_SECONDS)
        if not self.fails_after_charge(call):
            return 201
        if self.rolls_back and self.incident.status == 500:
            self.kept.remove(key)
            self.charges[call.order] -= 1
        return self.incident.status

    def fails_before_charge(self, call: Call) -> bool:
        if call.headers["x-api-key"] == BAD_CALLER:
            return True
        if not self.is_failing:
            return False
        match self.name:
            case "steady-500" | "steady-502":
                return self.is_steady_error(call) and not self.fails_after_charge(call)
            case "one-server":
                return call.port == self.ports[0]
            case "random":
                return self.random.random() < 0.1
            case "seventh":
                return self.calls[call.order] == 1 and len(self.calls) % 7 == 0
            case "503":
                return call.position == 1
            case _:
                return self.is_down(call.operation)

    def fails_after_charge(self, call: Call) -> bool:
        if self.is_steady_error(call):
            return call.position // CALLS_PER_STEADY_ERROR % 2 == 0
        # The call was running when the outage began.
        return self.is_down(call.operation)

    def is_steady_error(self, call: Call) -> bool:
        is_due = call.position > 0 and call.position % CALLS_PER_STEADY_ERROR == 0
        return is_due and self.name in ("steady-500", "steady-502")

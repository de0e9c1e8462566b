"""The clients of the failing API. They use asyncio, because thousands of payments wait at once."""

import asyncio
import json
import random
from contextlib import closing, suppress
from dataclasses import dataclass, field

from outage_incidents import PATHS

# As in the loop of docs/use-cases/write-a-client.md.
DEADLINE_SECONDS, TIMEOUT_SECONDS, MAX_PAUSE_SECONDS = 600, 60, 30
# The gateway's errors about a payment that it has sent. Its other errors are refusals.
LOST = {"outcome-unknown", "upstream-timeout", "upstream-interrupted", "session-lost"}
SENT = LOST | {"in-progress"}


async def read(reader: asyncio.StreamReader) -> tuple[str, dict[str, str], bytes]:
    """Returns the path of a request or the status of a response, the headers and the body."""
    first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
    parts = (line.partition(":") for line in lines)
    headers = {name.lower(): value.strip() for name, _, value in parts}
    body = await reader.readexactly(int(headers.get("content-length", 0)))
    return first.split()[1], headers, body


def message(first: str, headers: dict[str, str], body: object) -> bytes:
    text = json.dumps(body)
    headers = headers | {"Content-Type": "application/json", "Content-Length": str(len(text))}
    lines = [f"{name}: {value}" for name, value in headers.items()]
    return "\r\n".join([first, *lines, "", text]).encode()


@dataclass
class Payment:
    """One key, with all its tries."""

    operation: str
    number: int
    caller: str
    # Counts from the start of the incident.
    start_seconds: float = 0
    # What each try got: the API's status, or the code of the gateway's error.
    tries: list[str] = field(default_factory=list)
    is_confirmed: bool = False
    is_spoiled: bool = False
    was_refused: bool = False

    @property
    def order(self) -> str:
        """Is also the key."""
        return f"{self.operation}-{self.number}"

    async def pay(self, ports: list[int]) -> None:
        """Retries like the loop in docs/use-cases/write-a-client.md. Each try goes to a random port."""
        pause = 1
        with suppress(TimeoutError):
            async with asyncio.timeout(DEADLINE_SECONDS):
                while (retry_after := await self.attempt(random.choice(ports))) is not None:
                    seconds = int(retry_after) if retry_after.isdigit() else pause
                    await asyncio.sleep(seconds + random.random())
                    pause = min(pause * 2, MAX_PAUSE_SECONDS)

    async def attempt(self, port: int) -> str | None:
        """Returns `Retry-After`, which can be empty, or None if the client should stop."""
        own = {"Host": "api.example.com", "X-Api-Key": self.caller, "Idempotency-Key": self.order}
        path = PATHS[self.operation].format(number=self.number)
        request = message(f"POST {path} HTTP/1.1", own, {"order_id": self.order, "amount": 500})
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                reader, writer = await asyncio.open_connection("127.0.0.1", port)
                with closing(writer):
                    writer.write(request)
                    result, headers, body = await read(reader)
        except (OSError, EOFError):
            self.tries.append("no response")
            return ""
        status = int(result)
        if headers.get("idempotency-error-source") == "gateway":
            result = json.loads(body)["code"]
            self.was_refused |= result not in SENT
        self.tries.append(result)
        usual_advice = "true" if status in (408, 429) or status >= 500 else "false"
        if headers.get("x-should-retry", usual_advice) == "true":
            return headers.get("retry-after", "")
        self.is_confirmed = status == 201 and json.loads(body)["order_id"] == self.order
        self.is_spoiled = status >= 500 or result in LOST
        return None

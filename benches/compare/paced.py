"""Sends payments with new keys at a steady rate, and prints that rate, the median and the 99th
percentile of their latency in microseconds.

    paced.py PORT RATE COUNT NONCE

Each payment has a fixed time, and its latency counts from then. If all connections are busy, it
gets a new one. So a stall of the server counts for every payment that falls into it.
"""

import gc
import re
import select
import socket
import statistics
import sys
import time

BODY = b'{"amount": 1999, "currency": "eur"}'
TIMEOUT_SECONDS = 10
# The gateway closes a connection that is idle for long, such as one that only a stall has needed.
MAX_IDLE_SECONDS = 5


def request(key: str) -> bytes:
    head = (
        "POST /v1/charges HTTP/1.1\r\nHost: bench\r\nX-Api-Key: bench\r\n"
        f"Idempotency-Key: {key}\r\nContent-Type: application/json\r\n"
        f"Content-Length: {len(BODY)}\r\n\r\n"
    )
    return head.encode() + BODY


def is_whole(response: bytes) -> bool:
    head, separator, body = response.partition(b"\r\n\r\n")
    if not separator:
        return False
    length = re.search(rb"(?im)^content-length: *(\d+)", head)
    if not head.startswith(b"HTTP/1.1 200 ") or not length:
        sys.exit(f"paced.py: a payment failed: {response!r}")
    return len(body) >= int(length[1])


def latencies(port: int, rate: int, count: int, nonce: str) -> list[float]:
    # Each idle connection, with the time of its last response.
    idle: list[tuple[socket.socket, float]] = []
    # The time of each open payment, and what has arrived of its response.
    busy: dict[socket.socket, tuple[float, bytes]] = {}
    seconds: list[float] = []
    start, sent = time.monotonic(), 0
    while len(seconds) < count:
        due = start + sent / rate
        wait = max(0, due - time.monotonic()) if sent < count else TIMEOUT_SECONDS
        readable, _, _ = select.select(busy, [], [], wait)
        if sent == count and not readable:
            sys.exit(f"paced.py: {len(busy)} payments got no response")
        for connection in readable:
            began, response = busy.pop(connection)
            more = connection.recv(65536)
            if not more:
                sys.exit("paced.py: the server closed a connection")
            if is_whole(response + more):
                seconds.append(time.monotonic() - began)
                idle.append((connection, time.monotonic()))
            else:
                busy[connection] = began, response + more
        if sent < count and time.monotonic() >= due:
            while idle and time.monotonic() - idle[0][1] > MAX_IDLE_SECONDS:
                idle.pop(0)[0].close()
            connection = idle.pop()[0] if idle else socket.create_connection(("127.0.0.1", port))
            connection.sendall(request(f"{nonce}-{sent}"))
            busy[connection] = due, b""
            sent += 1
    return seconds


def main() -> None:
    port, rate, count = map(int, sys.argv[1:4])
    # A collection would count as latency.
    gc.disable()
    start = time.monotonic()
    seconds = latencies(port, rate, count, sys.argv[4])
    reached = count / (time.monotonic() - start)
    percentiles = statistics.quantiles(seconds, n=100)
    print(f"{reached:.0f} {percentiles[49] * 1e6:.0f} {percentiles[98] * 1e6:.0f}")


if __name__ == "__main__":
    main()

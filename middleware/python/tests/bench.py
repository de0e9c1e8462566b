"""Prints the median latency of one INSERT, in alternating requests with and without the package."""

import secrets
import time
from contextlib import closing
from statistics import median

from harness import App

WARM_UP, REQUESTS = 100, 1000


def milliseconds(app: App) -> float:
    start = time.perf_counter()
    reply = app.post("", {"ref": "bench"}, {"Idempotency-Receipt": secrets.token_hex(32)})
    assert reply.status == 201, app.log()
    return (time.perf_counter() - start) * 1000


for stack in [("app_django", "wsgi"), ("app_sync", "psycopg2"), ("app_async", "asyncpg")]:
    with closing(App(*stack, "without")) as plain, closing(App(*stack, "default")) as protected:
        pairs = [(milliseconds(plain), milliseconds(protected)) for _ in range(WARM_UP + REQUESTS)]
    before, after = map(median, zip(*pairs[WARM_UP:]))
    print(
        f"{stack[0]:10}  without {before:.2f} ms  with {after:.2f} ms  {after / before:.2f} times"
    )

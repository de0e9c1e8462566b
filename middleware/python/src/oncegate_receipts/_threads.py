"""Carries the receipt into thread pools, whose writes would otherwise escape it unnoticed."""

import functools
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from ._attempt import CURRENT


@functools.cache
def follow_into_executors() -> None:
    original = ThreadPoolExecutor.submit

    def submit(
        pool: ThreadPoolExecutor, work: Callable[..., Any], /, *args: Any, **options: Any
    ) -> Future[Any]:
        attempt = CURRENT.get()
        if attempt is None:
            return original(pool, work, *args, **options)

        def run() -> Any:
            token = CURRENT.set(attempt)
            try:
                return work(*args, **options)
            finally:
                CURRENT.reset(token)

        return original(pool, run)

    setattr(ThreadPoolExecutor, "submit", submit)

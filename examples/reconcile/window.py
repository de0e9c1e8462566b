"""Limits a run to the keys of a period, and finds the part of it whose keys have expired."""

from argparse import ArgumentTypeError
from dataclasses import dataclass
from math import inf

from errors import Refused
from keys import MARGIN_SECONDS, MIN_CONTROLS, Key, seconds, utc

# That of `retention.completed`, for a list without a completed key.
DEFAULT_RETENTION_SECONDS = 24 * 3600


@dataclass(frozen=True)
class Window:
    """The end is not a part of it, so that each key is in exactly one of consecutive windows."""

    start: float
    end: float

    @property
    def is_whole_list(self) -> bool:
        return (self.start, self.end) == (-inf, inf)

    def select(self, keys: list[Key], route: str, source_rows: int | None) -> list[Key]:
        """The route's keys in this window."""
        own = [key for key in keys if key.route == route]
        if self.start > self.end:
            raise Refused(f"--from, {utc(self.start)}, is later than --until; check the clock")
        if not own:
            # After a day without payments, all keys have expired. A mistyped route looks the same,
            # so there must be no payment, and no key that the right route would have to judge.
            open_keys = (key for key in keys if key.is_spoiled or key.state == "in_progress")
            if source_rows == 0 and not any(self.start <= it.since < self.end for it in open_keys):
                return []
            raise Refused(f"the list has no key of the route {route!r}; check --route")
        listed = min(key.listed for key in own)
        # An age is in whole seconds.
        if listed + 1 < self.end < inf:
            raise Refused(
                f"the list is from {utc(listed)}, which is before --until; "
                "list the keys again, and check the clocks"
            )
        return [key for key in own if self.start <= key.since < self.end]

    def is_quiet(self, keys: list[Key], route: str) -> bool:
        """Whether even a correct export of this time can have too few controls."""
        own = [key for key in keys if key.route == route]
        start, end = self.start - MARGIN_SECONDS, self.end + MARGIN_SECONDS
        paid = {it.reference or it.id for it in own if it.has_succeeded and start <= it.since < end}
        retried = {key.reference for key in own if not key.has_succeeded}
        return self.end < inf and len(paid - retried) < MIN_CONTROLS

    def gap(self, keys: list[Key], route: str) -> str | None:
        """Describes the part of the window whose stored 5xx had expired before the list."""
        own = [key for key in keys if key.route == route]
        completed = [key for key in own if key.state == "completed"]
        samples = [key for key in completed if key.has_5xx] or completed
        retention = min((key.expires - key.since for key in samples), default=inf)
        if retention == inf:
            retention = DEFAULT_RETENTION_SECONDS
        oldest = max((key.listed for key in own), default=-inf) - retention
        if not -inf < self.start < oldest:
            return None
        return (
            f"The stored 5xx from {utc(self.start)} to {utc(min(oldest, self.end))} have expired, "
            "so no run has judged them. Find that time's errors in the gateways' logs."
        )


def time_option(text: str) -> float:
    try:
        return seconds(text.strip())
    except ValueError as error:
        raise ArgumentTypeError(f"{text!r} is not a time like 2026-12-30T06:00:00Z") from error

"""Reads the times of an export. The controls reveal the order of a date's parts and the zone."""

import re
from collections import Counter
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import lru_cache

from errors import Refused
from keys import MIN_CONTROLS

ORDERS = ("ymd", "dmy", "mdy")
MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
# Each time zone is a multiple of a quarter of an hour away from UTC.
ZONE_STEP_SECONDS = 900
MAX_OFFSET_SECONDS = 14 * 3600
# How far a control's row may be from its key, after the offset, to be evidence of that offset.
MAX_GAP_SECONDS = 120
# A longer cell is no time, and would keep the pattern busy.
MAX_TIME_CHARACTERS = 100

UNIX_TIME = re.compile(r"(\d{10})(?:\d{3}|\.\d+)?")
DATE_AND_TIME = re.compile(
    r"(?P<date>.+?)[\st_](?P<hour>\d\d?):(?P<minute>\d\d)(?::(?P<second>\d\d)(?:[.,]\d+)?)?"
    r"\s*+(?:(?P<half>[ap])\.?m\.?)?"
    r"\s*+[a-z]{0,5}\s*+(?:(?P<sign>[+-])(?P<zone_hours>\d\d?):?(?P<zone_minutes>\d\d)?)?"
)


@dataclass(frozen=True, slots=True)
class Span:
    """The earliest and the latest Unix time that a cell can mean."""

    start: float
    end: float


@dataclass(frozen=True)
class Clock:
    # On a day like 05/05, the controls fit more than one order.
    orders: tuple[str, ...]
    offset_seconds: int

    def read(self, text: str) -> set[Span]:
        """Returns no span if the text is unreadable, and several if it is ambiguous."""
        spans = (_parse(text, order, self.offset_seconds) for order in self.orders)
        return {span for span in spans if span}


def calibrate(controls: list[tuple[list[float], list[str]]]) -> Clock | None:
    """Finds the clock on which most controls agree, from the times of their keys and their rows."""
    ballots = Counter(_fitting_clocks(times, texts) for times, texts in controls)
    votes = Counter(clock for ballot in ballots.elements() for clock in ballot)
    most = max(votes.values(), default=0)
    if most < MIN_CONTROLS:
        return None
    # If the steps of each order are an hour apart, two zones fit equally well.
    offset = min((it for (_, it), count in votes.items() if count == most), key=abs)
    dissent = Counter(
        clock
        for ballot in ballots.elements()
        if all(it != offset for _, it in ballot)
        for clock in ballot
    )
    if others := {it for (_, it), count in dissent.items() if count >= MIN_CONTROLS}:
        zones = " and ".join(map(zone_name, sorted({offset, *others})))
        raise Refused(f"the controls fit the time zones {zones}; export the times in UTC")
    return Clock(tuple(order for order in ORDERS if votes[order, offset] == most), offset)


def _fitting_clocks(key_times: list[float], texts: list[str]) -> frozenset[tuple[str, int]]:
    """Each date order and offset that puts a payment's first row at the time of one of its keys."""
    clocks = set()
    for order in ORDERS:
        starts = [span.start for text in texts if (span := _parse(text, order, 0))]
        for completed in key_times if starts else ():
            gap = min(starts) - completed
            offset = round(gap / ZONE_STEP_SECONDS) * ZONE_STEP_SECONDS
            if abs(offset) <= MAX_OFFSET_SECONDS and abs(gap - offset) <= MAX_GAP_SECONDS:
                clocks.add((order, offset))
    return frozenset(clocks)


def zone_name(offset_seconds: int) -> str:
    return f"UTC{offset_seconds / 3600:+g}"


def _parse(text: str, order: str, offset_seconds: int) -> Span | None:
    if len(text) > MAX_TIME_CHARACTERS:
        return None
    if unix := UNIX_TIME.fullmatch(text):
        start = int(unix[1]) - offset_seconds
        return Span(start, start + 1)
    parts = DATE_AND_TIME.fullmatch(text.lower())
    if not parts or (midnight := _midnight(parts["date"], order)) is None:
        return None
    hour, minute, second = int(parts["hour"]), int(parts["minute"]), int(parts["second"] or 0)
    if hour > (12 if parts["half"] else 23) or minute > 59 or second > 60:
        return None
    if parts["half"]:
        hour = hour % 12 + (12 if parts["half"] == "p" else 0)
    if parts["sign"]:
        zone = int(parts["zone_hours"]) * 3600 + int(parts["zone_minutes"] or 0) * 60
        offset_seconds += zone if parts["sign"] == "+" else -zone
    start = midnight + hour * 3600 + minute * 60 + second - offset_seconds
    return Span(start, start + (1 if parts["second"] else 60))


@lru_cache(maxsize=4096)
def _midnight(date: str, order: str) -> int | None:
    words = re.findall(r"\d+|[a-z]{3,}", date)
    if len(words) != len(order):
        return None
    year, month, day = (words[order.index(part)] for part in "ymd")
    try:
        return int(
            datetime(
                int(year) + (2000 if len(year) == 2 else 0),
                MONTHS.index(month[:3]) + 1 if month.isalpha() else int(month),
                int(day),
                tzinfo=UTC,
            ).timestamp()
        )
    except (ValueError, OverflowError):
        return None

"""Decides for which keys a missing row counts, and finds signs that an export lacks payments."""

from datetime import UTC, datetime
from itertools import groupby

from evidence import SKEW_SECONDS, Evidence, overlaps
from keys import MARGIN_SECONDS, MIN_CONTROLS, Key, Periods

# A run of keys without a row looks like a missing page if it is less likely than this.
MIN_CHANCE = 0.001
ASK_FOR_ROWS = "if the API was down, give a separate count, like COUNT(*), with --rows"


class Completeness:
    def __init__(self, evidence: Evidence, source_rows: int | None) -> None:
        self._evidence, self._incident, self._source_rows = evidence, evidence.incident, source_rows
        self._inside = Periods((times[0], times[-1]) for times in evidence.matched)
        beyond = Periods(
            (key.since, key.since)
            for key in evidence.missing_controls
            if not self._inside.touch(key.since, key.since)
        )
        # The keys whose time is in the export, with all the controls around them.
        self.covered = {
            key
            for key in self._incident.spoiled
            if self._is_spanned(key) and not beyond.touch(*self._incident.surroundings(key))
        }

    def _is_spanned(self, key: Key) -> bool:
        start, end = self._incident.reach(key)
        return any(
            times[MIN_CONTROLS - 1] < start and end < times[-MIN_CONTROLS]
            for times in self._evidence.matched
        )

    def needed_time(self, keys: list[Key]) -> str:
        """Says which export would cover these keys."""
        starts, ends = zip(*map(self._incident.reach, keys), strict=True)
        firsts, lasts = zip(*map(self._incident.surroundings, keys), strict=True)
        return (
            f"one export must span {_utc(min(firsts) - self._incident.timeout_seconds)} to "
            f"{_utc(max(lasts) + 60)}, with {MIN_CONTROLS} controls before {_utc(min(starts))} "
            f"and {MIN_CONTROLS} after {_utc(max(ends))}"
        )

    def doubts(self, keys: set[Key]) -> list[str]:
        """The reasons to think that the exports lack a payment of these covered keys."""
        evidence, incident, doubts = self._evidence, self._incident, []
        if not keys:
            return ["no key is within the export's time"]
        around = Periods(map(incident.surroundings, keys))
        if missing := [k for k in evidence.missing_controls if around.touch(k.since, k.since)]:
            doubts.append(
                f"{len(missing)} of {len(incident.controls)} controls are missing, such as "
                f"{missing[0].reference!r}; export all payments"
            )
        if lacking := [
            key
            for key in incident.declined
            if all(time.touch(key.since, key.since) for time in (around, self._inside))
            and not evidence.of(key)
        ]:
            doubts.append(
                f"{len(lacking)} keys that got a 402 are missing, such as "
                f"{lacking[0].reference!r}; export all statuses"
            )
        if lines := self._stray_lines(keys):
            doubts.append(
                f"{len(lines)} rows belong to no key, but each can be a key's payment; find out "
                f"whose they are: {', '.join(lines)}"
            )
        doubts += [
            f"{export.path} is sorted by status, so a row limit would hide whole statuses; "
            "export it in the order of time"
            for export in evidence.sorted_by_status
        ]
        if self._source_rows is None:
            doubts += self._gaps(keys)
        elif self._source_rows != len(evidence.distinct_rows):
            doubts.append(
                f"the source has {self._source_rows} rows, but the export has "
                f"{len(evidence.distinct_rows)} different ones; export and count the same time "
                "again, and never take --rows from the file"
            )
        return doubts

    def _stray_lines(self, keys: set[Key]) -> list[str]:
        # A stalled API can run a request long after its timeout.
        incident = Periods(
            (start - SKEW_SECONDS, end + MARGIN_SECONDS + SKEW_SECONDS)
            for start, end in map(self._incident.reach, keys)
        )
        return [
            line
            for line, spans in self._evidence.strays
            if not spans or any(incident.touch(span.start, span.end) for span in spans)
        ]

    def _gaps(self, covered: set[Key]) -> list[str]:
        """Finds runs of keys without a row that are too long for chance, given the other keys."""
        incident, evidence, gaps = self._incident, self._evidence, []
        keys = sorted(filter(incident.is_sole_owner, covered), key=lambda key: (key.begun, key.id))
        end = max(incident.attempt(key)[1] for key in covered)

        def has_row(key: Key) -> bool:
            start, _ = incident.attempt(key)
            return any(e.time and overlaps(e.time, start, end) for e in evidence.of(key))

        rowless = len(keys) - sum(map(has_row, keys))
        if rowless == len(keys):
            return [f"no key of the incident has a row; {ASK_FOR_ROWS}"]
        for have_rows, group in groupby(keys, key=has_row):
            run = list(group)
            # Adding one key of each kind keeps the share above 0 and below 1.
            share = (rowless - len(run) + 1) / (len(keys) - len(run) + 2)
            if not have_rows and len(keys) * share ** len(run) < MIN_CHANCE:
                gaps.append(
                    f"{len(run)} consecutive keys have no row, from {_utc(run[0].begun)} to "
                    f"{_utc(run[-1].begun)}, so a page may be missing; {ASK_FOR_ROWS}"
                )
        return gaps


def _utc(seconds: float) -> str:
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M:%S} UTC"

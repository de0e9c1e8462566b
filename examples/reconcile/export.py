"""Reads an export as providers, databases and spreadsheets save it. Each cell stays text."""

import codecs
import csv
import io
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import NamedTuple
from unicodedata import normalize

from errors import Refused

DELIMITERS = ",;\t|"
MAX_TITLE_LINES = 50
MAX_CELL_CHARACTERS = 1 << 24
# A user's pattern can take quadratic time, so a longer cell has no reference.
MAX_PATTERN_CHARACTERS = 4096
NO_SIGNS: frozenset[tuple[str, str]] = frozenset()
# These patterns apply to folded text.
REFUND = re.compile("refund(?!able)|chargeback|revers(al|ed)|erstatt|rembours|reembols")
# A payment that is "partially_refunded" or has "refund_failed" still holds money.
ONLY_A_REFUND = re.compile(
    "((payment|fully)[ _-])?"
    "(refund(ed)?|chargeback|revers(al|ed)|(rück)?erstatt(et|ung)|rembours(é|ement)|reembols(ad)?o)"
    "([ _-](succeeded|completed))?"
)
REFUND_TERMS = re.compile("deadline|until|policy|eligible|url")
NOTHING = re.compile(r"\W*|[^0-9]*0[^1-9]*|false|f|no?|none|null|nil|n/a|\\n|not?[ _-].*")
TOTALS = re.compile(r"((grand |sub)?totals?|sum|summe|gesamt)([: ].*)?|\(\d+ rows\)")


@dataclass(frozen=True)
class Layout:
    """The names of an export's columns, and the meaning of its statuses."""

    reference: str
    pattern: re.Pattern[str] | None
    id: str
    time: list[str]
    status: str
    paid: set[str]
    failed: set[str]
    response: list[str]


class Row(NamedTuple):
    line: int
    reference: str
    id: str
    status: str
    time: str
    # The cells of `Layout.response`.
    response: tuple[str, ...]
    # Whether the file ends in or before a cell that is read, without a newline.
    may_be_cut: bool
    # The reference before `Layout.pattern` is applied.
    reference_cell: str
    # Whether its status or its type says that it is a refund.
    is_refund: bool
    # The column and the text of each cell that may show a refund. All numbers count as one text.
    refund_signs: frozenset[tuple[str, str]]
    # A hash of all cells.
    digest: int


class Export:
    """A file of payments. Each iteration parses it again, so that few rows stay in memory."""

    def __init__(self, path: Path, layout: Layout) -> None:
        csv.field_size_limit(MAX_CELL_CHARACTERS)
        self.path, self._layout, self._bytes = path, layout, path.read_bytes()
        self._names = [layout.reference, layout.id, layout.status, *layout.time, *layout.response]
        self._delimiter, self._header_line, self._header = self._find_header()
        unfinished = (n for n, text in enumerate(self._lines(), 1) if not text.endswith("\n"))
        self._unfinished_line = next(unfinished, None)
        self.refund_columns = [
            name for name in self._header if REFUND.search(name) and not REFUND_TERMS.search(name)
        ]

    def __iter__(self) -> Iterator[Row]:
        places = [self._header.index(folded(name)) for name in self._names]
        first_response_cell = len(places) - len(self._layout.response)
        columns = list(enumerate(self._header))
        refunds = [n for n, name in columns if name in self.refund_columns]
        kinds = [places[2], *(n for n, name in columns if name.endswith(("type", "category")))]
        kinds = [n for n in kinds if n not in refunds]
        for line, record, cut_place in self._records():
            signs = [n for n in kinds if REFUND.search(record[n].casefold())]
            signs += [n for n in refunds if not NOTHING.fullmatch(folded(record[n]))]
            cells = [record[place].strip() for place in places]
            reference, payment, status = normalize("NFC", cells[0]), cells[1], cells[2]
            if self._layout.pattern:
                is_short = len(reference) <= MAX_PATTERN_CHARACTERS
                found = set(self._layout.pattern.findall(reference) if is_short else ())
                reference = found.pop() if len(found) == 1 else ""
            time, response = " ".join(cells[3:first_response_cell]), cells[first_response_cell:]
            row = Row(
                line,
                reference,
                payment,
                sys.intern(folded(status)),
                time,
                tuple(response),
                may_be_cut=cut_place is not None and cut_place <= max(places + refunds),
                reference_cell=cells[0],
                is_refund=any(ONLY_A_REFUND.fullmatch(folded(record[n])) for n in kinds),
                refund_signs=frozenset(
                    (self._header[n], "1" if re.search(r"\d", record[n]) else folded(record[n]))
                    for n in signs
                )
                or NO_SIGNS,
                digest=hash(tuple(record)),
            )
            if not _is_totals(row, record):
                yield row

    def _lines(self) -> Iterator[str]:
        is_utf16 = self._bytes.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        encoding = "utf-16" if is_utf16 else "utf-8-sig"
        # Another encoding does no harm in the columns that nothing reads.
        return io.TextIOWrapper(io.BytesIO(self._bytes), encoding, errors="replace")

    def _find_header(self) -> tuple[str, int, list[str]]:
        if not self._bytes.strip():
            raise Refused(f"{self.path} is empty; export it again")
        missing = self._names
        for line, text in enumerate(islice(self._lines(), MAX_TITLE_LINES + 1), 1):
            if "\0" in text:
                raise Refused(f"{self.path} is not text; save it as CSV in UTF-8")
            for delimiter in DELIMITERS:
                cells = next(csv.reader([text], delimiter=delimiter, skipinitialspace=True))
                header = [folded(cell) for cell in cells]
                lacking = [name for name in self._names if folded(name) not in header]
                missing = min(missing, lacking, key=len)
                if lacking:
                    continue
                for name in self._names:
                    if header.count(folded(name)) > 1:
                        raise Refused(f"{self.path} has the column {name!r} twice; rename one")
                return delimiter, line, header
        names = ", ".join(map(repr, dict.fromkeys(missing)))
        raise Refused(f"{self.path} has no column {names}; check the names, and that it is UTF-8")

    def _records(self) -> Iterator[tuple[int, list[str], int | None]]:
        """Yields each row's line, a cell for each column, and the column in which the file ends."""
        lines = islice(self._lines(), self._header_line, None)
        reader = csv.reader(lines, delimiter=self._delimiter, skipinitialspace=True, strict=True)
        width, line = len(self._header), self._header_line + 1
        try:
            for cells in reader:
                next_line = self._header_line + reader.line_num + 1
                if "".join(cells[width:]).strip():
                    raise csv.Error("the row has more cells than the header")
                if next_line > line + 1 and any(map(self._holds_rows, cells)):
                    raise csv.Error("a quote is not closed")
                if "".join(cells).strip() and not self._is_header(cells):
                    cut_place = len(cells) - 1 if next_line - 1 == self._unfinished_line else None
                    yield line, cells + [""] * (width - len(cells)), cut_place
                line = next_line
        except csv.Error as error:
            raise Refused(
                f"{self.path} is damaged in line {line}: {error}; export it again"
            ) from error

    def _holds_rows(self, cell: str) -> bool:
        """Whether a stray quote has taken the following rows into this cell."""
        return "\n" in cell and cell.count(self._delimiter) >= len(self._header) - 1

    def _is_header(self, cells: list[str]) -> bool:
        """Files that were joined repeat their header."""
        return all(folded(cell) == name for cell, name in zip(cells, self._header, strict=False))


def _is_totals(row: Row, record: list[str]) -> bool:
    """Whether the line has no time and no status, and either a label like "Total" or no ids."""
    if re.search(r"\d:\d|\d{10}", row.time) or (row.status and not TOTALS.fullmatch(row.status)):
        return False
    has_label = any(TOTALS.fullmatch(folded(cell)) for cell in record)
    return has_label or not (record[0] or row.id or row.reference_cell)


def folded(text: str) -> str:
    """Prepares a column's name or a status for a comparison that ignores case and spacing."""
    return " ".join(normalize("NFC", text).lstrip("\ufeff").split()).casefold()

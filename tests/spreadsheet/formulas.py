"""Follows the runbook's "Many unknown keys in a spreadsheet" in LibreOffice Calc."""

import contextlib
import csv
import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import uno
from harness import ROOT, Api, Gateway, ask, run, until

CONFIG = """\
allow: [admin-without-token]
listen: {{ address: "127.0.0.1:0" }}
admin: {{ address: "127.0.0.1:0" }}
ledger: {{ kind: embedded, embedded: {{ durability: memory }} }}
upstreams:
  api: {{ endpoints: ["{url}"] }}
routes:
  - name: payments
    match: {{ path_prefix: / }}
    upstream: api
    idempotency:
      scope: [X-Api-Key]
      circuit_breaker: false
      store_key: true
      references: {{ amount: /amount, order: /order }}
"""

# The columns of the sheet `unknown`, from 0.
STATUS, BODY, ORDER, ROWS, FOUND = range(11, 16)

# The options of the CSV dialog: commas, double quotes, UTF-8, and the first line.
CSV = "44,34,76,1"
AS_TEXT = CSV + "," + "/".join(f"{column}/2" for column in range(1, ORDER + 3))


class Case(NamedTuple):
    """An unknown key's order, and what the two formulas must show."""

    order: str | None
    rows: str
    found: str = ""


NUMBERS = ["100546", "007", "12345678901234567890", "1e3", "19.90", "2026-01-02"]
TEXTS = ["=1+1", "-5", "a*", "b.c", "c?", "(d", "<>x", "ord-a", "O'Neil", "'12", "e;1", 'é,"f"']
PAID = NUMBERS + TEXTS

# Another kind of comparison takes each of these for the order on its right.
LOOKALIKES = {
    "0042": "42",
    "43": "0043",
    "12345678901234567891": "12345678901234567892",
    "=2+2": "4",
    "g*": "gift",
    "h.j": "hij",
    "k?": "kl",
    "ORD-B": "ord-b",
    "part": "part-2",
}

EXPORT = [
    *((order, "paid") for order in [*PAID, *LOOKALIKES.values(), "two-keys", ""]),
    ("declined", "failed"),
    ("two-rows", "paid"),
    ("two-rows", "refunded"),
]

CASES = [
    *(Case(order, "1", "paid") for order in PAID),
    *(Case(order, "0") for order in LOOKALIKES),
    Case("declined", "1", "failed"),
    Case("two-rows", "2"),
    Case("two-keys", "shared"),
    Case("two-keys", "shared"),
    Case("", "no reference"),
    Case(None, "no reference"),
]


def formulas() -> list[str]:
    runbook = (ROOT / "docs/runbook.md").read_text()
    section = runbook.split("### Many unknown keys in a spreadsheet\n")[1].split("\n#")[0]
    found = re.findall(r"^ *(=.+)$", section, re.MULTILINE)
    assert len(found) == 2, f"the runbook must have two formulas: {found}"
    return found


def properties(**values: object) -> tuple[Any, ...]:
    kind = "com.sun.star.beans.PropertyValue"
    return tuple(uno.createUnoStruct(kind, Name=name, Value=it) for name, it in values.items())


def as_csv(options: str) -> tuple[Any, ...]:
    return properties(FilterName="Text - txt - csv (StarCalc)", FilterOptions=options, Hidden=True)


@contextlib.contextmanager
def libreoffice(folder: Path) -> Iterator[Any]:
    """Starts it with a new profile, and yields its desktop."""
    pipe = f"pipe,name=oncegate-{os.getpid()};urp;"
    profile = f"-env:UserInstallation={(folder / 'profile').as_uri()}"
    command = ["soffice", "--headless", "--norestore", profile, f"--accept={pipe}"]
    # The names of functions depend on the language.
    variables = os.environ | {"LC_ALL": "C.UTF-8", "TMPDIR": str(folder)}
    process = subprocess.Popen(command, env=variables, start_new_session=True)
    services = uno.getComponentContext().ServiceManager
    resolver = services.createInstance("com.sun.star.bridge.UnoUrlResolver")

    def connect() -> Any:
        with contextlib.suppress(uno.getClass("com.sun.star.connection.NoConnectException")):
            return resolver.resolve(f"uno:{pipe}StarOffice.ServiceManager")
        return None

    try:
        yield until("LibreOffice's start", connect).createInstance("com.sun.star.frame.Desktop")
    finally:
        os.killpg(process.pid, signal.SIGTERM)
        process.wait()


def open_both(desktop: Any, folder: Path, options: str) -> Any:
    """Returns a document with the sheets `unknown` and `export`, without `ref.amount`."""
    document, export = (
        desktop.loadComponentFromURL((folder / name).as_uri(), "_blank", 0, as_csv(options))
        for name in ("unknown.csv", "export.csv")
    )
    document.Sheets.importSheet(export, "export", 1)
    export.close(True)
    assert document.Sheets[0].getCellByPosition(ORDER, 0).String == "ref.amount"
    document.Sheets[0].Columns.removeByIndex(ORDER, 1)
    return document


def fill(sheet: Any, column: int, title: str, formula: str) -> list[str]:
    """Types a formula below its title and fills it down. Returns what the cells show."""
    sheet.getCellByPosition(column, 0).String = title
    sheet.getCellByPosition(column, 1).FormulaLocal = formula
    down = uno.Enum("com.sun.star.sheet.FillDirection", "TO_BOTTOM")
    sheet.getCellRangeByPosition(column, 1, column, len(CASES)).fillAuto(down, 1)
    return [sheet.getCellByPosition(column, row + 1).String for row in range(len(CASES))]


def pay(gateway: Gateway, number: int) -> tuple[int, bytes]:
    """The API runs each payment, and loses its response."""
    headers = {"Idempotency-Key": f"key-{number}", "X-Api-Key": "shop", "X-Order": "broken"}
    headers |= {"Content-Type": "application/json"}
    order = CASES[number].order
    body = json.dumps({} if order is None else {"amount": 1999, "order": order})
    response, content = ask(gateway.address, "POST", "/pay", headers, body)
    return response.status, content


def a_plain_lookup_misses_each_number(desktop: Any, folder: Path, cases: list[Case]) -> None:
    for options in (CSV, AS_TEXT):
        document = open_both(desktop, folder, options)
        shown = fill(document.Sheets[0], ROWS, "rows", "=VLOOKUP(N2;export.A$2:B$100;2;0)")
        numbers = [cell for case, cell in zip(cases, shown, strict=True) if case.order in NUMBERS]
        assert numbers == ["#N/A"] * len(NUMBERS), numbers
        document.close(True)


def the_formulas_match_only_equal_text(document: Any, cases: list[Case]) -> None:
    count, look_up = formulas()
    for wildcards, expressions in ((False, True), (False, False), (True, False)):
        document.Wildcards, document.RegularExpressions = wildcards, expressions
        rows = fill(document.Sheets[0], ROWS, "rows", count)
        found = fill(document.Sheets[0], FOUND, "found", look_up)
        shown = zip(cases, rows, found, strict=True)
        wrong = [(case, *cells) for case, *cells in shown if cells != [case.rows, case.found]]
        assert not wrong, wrong


def save_with_responses(document: Any, file: Path) -> None:
    sheet = document.Sheets[0]
    for row in range(1, len(CASES) + 1):
        if sheet.getCellByPosition(FOUND, row).String == "paid":
            sheet.getCellByPosition(STATUS, row).String = "201"
            sheet.getCellByPosition(BODY, row).String = '{"paid": true, "by": "é"}'
    document.storeToURL(file.as_uri(), as_csv(CSV))


def main(binary: str, folder: Path) -> None:
    api, config = Api(), folder / "oncegate.yaml"
    config.write_text(CONFIG.format(url=api.url))
    with (folder / "export.csv").open("w", encoding="utf-8", newline="") as file:
        csv.writer(file).writerows([("order", "state"), *EXPORT])

    with Gateway(binary, config, {}, folder) as gateway, libreoffice(folder) as desktop:
        admin = ("--admin", f"http://{gateway.admin}")
        for number in range(len(CASES)):
            assert pay(gateway, number)[0] == 502
        listed = run(binary, "keys", "list", *admin, "--state", "unknown", "--limit=10000", "--csv")
        (folder / "unknown.csv").write_text(listed, encoding="utf-8")
        keys = [row["key"] for row in csv.DictReader(listed.splitlines())]
        cases = [CASES[int(key.removeprefix("key-"))] for key in keys]

        a_plain_lookup_misses_each_number(desktop, folder, cases)
        print("ok    a plain lookup misses each number")

        document = open_both(desktop, folder, AS_TEXT)
        the_formulas_match_only_equal_text(document, cases)
        print("ok    the runbook's formulas match only equal text")

        saved = folder / "ran.csv"
        save_with_responses(document, saved)
        options = ("--header", "Content-Type: application/json", "--reason", "compared", "--yes")
        run(binary, "keys", "resolve", *admin, "--answers", saved, *options)
        for number, case in enumerate(CASES):
            status, body = pay(gateway, number)
            if case.found == "paid":
                assert (status, json.loads(body)) == (201, {"paid": True, "by": "é"}), case
            else:
                assert (status, json.loads(body)["code"]) == (409, "outcome-unknown"), case
        assert api.executions.total() == len(CASES), api.executions
        print("ok    the saved sheet resolves the paid orders, and no payment runs twice")


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))

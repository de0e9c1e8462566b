"""The command line of cost.sh, whose first lines describe it."""

import argparse
import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from budgets import FILE, PIN, TOLERANCE, Budgets, compilers_of
from cases import CASES, SERVERS, Case, measure
from common import Failure
from printing import COLUMNS, print_functions, print_row, print_totals

ROOT = Path(__file__).parents[2]
DID_NOT_RUN = 77


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser("cost.sh", description="See the first lines of this script.")
    add = parser.add_argument
    add("programs", nargs="*", type=Path, metavar="PROGRAM")
    add("--case", action="append", choices=[case.name for case in CASES], help="can be repeated")
    add("--check", action="store_true", help="compare with the budgets")
    add("--functions", type=int, default=0, metavar="N", help="list the N dearest functions")
    add("--callers", type=int, default=0, metavar="N", help="list who copies and allocates most")
    options = parser.parse_intermixed_args()
    options.update = os.environ.get("UPDATE_EXPECTED") == "1"
    if len(options.programs) > (1 if options.check or options.update else 2):
        parser.error("name at most two programs, and at most one to check or to pin")
    if options.functions < 0 or options.callers < 0 or (options.functions and options.callers):
        parser.error("give a positive number to either --functions or --callers")
    return options


def default_program() -> Path:
    if given := os.environ.get("ONCEGATE"):
        return Path(given)
    subprocess.run(["cargo", "build", "--release", "--locked"], cwd=ROOT, check=True)
    return ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "release/oncegate"


def count(
    programs: Sequence[Path], cases: Sequence[Case], functions: int, callers: int
) -> dict[str, list[float]]:
    """Prints the costs, and returns the instructions of each program in each case."""
    print_row("per request", COLUMNS)
    instructions = {}
    for case in cases:
        costs = [measure(program, programs[0], case, callers > 0) for program in programs]
        print_totals(case.name, costs)
        print_functions(costs, functions or callers, callers > 0)
        instructions[case.name] = [cost.totals["instructions"] for cost in costs]
    return instructions


def main(options: argparse.Namespace) -> int:
    cases = [case for case in CASES if not options.case or case.name in options.case]
    if stores := [case.ledger for case in cases if case.has_store]:
        if code := subprocess.call([SERVERS / "install.sh", *stores]):
            return DID_NOT_RUN if code == DID_NOT_RUN else 2
    programs = [it.resolve(strict=True) for it in options.programs or [default_program()]]

    budgets = Budgets("", {})
    if options.update and not options.case:
        budgets.compilers = compilers_of(programs[0])
    elif options.check or options.update:
        budgets = Budgets.read()
        if (compilers := compilers_of(programs[0])) != budgets.compilers:
            print(
                f"did not run: the budgets are for {budgets.compilers}, but the program was built "
                f"with {compilers}. Compare two programs instead, or pin all cases with `{PIN}`.",
                file=sys.stderr,
            )
            return DID_NOT_RUN

    counted = count(programs, cases, options.functions, options.callers)
    complaints = []
    for case, (*before, after) in counted.items():
        if options.update:
            budgets.instructions[case] = round(after)
        elif options.check and (complaint := budgets.complaint(case, after)):
            complaints.append(complaint)
        elif before and after > before[0] * (1 + TOLERANCE):
            complaints.append(f"{case} takes {after / before[0] - 1:.1%} more instructions.")
    for complaint in complaints:
        print(f"FAIL  {complaint}", file=sys.stderr)
    if options.update:
        budgets.write()
        print(f"wrote {FILE}")
    elif options.check and not complaints:
        print(f"ok    within {TOLERANCE:.0%} of the budget: {', '.join(counted)}")
    return 1 if complaints else 0


if __name__ == "__main__":
    # An exception stops the gateway and its store, which a signal alone would not.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    try:
        sys.exit(main(parse()))
    except (Failure, OSError, subprocess.SubprocessError) as error:
        print(f"cost.sh: {error}", file=sys.stderr)
        sys.exit(2)

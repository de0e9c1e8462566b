"""Bad days: counts what happens to payments while the API fails, with and without gateways."""

import argparse
import asyncio
import signal
import sys
from collections.abc import Iterator

from outage_incidents import INCIDENTS
from outage_row import Counts, Row, TooBusy
from outage_servers import FLAGS, missing_flags
from outage_targets import targets
from processes import FIRST_PORT, exit_on_sigterm

SETUPS = ["direct", *FLAGS]
# The rows that run side by side share a hundred ports.
MAX_AT_ONCE = PORTS_PER_ROW = 10


async def run_in_turn(rows: Iterator[Row], first_port: int) -> None:
    for row in rows:
        try:
            await row.run(iter(range(first_port, first_port + PORTS_PER_ROW)))
        except* TooBusy:
            row.why_not_run = "the machine is too busy to keep the rate; lower --at-once"
        print(line(row), file=sys.stderr)


async def run(rows: list[Row], at_once: int) -> None:
    waiting = (row for row in rows if not row.why_not_run)
    own_task = asyncio.current_task()
    assert own_task
    # An exception from a signal handler would be lost if it interrupted a destructor.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, own_task.cancel)
    async with asyncio.TaskGroup() as tasks:
        for place in range(at_once):
            tasks.create_task(run_in_turn(waiting, FIRST_PORT + place * PORTS_PER_ROW))


def chosen_rows(incidents: list[str], setups: list[str]) -> list[Row]:
    rows = []
    for name, incident in INCIDENTS.items():
        rows += [Row(name, setup, is_quiet=False) for setup in incident.setups]
        rows += [Row(name, setup, is_quiet=True) for setup in incident.quiet_setups]
    return [row for row in rows if row.incident_name in incidents and row.setup in setups]


def line(row: Row) -> str:
    results = [f"not run: {row.why_not_run}"] if row.why_not_run else list(map(str, row.counts()))
    return f"| {row.incident_name} | {row.setup} | {row.rate} | {' | '.join(results)} |"


def check(rows: list[Row]) -> bool:
    has_passed = True
    for row in rows:
        for target, is_met in targets(row).items():
            print(f"{'ok  ' if is_met else 'FAIL'}  {row.name}: {target}")
            has_passed &= is_met
    return has_passed


def main() -> int:
    parser = argparse.ArgumentParser(prog="benches/outage.sh [BINARY]", description=__doc__)
    parser.add_argument("--check", action="store_true", help="fail if a row misses a target")
    parser.add_argument("--incidents", nargs="+", choices=INCIDENTS, default=INCIDENTS)
    parser.add_argument("--setups", nargs="+", choices=SETUPS, default=SETUPS)
    parser.add_argument("--at-once", type=int, default=4, help="rows that run side by side")
    options = parser.parse_args()
    if not 1 <= options.at_once <= MAX_AT_ONCE:
        parser.error(f"--at-once must be from 1 to {MAX_AT_ONCE}")
    exit_on_sigterm()
    rows = chosen_rows(options.incidents, options.setups)
    if not rows:
        parser.error("none of these incidents runs with these set-ups")
    if options.check and all(row.setup == "direct" for row in rows):
        parser.error("--check needs a set-up with gateways")
    missing = {setup: missing_flags(setup) for setup in options.setups}
    for row in rows:
        if flags := missing[row.setup]:
            row.why_not_run = f"`init` lacks {', '.join(flags)}"
    asyncio.run(run(rows, options.at_once))
    print("| incident | set-up | per second |", " | ".join(Counts._fields).replace("_", " "), "|")
    print("|---|---|--:|" + "--:|" * len(Counts._fields))
    for row in rows:
        print(line(row))
    return 1 if options.check and not check(rows) else 0


if __name__ == "__main__":
    sys.exit(main())

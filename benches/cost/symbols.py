"""Turns the counts of blocks into the costs of functions."""

import re
from bisect import bisect_right
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from pathlib import Path

from common import run
from counter import CLOCK_CALLS, Window

ALLOCATION = re.compile(r"mi_w?(m|z|re)alloc(_small|_aligned)?")
# With the libraries, these are the helpers: the allocator, what grows a `Vec`, and the PLT, which
# has no symbol and follows `_fini`.
HELPER = re.compile(r"_fini$|_?mi_|.*__rust_(de|re)?alloc|<?alloc::raw_vec::")
SHA = re.compile(r"sha2::sha256::|sha256_block_data_order")


def sums() -> dict[str, float]:
    return defaultdict(float)


def short(function: str) -> str:
    """Drops the path and the type arguments."""
    return re.sub(r"::<.*>$", "", function).rpartition("::")[2]


@dataclass
class Cost:
    """What one request costs."""

    totals: dict[str, float] = field(default_factory=sums)
    functions: dict[str, float] = field(default_factory=sums)
    calls: dict[str, float] = field(default_factory=sums)  # only of helpers


class Symbols:
    """Names the addresses of a running program. A library has only the name of its file."""

    def __init__(self, program: Path, pid: int) -> None:
        self.names: dict[int, str] = {0: "?"}
        starts: dict[str, int] = {}
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            span, *_, file = line.split(maxsplit=5)
            start = int(span.partition("-")[0], 16)
            starts.setdefault(file, start)
            self.names[start] = Path(file).name
        self.libraries = {Path(file).name for file in starts if ".so" in Path(file).suffixes}
        with program.open("rb") as elf:
            is_movable = elf.read(17)[16] == 3
        base = starts[str(program)] if is_movable else 0
        for line in run("nm", "--demangle", "--defined-only", str(program)).splitlines():
            address, kind, name = line.split(maxsplit=2)
            if kind in "tTwW":
                self.names[base + int(address, 16)] = name
        self.addresses = sorted(self.names)

        # glibc has no symbol for the memcpy that it chooses, but the program has its address.
        self.imports: dict[int, str] = {}
        relocations = run("readelf", "--relocs", "--wide", str(program))
        with open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
            for slot, name in re.findall(r"(?m)^(\w+) .*_(?:DAT|SLOT) +\w+ (\w+)", relocations):
                memory.seek(base + int(slot, 16))
                target = int.from_bytes(memory.read(8), "little")
                self.imports[target] = name.replace("memmove", "memcpy")

    def function(self, address: int) -> str:
        return self.names[self.addresses[bisect_right(self.addresses, address) - 1]]

    def is_helper(self, address: int) -> bool:
        function = self.function(address)
        return function in self.libraries or bool(HELPER.match(function))

    def cost(self, windows: list[Window], requests: int) -> Cost:
        """Returns the mean of these windows, each of which has this many requests."""
        cost, share = Cost(), 1 / (requests * len(windows))
        blocks: Counter[tuple[int, ...]] = Counter()
        for window in windows:
            for call, times in enumerate(window.system_calls):
                column = "clock reads" if call in CLOCK_CALLS else "system calls"
                cost.totals[column] += times * share
            for count in window.counts():
                blocks[count[:-1]] += count[-1]
        for (address, instructions, atomics, caller, entry), total in blocks.items():
            function, runs = self.function(address), total * share
            if SHA.search(function):
                cost.totals["in SHA-256"] += runs * instructions
                continue
            cost.totals["instructions"] += runs * instructions
            cost.totals["atomics"] += runs * atomics
            if address in self.names and ALLOCATION.fullmatch(function):
                cost.totals["allocations"] += runs
            if entry:
                helper = self.imports.get(entry) or short(self.function(entry))
                function = f"{helper} <- {self.function(caller)}"
                cost.calls[function] += runs * (address == entry)
            cost.functions[function] += runs * instructions
        return cost

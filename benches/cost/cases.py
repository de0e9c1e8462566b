"""The requests that are counted, and how each is measured."""

import os
import re
import socket
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import mode
from string import Template

from common import Failure, run
from counter import Window, counted
from peers import Peers
from symbols import Cost, Symbols

SERVERS = Path(__file__).parents[2] / "tests/servers"
STORES = {"zookeeper": "ensemble.sh", "postgres": "postgres.sh"}
BODY = b'{"amount":1250,"currency":"eur","to":"acct_0001","note":"%s"}' % (b"x" * 41)
ITEM = b'{"sku":"A-%04d","name":"A thing that is for sale","quantity":2,"price":1250}'
# 1 KB, with 51 members that are not in alphabetical order.
CART = b'{"currency":"eur","amount":1250,"items":[%s]}' % b",".join(ITEM % n for n in range(12))
ORDER = b'{"order_id":"order-0001",' + CART[1:]
# As long as a small JWT.
TOKEN = "Authorization: Bearer " + "x" * 500 + "\r\n"
NEW_KEY = "00000000-0000-4000-8000-{:012}"
# One session with a long timeout has few timers.
FEW_TIMERS = ("sessions: 1", "session_timeout: 40s")
WARM_UP = 40  # requests
CACHED_KEYS = 200  # more than the smallest replay cache holds


def middle(windows: list[Window]) -> list[Window]:
    return [sorted(windows, key=Window.instructions)[len(windows) // 2]]


def ordinary(windows: list[Window]) -> list[Window]:
    """Keeps the cheaper half of the windows that have the most common system calls.

    A ledger's thread also runs its heartbeats and sweeps, and a busy machine changes how often the
    threads wake each other. Both show in the system calls. A timer that doesn't only adds work.
    """
    usual = mode(window.calls_but_clock() for window in windows)
    alike = [window for window in windows if window.calls_but_clock() == usual]
    return sorted(alike, key=Window.instructions)[: (len(alike) + 1) // 2]


@dataclass(frozen=True)
class Plan:
    """How to count. The result is the mean of the windows that are kept."""

    windows: int
    requests: int  # in each window
    pause: float  # seconds at the end of each window, for work that follows the response
    keep: Callable[[list[Window]], list[Window]]


EMBEDDED = Plan(windows=3, requests=64, pause=0, keep=middle)
WITH_STORE = Plan(windows=200, requests=1, pause=0.01, keep=ordinary)


@dataclass(frozen=True)
class Case:
    name: str
    ledger: str
    key: str | None = NEW_KEY  # `{}` becomes the request's number
    headers: str = ""  # more lines of the request
    body: bytes = BODY
    response_body: bytes = b'{"id":"ch_1"}\n'
    settings: str = ""  # one more line of `idempotency`
    has_breaker: bool = False
    is_from_init: bool = False  # has the file of `init --production`, and not oncegate.yaml
    is_retry: bool = False  # of a key that the gateway has stored, but no longer caches

    @property
    def has_store(self) -> bool:
        return self.ledger in STORES

    @property
    def executes(self) -> bool:
        return not self.is_retry and (self.key is None or "{" in self.key)

    def request(self, number: int) -> bytes:
        path = "/v1/charges" if self.key or self.settings else "/v1/reports"
        key = f"Idempotency-Key: {self.key.format(number)}\r\n" if self.key else ""
        head = (
            f"POST {path} HTTP/1.1\r\nHost: api.example.com\r\nX-Api-Key: caller-0001\r\n"
            f"{self.headers}{key}"
            f"Content-Type: application/json\r\nContent-Length: {len(self.body)}\r\n\r\n"
        )
        return head.encode() + self.body


CASES = (
    Case("plain", "memory", key=None),
    Case("replay", "memory", key="11111111-1111-4111-8111-111111111111"),
    Case("memory", "memory"),
    Case("token", "memory", headers=TOKEN),
    Case("breaker", "memory", has_breaker=True),
    Case("bytes", "memory", body=CART),
    Case("json", "memory", body=CART, settings="fingerprint: { body: json }"),
    Case("shadow", "memory", settings="mode: watch"),
    Case("keyless", "memory", key=None, settings="mode: watch"),
    Case("file", "file"),
    Case("zookeeper", "zookeeper"),
    Case("production", "zookeeper", body=ORDER, response_body=ORDER, is_from_init=True),
    Case("postgres", "postgres"),
    Case("stored", "postgres", is_retry=True),
)


@contextmanager
def new_store(ledger: str) -> Iterator[str]:
    """Runs a new store, and yields its address. That is empty if the ledger needs no store."""
    if ledger not in STORES:
        yield ""
        return
    script = str(SERVERS / STORES[ledger])
    try:
        run(script, "start")
        yield run(script, "servers").strip()
    finally:
        run(script, "destroy")


def ledger_section(ledger: str, store: str, folder: Path) -> str:
    if ledger not in STORES:
        fields = f"path: {folder}/ledger.redb" if ledger == "file" else "durability: memory"
        return f"{{ kind: embedded, embedded: {{ {fields} }} }}"
    if ledger == "zookeeper":
        fields = f"servers: [{store}]"
    else:
        fields = f"hosts: [{store}], database: postgres, user: postgres"
    return f"{{ kind: {ledger}, {ledger}: {{ {fields}, {', '.join(FEW_TIMERS)} }} }}"


def write_own_file(config: Path, case: Case, listen: int, api: int, store: str) -> None:
    config.write_text(
        Template(Path(__file__).with_name(config.name).read_text()).substitute(
            LISTEN=listen,
            ADMIN=listen + 1,
            API=api,
            BREAKER=str(case.has_breaker).lower(),
            SETTINGS=case.settings,
            CACHE="64KiB" if case.is_retry else "64MiB",
            LEDGER=ledger_section(case.ledger, store, config.parent),
        )
    )


def write_production_file(config: Path, program: Path, listen: int, api: int, store: str) -> None:
    options = {
        "recipe": "keys",
        "upstream": f"http://127.0.0.1:{api}",
        "path": "/v1/charges",
        "caller": "X-Api-Key",
        "order": "/order_id",
        "amount": "/amount",
        "ledger": "zookeeper",
        "store": store,
        "heap": "128MiB",
        "listen": listen,
        "admin": listen + 1,
        "config": config,
    }
    run(str(program), "init", "--production", *(f"--{name}={it}" for name, it in options.items()))
    few_timers = "".join(rf"\1{setting}\n" for setting in FEW_TIMERS)
    text, found = re.subn(r"(?m)^( +)root: .*\n", rf"\g<0>{few_timers}", config.read_text())
    if found != 1:
        raise Failure("the file of `init --production` has no line `root`")
    config.write_text(text)


class Gateway:
    """A gateway that is counted, with its store, its client and its API."""

    def __init__(self, program: Path, oldest: Path, case: Case, stack: ExitStack) -> None:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="cost-")))
        api = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        listen = int(os.environ["ONCEGATE_COST_PORT"])
        config = folder / "oncegate.yaml"
        store = stack.enter_context(new_store(case.ledger))
        if case.is_from_init:
            write_production_file(config, oldest, listen, api.getsockname()[1], store)
        else:
            write_own_file(config, case, listen, api.getsockname()[1], store)
        if case.ledger != "memory":
            run(str(program), "ledger", "init", "--config", str(config))
        command = [str(program), "serve", "--config", str(config)]
        self.server = stack.enter_context(counted(command, folder))
        client = stack.enter_context(self.server.connect(listen))
        self.peers = Peers(api, client, case.response_body, stack)
        self.peers.exchange(CASES[0].request(0), self.server.rest)
        self.symbols = Symbols(program, self.server.process.pid)
        self.sent = 0

    def send(self, case: Case, requests: int) -> None:
        for _ in range(requests):
            self.sent += 1
            self.peers.exchange(case.request(self.sent), self.server.rest)

    def window(self, case: Case, plan: Plan) -> Window:
        before = self.peers.executed
        self.server.start_window()
        self.send(case, plan.requests)
        time.sleep(plan.pause)
        if (ran := self.peers.executed - before) != plan.requests * case.executes:
            raise Failure(f"{case.name}: the API ran {ran} of {plan.requests} requests")
        return self.server.end_window()

    def count(self, case: Case, callers: bool) -> Cost:
        plan = WITH_STORE if case.has_store else EMBEDDED
        if case.is_retry:
            # The later keys push the first ones out of the cache.
            self.send(replace(case, is_retry=False), WARM_UP + plan.windows + CACHED_KEYS)
            self.sent = 0
        self.send(case, WARM_UP)
        windows = []
        for _ in range(plan.windows):
            if callers:
                self.server.mark_helpers(self.symbols.is_helper)
            windows.append(self.window(case, plan))
        cost = self.symbols.cost(plan.keep(windows), plan.requests)
        if not cost.totals["allocations"]:
            raise Failure("saw no call of mimalloc; is the program optimised, with symbols?")
        return cost


def measure(program: Path, oldest: Path, case: Case, callers: bool) -> Cost:
    """Each case has its own gateway, so that its count doesn't depend on the other cases.

    The program `oldest` runs `init`, so that two programs are compared with the same file.
    """
    with ExitStack() as stack:
        return Gateway(program, oldest, case, stack).count(case, callers)

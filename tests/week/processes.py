"""Starts and ends the servers of a test, and waits for conditions."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Self

from wire import send

# The limit of every wait. Only a test that fails reaches it.
PATIENCE_SECONDS = 120
GUNICORN_WORKERS = 2
# The applications that use the packages, and charge the provider.
STACKS = ["DRF", "FastAPI", "Knex", "Sequelize"]

ROOT = Path(__file__).resolve().parents[2]
# tests/week.sh sets these.
WORK = Path(os.environ["ONCEGATE_WEEK_DIR"])
FIRST_PORT = int(os.environ["ONCEGATE_WEEK_PORT"])
PROVIDER_PORT = FIRST_PORT + 20


def eventually(what: str, condition: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError(f"waited {PATIENCE_SECONDS} s for {what}")
        time.sleep(0.03)


def exit_on_sigterm() -> None:
    """Handles SIGTERM like Ctrl-C, so that the servers end, too."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def create_ledger(config: Path) -> None:
    """Does nothing if the ledger exists."""
    command = [os.environ["ONCEGATE_BIN"], "ledger", "init", f"--config={config}"]
    ran = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if ran.returncode != 0:
        raise RuntimeError(f"`ledger init` failed for {config}:\n{ran.stderr}")


class Server:
    """A program in its own process group. Signals reach its workers too, as under systemd."""

    def __init__(self, name: str, port: int, command: list[str], env: dict[str, str]) -> None:
        self.name, self.port, self.command, self.env = name, port, command, env
        self.ready_port, self.ready_path, self.ready_status = port, "/", 401
        self.log = WORK / f"{name}.log"
        self.process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        self.launch()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def launch(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                self.command,
                env=os.environ | self.env,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def is_ready(self) -> bool:
        if self.has_ended():
            raise RuntimeError(f"{self.name} has ended:\n{self.log.read_text()[-3000:]}")
        try:
            return send(self.ready_port, "GET", self.ready_path).status == self.ready_status
        except OSError:
            return False

    def wait_until_ready(self) -> None:
        eventually(f"the start of {self.name}", self.is_ready)

    def has_ended(self) -> bool:
        return self.process is None or self.process.poll() is not None

    def signal(self, number: int) -> None:
        if self.process and not self.has_ended():
            os.killpg(self.process.pid, number)

    def wait_for_end(self) -> None:
        eventually(f"the end of {self.name}", lambda: self.has_ended() and self.queued() is None)

    def kill(self) -> None:
        self.signal(signal.SIGKILL)
        self.wait_for_end()

    def start_again(self) -> None:
        self.wait_for_end()
        self.launch()
        self.wait_until_ready()

    def queued(self) -> int | None:
        """Returns the length of the accept queue, or None if nothing listens on the port."""
        with open("/proc/net/tcp") as sockets:
            for line in sockets:
                _, address, _, state, queues, *_ = line.split()
                if address.endswith(f":{self.port:04X}") and state == "0A":
                    return int(queues.partition(":")[2], 16)
        return None


def application(kind: str, port: int, env: dict[str, str]) -> Server:
    """Returns a server of an application. `kind` is a stack, or one of the commands below."""
    apps, stacks = WORK / "tests/week/apps", WORK / "tests/week/stacks"
    name = f"{kind}-{port - FIRST_PORT + 1}" if kind in STACKS else kind
    gunicorn = [sys.executable, "-m", "gunicorn", "--preload"]
    gunicorn += [f"--bind=127.0.0.1:{port}", "--no-control-socket"]
    gunicorn += [f"--pythonpath={apps},{stacks},{WORK / 'examples/receipts'}"]
    uvicorn = [sys.executable, "-m", "uvicorn", "--workers=1", "--host=127.0.0.1", f"--port={port}"]
    commands = {
        "DRF": [*gunicorn, "wsgi:application"],
        "FastAPI": [*uvicorn, f"--app-dir={stacks}", "shop_fastapi:app"],
        "Knex": ["node", str(stacks / "knex.mjs")],
        "Sequelize": ["node", str(stacks / "sequelize.mjs")],
        "Django": [*gunicorn, "payments:application"],
        "Express": ["node", str(apps / "payments.mjs")],
        "checkout": ["node", str(apps / "checkout.mjs")],
        "orders": ["node", str(apps / "orders.mjs")],
        "axum": [os.environ["ONCEGATE_EXAMPLE_BIN"]],
    }
    url = "postgres://{PGUSER}@{PGHOST}:{PGPORT}/{PGDATABASE}?application_name=".format_map(env)
    own = {
        "PORT": str(port),
        "PGAPPNAME": name,
        "DATABASE_URL": url + name,
        "PROVIDER_KEY": name,
        "PROVIDER_PORT": str(PROVIDER_PORT),
        "no_proxy": "127.0.0.1",
        "WEB_CONCURRENCY": str(GUNICORN_WORKERS),
    }
    server = Server(name, port, commands[kind], own | env)
    server.log = WORK / f"{env['PGDATABASE']}-{name}.log"
    if kind in STACKS:
        server.ready_status = 404
    return server

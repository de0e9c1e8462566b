"""Starts an application on loopback, with its own database and a mock provider."""

import json
import os
import secrets
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import closing
from http.client import HTTPConnection, HTTPMessage
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import NamedTuple

import psycopg

HERE = Path(__file__).resolve().parent
EXAMPLES = HERE.parents[2] / "examples/receipts"
PG_PORT = int(os.environ["ONCEGATE_PG_PORT"]) + 1
POSTGRES = f"postgresql://postgres@127.0.0.1:{PG_PORT}"
PATIENCE_SECONDS = 60
OTHER_TABLE = 'Billing."Our receipts"'
# A shop's own table, which would accept the INSERT of a receipt.
SHOP_TABLE = """
CREATE TABLE receipts (
    id serial, caller text, receipt text UNIQUE, created timestamptz, status text, body text
);
INSERT INTO receipts (receipt, created) VALUES ('R-1', '2001-01-01')
"""
SHOP_ROWS = "SELECT receipt, last_value FROM receipts, receipts_id_seq"


class Reply(NamedTuple):
    status: int
    headers: HTTPMessage
    body: bytes


def eventually(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        assert time.monotonic() < deadline, "the condition never became true"
        time.sleep(0.01)


class Provider(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        _, order, key = self.path.split("/")
        self.server.app.keys[order].append(key)
        self.send_response(self.server.app.during_call.pop(order, lambda: None)() or 200)
        self.end_headers()

    def do_GET(self) -> None:
        """Responds with the number of different keys."""
        self.send_response(200)
        self.end_headers()
        keys = {key for keys in self.server.app.keys.copy().values() for key in keys}
        self.wfile.write(str(len(keys)).encode())

    def log_message(self, *_: object) -> None:
        pass


class App:
    """`mode` is default, options (a caller, rollback_4xx and a table), or without."""

    def __init__(self, module: str, driver: str, mode: str, **variables: object) -> None:
        name = f"shop_{secrets.token_hex(4)}"
        with psycopg.connect(POSTGRES, autocommit=True) as admin:
            admin.execute(f"CREATE DATABASE {name}")
        self.url = f"{POSTGRES}/{name}"
        self.database = psycopg.connect(self.url, autocommit=True)
        self.sql = self.database.execute
        self.sql("CREATE TABLE payments (id serial PRIMARY KEY, ref text NOT NULL)")
        if mode == "options":
            self.sql(f"CREATE SCHEMA billing; SET oncegate.receipts_table = '{OTHER_TABLE}'")
            self.sql(SHOP_TABLE)
        for file in ("receipts.sql", "guards.sql"):
            self.sql((EXAMPLES / file).read_text())

        self.keys: dict[str, list[str]] = defaultdict(list)
        self.during_call: dict[str, Callable[[], int | None]] = {}
        self.provider = ThreadingHTTPServer(("127.0.0.1", 0), Provider)
        self.provider.app = self
        threading.Thread(target=self.provider.serve_forever, args=[0.05], daemon=True).start()

        # The socket outlives the server, so requests wait for a start.
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.port, descriptor = self.listener.getsockname()[1], self.listener.fileno()
        self.command = f"uvicorn {module}:app --no-access-log --fd {descriptor}"
        if driver == "wsgi":
            self.command = (
                f"gunicorn {module}:wsgi --threads 8 --no-control-socket --bind fd://{descriptor}"
            )
        self.environment = os.environ | {
            "PGHOST": "127.0.0.1",
            "PGPORT": str(PG_PORT),
            "PGUSER": "postgres",
            "PGDATABASE": name,
            "DRIVER": driver,
            "MODE": mode,
            "TABLE": OTHER_TABLE,
            "PROVIDER_PORT": str(self.provider.server_port),
        }
        self.environment |= variables
        self.output = tempfile.NamedTemporaryFile("ab")
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen(
            [sys.executable, "-m", *self.command.split()],
            cwd=HERE,
            env=self.environment,
            pass_fds=[self.listener.fileno()],
            stderr=self.output,
            process_group=0,
        )

    def kill(self) -> None:
        os.killpg(self.process.pid, 9)
        self.process.wait()

    def close(self) -> None:
        self.kill()
        self.provider.shutdown()
        self.provider.server_close()
        for resource in (self.listener, self.database, self.output):
            resource.close()

    def log(self) -> str:
        return Path(self.output.name).read_text()

    def post(self, path: str, body: object, headers: dict[str, str]) -> Reply:
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_SECONDS)) as client:
            headers = headers | {"Content-Type": "application/json"}
            client.request("POST", f"/payments/{path}", json.dumps(body), headers)
            response = client.getresponse()
            return Reply(response.status, response.headers, response.read())

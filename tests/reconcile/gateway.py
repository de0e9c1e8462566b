"""Starts a real gateway in front of a test's API, and runs its commands."""

import os
import subprocess
import tempfile
import threading
import time
import unittest
from http.server import HTTPServer
from pathlib import Path

TOKEN = "a-token-for-this-test-only"
CONFIG = """
listen: { address: "127.0.0.1:%d" }
admin: { address: "127.0.0.1:%d", token: "${file:token}" }
ledger: { kind: embedded, embedded: { path: ./ledger.redb } }
upstreams:
  api: { endpoints: ["http://127.0.0.1:%d"], request_timeout: %ds }
routes:
  - name: charges
    match: { path_prefix: / }
    upstream: api
    idempotency: { scope: none, store_key: always, references: { order: /order } }
"""


class WithGateway(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.program = str(Path(os.environ["ONCEGATE_BIN"]).resolve())
        self.port = int(os.environ["ONCEGATE_WEEK_PORT"])
        self.admin = f"http://127.0.0.1:{self.port + 1}"
        self.environment = os.environ | {"ONCEGATE_ADMIN_TOKEN": TOKEN}

    def serve(self, api: HTTPServer, template: str, timeout_seconds: int) -> None:
        threading.Thread(target=api.serve_forever).start()
        self.addCleanup(api.shutdown)
        (self.folder / "token").write_text(TOKEN)
        config = template % (self.port, self.port + 1, api.server_port, timeout_seconds)
        (self.folder / "oncegate.yaml").write_text(config)
        command = [self.program, "ledger", "init"]
        created = subprocess.run(command, cwd=self.folder, capture_output=True, text=True)
        self.assertEqual(created.returncode, 0, created.stderr)
        self.start_gateway()

    def restart_gateway(self) -> None:
        self.gateway.terminate()
        self.gateway.wait()
        self.start_gateway()

    def start_gateway(self) -> None:
        log = self.folder / "gateway.log"
        self.gateway = gateway = subprocess.Popen(
            [self.program, "serve", "--config", "oncegate.yaml"],
            cwd=self.folder,
            env=self.environment,
            stdout=self.enterContext(log.open("w")),
            stderr=subprocess.STDOUT,
        )
        self.addCleanup(gateway.wait)
        self.addCleanup(gateway.kill)
        while self.keys("list").returncode != 0:
            self.assertIsNone(gateway.poll(), log.read_text())
            time.sleep(0.05)

    def keys(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        command = [self.program, "keys", *arguments, f"--admin={self.admin}"]
        return subprocess.run(
            command, cwd=self.folder, env=self.environment, capture_output=True, text=True
        )

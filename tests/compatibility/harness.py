"""Runs a gateway of any release in front of an API that counts its executions."""

import collections
import contextlib
import hashlib
import http.client
import http.server
import json
import re
import subprocess
import threading
import time
from email.utils import parsedate_to_datetime
from pathlib import Path
from urllib.parse import unquote

from payments import AMOUNT, KEYLESS_ROUTES, ending, request, scope, whole_key

ROOT = Path(__file__).resolve().parents[2]

# Seconds. Anything slower is a hang.
PATIENCE = 120

# These differ between two replays of one response.
FRESH_HEADERS = {"date", "x-request-id", "connection", "traceresponse"}

# The API loses its responses to these keys. Its search then shows a payment in this state.
FOUND = {"seen": "pending", "found": "succeeded"}

# The line that `with_allow` writes.
ALLOW = r"(?m)^allow: \[(.+)]\n"


def until(what, condition):
    """Returns the first result of `condition` that is true."""
    end = time.monotonic() + PATIENCE
    while not (result := condition()):
        assert time.monotonic() < end, f"{what}: not within {PATIENCE} s"
        time.sleep(0.05)
    return result


def run(*command):
    """Returns the output of a command that must succeed."""
    done = subprocess.run(
        command, capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False
    )
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def allowed_in(config: str) -> set[str]:
    line = re.search(ALLOW, config)
    return set(line[1].split(", ")) if line else set()


def with_allow(config: str, names: set[str]) -> str:
    """Replaces the names in `allow`. The first releases don't know that setting, so it is never empty."""
    line = f"allow: [{', '.join(sorted(names))}]\n" if names else ""
    return line + re.sub(ALLOW, "", config)


def allow_errors(binary: str, file: Path, variables: dict[str, str] | None = None) -> set[str]:
    """Writes the name at the end of each error of `check` into `allow`, and returns those names."""
    command = [binary, "check", "--config", str(file)]
    done = subprocess.run(command, capture_output=True, text=True, env=variables, check=False)
    if done.returncode == 0:
        return set()
    names = set(re.findall(r"(?m)`allow` instead \[(\S+)]$", done.stdout + done.stderr))
    config = file.read_text()
    file.write_text(with_allow(config, allowed_in(config) | names))
    return names


def ask(address, method, path, headers=None, body=None):
    connection = http.client.HTTPConnection(address, timeout=PATIENCE)
    with contextlib.closing(connection):
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response, response.read()


class Handler(http.server.BaseHTTPRequestHandler):
    """The ending of a request's key says how the API responds."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        key = unquote(self.headers.get("X-Order", ""))
        name = "/" + self.path.partition("?")[0].split("/")[1], key
        # Without a key, the request has spans for the collector.
        if key:
            self.server.executions[name] += 1
            self.server.forwarded[name].add(self.headers["Idempotency-Key"])
        if receipt := self.headers["Idempotency-Receipt"]:
            self.server.receipts[name].add(receipt)
        key = "paid" if self.server.pays_all else ending(key)
        if key == "killed":
            self.rfile.read(1)
        if key in ("killed", "broken", "resolved", *FOUND):
            return
        size = {"apart": 257, "large": 600, "too-large": 1200}.get(key, 1)
        body = bytes(range(256)) * size
        statuses = {"declined": (402,), "phrase": (299, "Charged Later")}
        statuses |= {"failed": (500,), "failed-phrase": (599, "Bank Away")}
        statuses |= {"redirected": (303,), "invalid": (400,)}
        self.send_response(*statuses.get(key, (201,)))
        if receipt:
            self.send_header("Idempotency-Receipt", receipt)
        if key == "redirected":
            self.send_header("Location", "/thanks/1042")
        if name[0] == "/cookies":
            self.send_header("Set-Cookie", "messages=paid")
        for line in ("first", "second"):
            self.send_header("X-Receipt", line)
        self.finish_with(body)

    def do_GET(self):
        """Searches for a probe. It finds only what this API has run, and nothing of a recording."""
        path, _, key = self.path.partition("?key=")
        payments = []
        if ending(key) in FOUND and (path, key) in self.server.executions:
            payment = {"key": key, "account": "shop-1", "created": int(time.time())}
            payments.append(payment | {"status": FOUND[ending(key)]})
        self.send_response(self.server.search_status)
        self.send_header("Content-Type", "application/json")
        self.finish_with(json.dumps({"data": payments}).encode())

    def finish_with(self, body: bytes) -> None:
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Api(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.executions = collections.Counter()
        self.receipts = collections.defaultdict(set)
        # The key headers that it got, or `None`.
        self.forwarded = collections.defaultdict(set)
        # Whether it ignores the endings of keys.
        self.pays_all = False
        self.search_status = 200
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        """A killed gateway resets its connections."""


class Gateway:
    """Ready inside `with`, and killed at its end."""

    def __init__(self, binary, config, variables, folder, is_open: bool = True):
        self.readiness = "/readyz" if is_open else "/readyz?exclude=ledger"
        self.has_zookeeper = "kind: zookeeper" in Path(config).read_text()
        self.keyless_ids: dict[tuple[str, str], str] = {}
        self.log = folder / "gateway.log"
        with self.log.open("w") as log:
            command = [binary, "serve", "--config", config]
            self.process = subprocess.Popen(command, env=variables, stderr=log)

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            stack.push(self)
            started = until("the start", self.started)
            self.address, self.admin = started["address"], started["admin"]
            until("readiness", lambda: self.operate(self.readiness)[0] == 200)
            stack.pop_all()
        return self

    def __exit__(self, error, *_):
        self.process.kill()
        self.process.wait()
        if error:
            print(self.log.read_text()[-4000:])

    def stop(self) -> None:
        """Lets it end its sessions, so that the next gateway doesn't wait for them."""
        self.process.terminate()
        assert self.process.wait(PATIENCE) == 0

    def events(self):
        lines = self.log.read_text().split("\n")[:-1]
        return [json.loads(line) for line in lines if line.startswith("{")]

    def started(self):
        assert self.process.poll() is None, "the gateway has ended"
        starts = (e for e in self.events() if e["message"] == "gateway started")
        return next(starts, None)

    def operate(self, path, body=None):
        """Asks the admin address: with GET, or with POST if there is a body."""
        method, text = ("GET", None) if body is None else ("POST", json.dumps(body))
        headers = {"Content-Type": "application/json"}
        response, content = ask(self.admin, method, path, headers, text)
        is_json = "json" in response.getheader("Content-Type", "")
        return response.status, json.loads(content) if is_json else content.decode()

    def find(self, text: str) -> list[dict]:
        """Searches like `oncegate keys find`. Returns the lines of the response."""
        headers, question = {"Content-Type": "application/json"}, json.dumps({"text": text})
        response, content = ask(self.admin, "POST", "/api/v1/keys/find", headers, question)
        assert response.status == 200, content
        return [json.loads(line) for line in content.splitlines()]

    def keyless_id(self, route: str, key: str) -> str:
        """Only its reference names such a request. The search is slow in ZooKeeper."""
        if (route, key) not in self.keyless_ids:
            keys = self.operate(f"/api/v1/keys?route={route}")[1]["keys"]
            self.keyless_ids |= {(route, it["references"].get("order")): it["id"] for it in keys}
        return self.keyless_ids[route, key]

    def lookup(self, route, key):
        if route in KEYLESS_ROUTES:
            return self.operate(f"/api/v1/keys/{self.keyless_id(route, key)}")[1]
        question = {"route": route, "key": whole_key(route, key), "scope": scope(route, key)}
        status, entry = self.operate("/api/v1/keys/lookup", question)
        assert status == 200, (route, key, entry)
        return entry

    def pay(self, route, key, amount=AMOUNT, key_header: str | None = None, is_plain: bool = False):
        """Sends a payment. Returns the parts of the response that must last."""
        path, headers, body = request(route, key, amount, is_plain)
        if key_header:
            headers["Idempotency-Key"] = key_header
        response, body = ask(self.address, "POST", path, headers, body)
        if "problem" in response.getheader("Content-Type", ""):
            return {"status": response.status, "code": json.loads(body)["code"]}
        names = sorted(set(response.headers) - FRESH_HEADERS)
        headers = {name: response.headers.get_all(name) for name in names}
        expires = headers.pop("idempotency-expires", None)
        return {
            "status": response.status,
            "headers": headers,
            "expires": expires and parsedate_to_datetime(expires[0]).timestamp(),
            "reason": response.reason,
            "body": hashlib.sha256(body).hexdigest(),
        }

"""Starts the applications, their gateways, and the proxies in front of both."""

import csv
import itertools
import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from urllib.request import ProxyHandler, Request, build_opener

HERE = Path(__file__).resolve().parent
WORK = Path(os.environ["ONCEGATE_CHAINS_DIR"])
BINARY = os.environ["ONCEGATE"]

# Seconds. Anything slower is a hang.
PATIENCE = 120

GUNICORN = "-m gunicorn --no-control-socket --threads=2 --bind=127.0.0.1:{port}"
WAITRESS = "-m waitress --listen=127.0.0.1:{port}"
# Waitress removes the forwarding headers, unless it reads them itself or is told to leave them.
READING = " ".join(f"x-forwarded-{name}" for name in ("for", "host", "port", "proto"))
TRUSTING = ["--trusted-proxy=127.0.0.1", f"--trusted-proxy-headers={READING}"]
LEAVING = "--no-clear-untrusted-proxy-headers"

APPLICATIONS = {
    "django-gunicorn": [sys.executable, *GUNICORN.split(), "django_app:application"],
    "django-waitress": [sys.executable, *WAITRESS.split(), *TRUSTING, "django_app:application"],
    "werkzeug-gunicorn": [sys.executable, *GUNICORN.split(), "werkzeug_app:application"],
    "werkzeug-waitress": [sys.executable, *WAITRESS.split(), LEAVING, "werkzeug_app:application"],
    "express": ["node", "express.mjs", "{port}"],
    # This one gets an nginx that compresses its responses.
    "nginx": ["node", "express.mjs", "{port}"],
}

# The caller for each of these recipes of `init`. They protect or watch /pay.
RECIPES = {"keys": "X-Api-Key", "form": "cookie:sessionid", "watch": "X-Api-Key"}

NGINX = """
daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    proxy_http_version 1.1;
    proxy_set_header Connection "";
    proxy_set_header Host $http_host;
    {}
}}
"""

NGINX_BEHIND = """
    gzip on;
    gzip_types text/plain;
    server {{
        listen 127.0.0.1:{};
        location = / {{ return 200; }}
        location / {{ proxy_pass http://127.0.0.1:{}; }}
    }}
"""

NGINX_FRONT = """
    ssl_certificate ../shop.pem;
    ssl_certificate_key ../shop.pem;
    proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
    proxy_set_header X-Forwarded-Proto $scheme;
    proxy_set_header X-Forwarded-Host $http_host;
    proxy_set_header X-Forwarded-Port $server_port;
    proxy_set_header X-Forwarded-Prefix /shop;
    proxy_set_header X-Forwarded-User buyer;
    proxy_set_header X-Real-IP $remote_addr;
"""

HAPROXY = """
global
    nbthread 1
    maxconn 100
    max-spread-checks 100ms
    stats socket unix@stats
defaults
    mode http
    option forwardfor
    timeout connect 120s
    timeout client 120s
    timeout server 120s
"""

# Only the first check runs. Its backend is apart, so that a failed check hides no other difference.
HAPROXY_TARGET = """
listen to-{port}
    bind {address}:{front} ssl crt ../shop.pem
    http-request set-header X-Forwarded-Proto https
    http-request set-header X-Forwarded-Port %[dst_port]
    server it 127.0.0.1:{port}
backend check-{port}
    option httpchk GET /
    server it 127.0.0.1:{port} check inter 1h
"""

ports = itertools.count(int(os.environ["ONCEGATE_CHAINS_PORT"]))
processes: list[tuple[subprocess.Popen[bytes], Path]] = []


@dataclass
class Target:
    """An application or a gateway, to which a front can send."""

    port: int = field(default_factory=lambda: next(ports))

    @property
    def front_address(self) -> str:
        """The address selects the target, so that the public port is the same in both chains."""
        return f"127.0.1.{self.port % 100 + 1}"


@dataclass
class Gateway(Target):
    admin: int = field(default_factory=lambda: next(ports))
    token: str = ""


class Application:
    """One application, and a gateway for each recipe."""

    def __init__(self, name: str) -> None:
        self.name, self.direct = name, Target()
        file = WORK / f"{name}.jsonl"
        file.touch()
        self.records = file.open()
        self.own_port = next(ports) if name == "nginx" else self.direct.port
        command = [word.format(port=self.own_port) for word in APPLICATIONS[name]]
        start(name, command, HERE / "apps", SEEN=str(file))
        if name == "nginx":
            start_nginx("nginx-behind", NGINX_BEHIND.format(self.direct.port, self.own_port))
        self.gateways = {recipe: self.start_gateway(recipe) for recipe in RECIPES}

    def start_gateway(self, recipe: str) -> Gateway:
        answers = ["--recipe", recipe, "--path", "/pay", "--caller", RECIPES[recipe]]
        return start_gateway(f"{self.name}-{recipe}", self.direct.port, answers)

    def targets(self) -> list[Target]:
        return [self.direct, *self.gateways.values()]

    def wait(self) -> None:
        for port in (self.own_port, *(target.port for target in self.targets())):
            wait_for("127.0.0.1", port)

    def received(self) -> list[dict]:
        """The requests that it has run since the last call."""
        return [json.loads(line) for line in self.records.readlines()]


def start_gateway(
    name: str, upstream: int, answers: list[str], edit: Callable[[str], str] = str
) -> Gateway:
    """Serves the file that `init` writes, on other ports."""
    gateway, folder = Gateway(), new_folder(name)
    run(folder, BINARY, "init", "--upstream", f"http://127.0.0.1:{upstream}", *answers)
    file = folder / "oncegate.yaml"
    text = file.read_text()
    for default, port in ((8080, gateway.port), (9090, gateway.admin)):
        assert f"127.0.0.1:{default}" in text, text
        text = text.replace(f"127.0.0.1:{default}", f"127.0.0.1:{port}")
    file.write_text(edit(text))
    gateway.token = (folder / "private/admin-token").read_text().strip()
    run(folder, BINARY, "ledger", "init")
    start(name, [BINARY, "serve"], folder)
    return gateway


def ask_admin(gateway: Gateway, path: str) -> bytes:
    """Returns nothing if the gateway isn't ready."""
    headers = {"Authorization": f"Bearer {gateway.token}"}
    request = Request(f"http://127.0.0.1:{gateway.admin}{path}", headers=headers)
    try:
        with build_opener(ProxyHandler({})).open(request) as got:
            return got.read()
    except OSError:
        return b""


def new_folder(name: str) -> Path:
    (WORK / name).mkdir()
    return WORK / name


def run(folder: Path, *command: str) -> None:
    options = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True, "cwd": folder}
    done = subprocess.run(command, check=False, **options)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"


def start(name: str, command: list[str], folder: Path, **variables: str) -> None:
    log = WORK / f"{name}.log"
    with log.open("w") as output:
        options = {"cwd": folder, "env": os.environ | variables, "stdout": output, "stderr": output}
        processes.append((subprocess.Popen(command, stdin=subprocess.DEVNULL, **options), log))


def stop_all() -> None:
    # The newest first, because a gateway that has lost its ledger waits for it.
    for process, _ in reversed(processes):
        process.terminate()
        process.wait()


def until(what: str, condition) -> None:
    end = time.monotonic() + PATIENCE
    while not condition():
        for process, log in processes:
            assert process.poll() is None, f"{log.stem} has ended:\n{log.read_text()}"
        assert time.monotonic() < end, f"{what}: not within {PATIENCE} s"
        time.sleep(0.05)


def wait_for(address: str, port: int) -> None:
    def is_open() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((address, port)) == 0

    until(f"a server at {address}:{port}", is_open)


def start_nginx(name: str, directives: str) -> None:
    folder = new_folder(name)
    (folder / "nginx.conf").write_text(NGINX.format(directives))
    start(name, ["/usr/sbin/nginx", "-p", str(folder), "-c", "nginx.conf", "-e", "stderr"], folder)


def start_fronts(targets: list[Target]) -> dict[str, int]:
    """Returns the TLS port of each real front."""
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout shop.pem -out shop.pem"
    name = "-subj /CN=shop.test -addext subjectAltName=DNS:shop.test"
    run(WORK, "openssl", "req", "-x509", *key.split(), *name.split())
    fronts = {"nginx": next(ports), "HAProxy": next(ports)}
    servers, sections = "", ""
    for target in targets:
        address, port = target.front_address, target.port
        location = f"location / {{ proxy_pass http://127.0.0.1:{port}; }}"
        servers += f"server {{ listen {address}:{fronts['nginx']} ssl; {location} }}\n"
        sections += HAPROXY_TARGET.format(address=address, port=port, front=fronts["HAProxy"])
    start_nginx("nginx-front", NGINX_FRONT + servers)
    folder = new_folder("haproxy")
    (folder / "haproxy.cfg").write_text(HAPROXY + sections)
    start("haproxy", ["/usr/sbin/haproxy", "-db", "-f", "haproxy.cfg"], folder)
    for port in fronts.values():
        wait_for(targets[-1].front_address, port)
    return fronts


def health(target: Target) -> tuple[str, str]:
    """The result and the status of HAProxy's check, which sends no `Host`."""

    def check() -> tuple[str, str]:
        with socket.socket(socket.AF_UNIX) as stats:
            stats.connect(str(WORK / "haproxy/stats"))
            stats.sendall(f"show stat check-{target.port} 4 -1\n".encode())
            [row] = csv.DictReader(stats.makefile())
        return row["check_status"], row["check_code"]

    until("HAProxy's check", lambda: "INI" not in check()[0])
    return check()

"""Gateways with the file that `init` writes, and nginx with the settings of the manual."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

from processes import ROOT, WORK, Server, create_ledger
from wire import send

# What each set-up adds to the flags of `init`. The set-up `direct` has no gateway.
FLAGS = {
    "init": [],
    "health": ["--health=/healthz"],
    "keeps-keys": ["--api-keeps-keys=24h"],
    "resend-500": ["--api-keeps-keys=24h", "--resend-500"],
    "not-sent": [],
    "receipts": ["--receipts"],
}


def replaced(text: str, old: str, new: str) -> str:
    if text.count(old) != 1:
        raise ValueError(f"expected `{old}` once in:\n{text}")
    return text.replace(old, new)


def missing_flags(setup: str) -> list[str]:
    """Returns the flags of the set-up that the binary's `init` lacks, as in an older release."""
    command = [os.environ["ONCEGATE_BIN"], "init", "--help"]
    offered = subprocess.run(command, capture_output=True, text=True, check=True).stdout.split()
    names = (flag.partition("=")[0] for flag in FLAGS.get(setup, []))
    return [name for name in names if name not in offered]


def gateway(row: str, setup: str, api_ports: list[int], ports: Iterator[int]) -> Server:
    """The gateways of a row share their secrets and their root in ZooKeeper."""
    binary, port, admin_port = os.environ["ONCEGATE_BIN"], next(ports), next(ports)
    file = WORK / row / str(port) / "oncegate.yaml"
    file.parent.mkdir(parents=True)
    init = [binary, "init", f"--config={file}", "--recipe=keys", *FLAGS[setup]]
    init += ["--path=/v1/charges", "--caller=X-Api-Key", "--order=/order_id", "--amount=/amount"]
    init += [f"--upstream=http://127.0.0.1:{api_port}" for api_port in api_ports]
    init += [f"--listen={port}", f"--admin={admin_port}"]
    init += ["--ledger=zookeeper", f"--store={os.environ['ONCEGATE_TEST_ZK']}/{row}"]
    ran = subprocess.run(init, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if ran.returncode != 0:
        raise SystemExit(f"`init` failed for the set-up {setup}:\n{ran.stderr}")
    own, shared = file.with_name("private"), WORK / row / "private"
    if shared.exists():
        shutil.copytree(shared, own, dirs_exist_ok=True)
    else:
        shutil.copytree(own, shared)
    if setup == "not-sent":
        # This is the only edit, because `init` has no flag for the setting.
        text, before = file.read_text(), "forwarded_headers: keep"
        separator = "\n    " if f"\n    {before}" in text else ", "
        file.write_text(replaced(text, before, f"not_sent_header: X-Not-Sent{separator}{before}"))
    create_ledger(file)
    server = Server(f"{row}-{port}", port, [binary, "serve", f"--config={file}"], {})
    server.ready_port, server.ready_path, server.ready_status = admin_port, "/readyz", 200
    return server


def login(row: str) -> dict[str, str]:
    """Returns an operator's headers. The `init` of an older release makes no token."""
    file = WORK / row / "private/admin-token"
    return {"Authorization": f"Bearer {file.read_text().strip()}"} if file.exists() else {}


def listed_keys(row: str, server: Server, query: str) -> Iterator[dict[str, Any]]:
    after = ""
    while True:
        path = f"/api/v1/keys?limit=1000&{query}{after}"
        response = send(server.ready_port, "GET", path, login(row))
        if response.status != 200:
            raise RuntimeError(f"{server.name} can't list its keys: {response.body!r}")
        page = response.json()
        yield from page["keys"]
        if page["next"] is None:
            return
        after = f"&after={quote(page['next'])}"


def left_to_a_person(row: str, server: Server) -> set[str]:
    """Returns the orders with a stored 5xx, and those of the unknown keys that await no retry."""
    unknown, failed = (listed_keys(row, server, query) for query in ["state=unknown", "status=5xx"])
    undecided = [it for it in unknown if not it["awaits_retry_until"]]
    return {it["references"]["order"] for it in [*undecided, *failed]}


def nginx(row: str, setup: str, api_port: int, port: int) -> Server:
    site = (
        (ROOT / "docs/operations/api-timeouts-and-health.md")
        .read_text()
        .split("```nginx\n")[1]
        .split("```")[0]
    )
    site = replaced(site, "10.0.0.7:8000", f"127.0.0.1:{api_port}")
    site = replaced(site, "10.0.0.5:9000", f"127.0.0.1:{port}")
    if setup != "not-sent":
        site = replaced(site, "error_page 502 504 = @failed;", "")
    kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    folders = "".join(f"{kind}_temp_path {WORK}/nginx;\n" for kind in kinds)
    file = WORK / f"{row}.conf"
    file.write_text(
        f"daemon off; master_process off; pid {WORK}/{row}.pid; error_log stderr crit;\n"
        f"events {{ worker_connections 4096; }}\nhttp {{ access_log off;\n{folders}{site}}}\n"
    )
    server = Server(f"{row}-nginx", port, ["/usr/sbin/nginx", "-e", "stderr", "-c", str(file)], {})
    # The API starts later.
    server.ready_status = 503 if setup == "not-sent" else 502
    return server

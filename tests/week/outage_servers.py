"""Gateways with the file that `init` writes, and nginx with the settings of the manual."""

import os
import shutil
import subprocess

from processes import FIRST_PORT, ROOT, WORK, Server

PORTS = iter(range(FIRST_PORT, FIRST_PORT + 100))

# What each set-up adds to the flags of `init`. The set-up `direct` has no gateway.
FLAGS = {
    "init": [],
    "quiet": [],
    "health": ["--health=/healthz"],
    "keeps-keys": ["--api-keeps-keys=24h"],
    "not-sent": [],
    "receipts": ["--receipts"],
}


def replaced(text: str, old: str, new: str) -> str:
    if text.count(old) != 1:
        raise ValueError(f"expected `{old}` once in:\n{text}")
    return text.replace(old, new)


def gateway(row: str, setup: str, api_port: int) -> Server:
    """The gateways of a row share their secrets and their root in ZooKeeper."""
    binary, port, admin_port = os.environ["ONCEGATE_BIN"], next(PORTS), next(PORTS)
    file = WORK / row / str(port) / "oncegate.yaml"
    file.parent.mkdir(parents=True)
    init = [binary, "init", f"--config={file}", "--recipe=keys", *FLAGS[setup]]
    init += ["--path=/v1/charges", "--caller=X-Api-Key", "--order=/order_id", "--amount=/amount"]
    init += [f"--upstream=http://127.0.0.1:{api_port}", f"--listen={port}", f"--admin={admin_port}"]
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
    server = Server(f"{row}-{port}", port, [binary, "serve", f"--config={file}"], {})
    server.ready_port, server.ready_path, server.ready_status = admin_port, "/readyz", 200
    return server


def nginx(row: str, setup: str, api_port: int) -> Server:
    port = next(PORTS)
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

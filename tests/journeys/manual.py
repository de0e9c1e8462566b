"""Checks what the manual shows about forms and orders."""

import os
import re
import subprocess
from functools import partial
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import servers
import shop
from buyer import Browser, Buyer
from journeys import travel

DOCS = Path(__file__).resolve().parents[2] / "docs"

COLUMNS = {
    "use-cases/browser-forms.md": ["without oncegate", "`form`"],
    "use-cases/pay-each-order-once.md": [
        "without oncegate",
        "`order` with `Nothing-Paid`",
        "`order` without it",
    ],
}

ROWS = [
    "a typo, corrected",
    "a decline by 402, then another card",
    "a double click",
    "two tabs",
    "a timeout ends in 504, then a new page",
]

KEYLESS = "use-cases/requests-without-a-key.md"

HEADERS = r"headers: \[[^]]*\]"

# The recipe `form` of release 0.4.0 had this line in place of `headers`.
IGNORE = (
    'ignore: ["form:csrfmiddlewaretoken", "form:authenticity_token", "form:_token", "form:_csrf", '
    '"form:csrf_token", "form:__RequestVerificationToken"]'
)


def table(file: Path) -> dict[str, dict[str, str]]:
    """The cells of the file's table of journeys, by row and column."""
    text = re.search(r"^\| journey \|.*?(?=\n\n|\n?\Z)", file.read_text(), re.M | re.S)
    assert text, f"{file} has no table of journeys"
    head, _, *rows = (line.strip("| ").split(" | ") for line in text[0].splitlines())
    return {row[0]: dict(zip(head[1:], row[1:], strict=True)) for row in rows}


def check_tables(expected: dict[str, dict[str, str]]) -> list[str]:
    return [
        f"docs/{page} differs from expected.md"
        for page, columns in COLUMNS.items()
        if table(DOCS / page) != {name: {it: expected[name][it] for it in columns} for name in ROWS}
    ]


def blocks(page: str, heading: str, language: str) -> list[str]:
    section = (DOCS / page).read_text().partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    return re.findall(rf"```{language}\n(.*?)```", section, re.S)


def patched(text: str, diff: str) -> str:
    """Applies a block that removes some lines, and adds others in their place."""
    for old, new in re.findall(r"((?:^-.*\n)+)((?:^\+.*\n)*)", diff, re.M):
        # In the manual, "…" stands for the rest of a line.
        starts = [re.escape(line[1:].strip().partition("…")[0]) for line in old.splitlines()]
        found = re.search("^( *)" + r".*\n *".join(starts) + r".*\n", text, re.M)
        assert found, f"the file lacks these lines:\n{old}"
        lines = "".join(f"{found[1]}{line[2:]}\n" for line in new.splitlines())
        text = text.replace(found[0], lines)
    return text


def start_old_gateways(port: int) -> dict[Path, servers.Gateway]:
    """Two gateways with one ledger and a file that ignores the CSRF token, by their folders."""
    redis = next(servers.ports)
    settings = f"--bind 127.0.0.1 --port {redis} --appendonly yes --appendfsync always"
    servers.start("redis", ["redis-server", *settings.split()], servers.new_folder("redis"))
    servers.wait_for("127.0.0.1", redis)
    ledger = f'ledger: {{ kind: redis, redis: {{ hosts: ["127.0.0.1:{redis}"] }} }}\n'

    def edit(text: str) -> str:
        text = re.sub(r"^ledger:\n(  .*\n)+", ledger, text, flags=re.M)
        text = text.replace("${file:private/", f"${{file:{servers.WORK}/first/private/")
        text = text.replace(", other_headers: compare", "")
        return re.sub(HEADERS, IGNORE, text)

    answers = "--recipe form --path /checkout --caller cookie:sessionid".split()
    gateways = {}
    for name in ("first", "second"):
        gateways[servers.WORK / name] = servers.start_gateway(name, port, answers, edit)
    for gateway in gateways.values():
        servers.until("a ready gateway", partial(is_ready, gateway))
    return gateways


def is_ready(gateway: servers.Gateway) -> bool:
    servers.wait_for("127.0.0.1", gateway.admin)
    admin = Browser(gateway.admin, {})
    return admin.read(admin.send("GET", "/readyz")).status == 200


def run(folder: Path, *words: str) -> str:
    output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    # Both gateways have the secrets of the first.
    token = {"ONCEGATE_ADMIN_TOKEN_FILE": str(servers.WORK / "first/private/admin-token")}
    command = [servers.BINARY, *words]
    return subprocess.run(command, check=False, cwd=folder, env=os.environ | token, **output).stdout


def check_correction(port: int) -> list[str]:
    """Follows the manual's steps, one gateway at a time. Buyers pay at both after each reload."""
    gateways = start_old_gateways(port)
    servers.wait_for("127.0.0.1", port)

    def state() -> list[object]:
        folder, gateway = next(iter(gateways.items()))
        journeys = ("a second basket in the session", "a double click")
        results = [travel(it, Buyer(gateway.port, False)) for it in journeys]
        return [*results, f"{KEYLESS}#stop-ignoring-the-csrf-token" in run(folder, "check")]

    states = [state()]
    for step, shown in enumerate(blocks(KEYLESS, "Change what it compares", "diff"), 1):
        diff = shown.replace("- headers: [Next-Action]", f"- {IGNORE}")
        for folder, gateway in gateways.items():
            # These buyers have loaded their pages before the reload.
            buyers = [Buyer(it.port, False) for it in gateways.values()]
            file = folder / "oncegate.yaml"
            file.write_text(patched(file.read_text(), diff))
            verdict = run(folder, "reload", "--admin", f"http://127.0.0.1:{gateway.admin}")
            if "reloaded" not in verdict:
                return [verdict]
            for buyer in buyers:
                if travel("a typo, corrected", buyer) != "pays":
                    return [
                        f"step {step} at the {folder.name} gateway refused a buyer: {buyer.text}"
                    ]
        states.append(state())
    files = (next(iter(gateways)) / "oncegate.yaml", DOCS / "../config/recipes/form.yaml")
    own, recipe = (re.findall(HEADERS, it.read_text()) for it in files)
    if own != recipe:
        return [f"the steps list other headers than the recipe: {own}"]
    wanted = [
        ["blocked", "pays once", True],
        ["pays", "pays twice", False],
        ["pays", "pays once", False],
    ]
    return [] if states == wanted else [f"the steps gave {states}, but expected: {wanted}"]


def check_woocommerce() -> list[str]:
    """Only the checkout reaches the gateway. The shop is a stand-in that notes each request."""
    received: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            received.append(self.path)
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

        log_message = shop.Handler.log_message

    port, front = shop.start(Handler), next(servers.ports)
    page = "use-cases/browser-forms.md"
    [command], [nginx] = (blocks(page, "WooCommerce", it) for it in ("console", "nginx"))
    answers = command.replace("--upstream http://127.0.0.1:9000", "").split()[2:]
    gateway = servers.start_gateway("woocommerce", port, answers)
    for shown, real in ((":8080", gateway.port), (":9000", port)):
        nginx = nginx.replace(f"127.0.0.1{shown};", f"127.0.0.1:{real};")
    servers.start_nginx("nginx", nginx.replace("listen 80;", f"listen 127.0.0.1:{front};"))
    for it in (gateway.port, front):
        servers.wait_for("127.0.0.1", it)
    cookies = {answers[-1].removeprefix("cookie:"): "1%7C%7C2"}
    failures = []
    for target, runs in {
        "/?wc-ajax=checkout": 1,
        "/?lang=de&wc-ajax=checkout&page=2": 1,
        "/?wc-ajax=update_order_review": 2,
        "/?wc-ajax=checkout_other": 2,
        "/?wc-api=webhook": 2,
        "/wp-login.php": 2,
    }.items():
        browser = Browser(front, cookies if runs == 1 else {})
        statuses = [browser.read(browser.send("POST", target, "a=1")).status for _ in range(2)]
        if (statuses, received.count(target)) != ([200, 200], runs):
            failures.append(f"{target} got {statuses}, and ran {received.count(target)} times")
    return failures

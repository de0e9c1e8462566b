"""Runs each journey with and without the gateway, and compares the results with expected.md."""

import concurrent.futures
import signal
import sys
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import manual
import servers
import shop
from buyer import Buyer
from journeys import DUPLICATES, GOOD, travel

HERE = Path(__file__).resolve().parent
GUNICORN = [sys.executable, *servers.GUNICORN.split()]


@dataclass
class Framework:
    command: list[str]
    cookie: str = "browser_sid"
    has_constant_token: bool = False


FRAMEWORKS = {
    "Django": Framework([*GUNICORN, "django_shop:application"], cookie="sessionid"),
    "Flask": Framework([*GUNICORN, "flask_shop:application"]),
    "Express": Framework(["node", "express-shop.mjs", "{port}"], has_constant_token=True),
    "Rails": Framework("puma -e production -b tcp://127.0.0.1:{port} rails_shop.ru".split()),
    "Laravel": Framework(
        "php -S 127.0.0.1:{port} laravel_shop.php".split(), has_constant_token=True
    ),
}


class Site:
    """A framework's shop, unchanged and changed as the manual says, and a gateway for each column."""

    def __init__(self, name: str, backend: int) -> None:
        self.name, self.framework = name, FRAMEWORKS[name]
        self.unchanged, self.changed = (self.start(backend, it) for it in ("no", "yes"))
        caller = f"--caller cookie:{self.framework.cookie}"
        if self.framework.cookie == Framework.cookie:
            caller += " --allow scope-authorization"
        self.form = f"--recipe form --path /checkout {caller}"
        order = f"--recipe order --path /orders/{{order}}/pay --order path:order {caller}"
        order += " --allow order-scope"
        with_field = self.changed if self.framework.has_constant_token else self.unchanged
        # The column, the port, and whether the form's path names the order.
        self.ways = [
            ("without oncegate", with_field, False),
            ("without oncegate", self.changed, True),
            ("`form`", self.protect("form", with_field, self.form), False),
            ("`order` with `Nothing-Paid`", self.protect("header", self.changed, order), True),
            ("`order` without it", self.protect("order", self.unchanged, order), True),
        ]

    def start(self, backend: int, is_changed: str) -> int:
        port, folder = next(servers.ports), servers.new_folder(f"{self.name}-{is_changed}")
        command = [word.format(port=port) for word in self.framework.command]
        variables = {"BACKEND": f"http://127.0.0.1:{backend}", "FOLDER": str(folder)}
        servers.start(folder.name, command, HERE / "apps", CHANGED=is_changed, **variables)
        return port

    def protect(self, name: str, port: int, answers: str) -> int:
        return servers.start_gateway(f"{self.name}-{name}", port, answers.split()).port

    def check(self, expected: dict[str, dict[str, str]]) -> list[str]:
        for port in (self.unchanged, *(port for _, port, _ in self.ways)):
            servers.wait_for("127.0.0.1", port)
        failures = []
        for column, port, names_order in self.ways:
            for journey, row in expected.items():
                wanted = result_in(self.name, row[column])
                if (got := travel(journey, Buyer(port, names_order))) != wanted:
                    failures.append(f"{column}, {journey}: {got}, but expected: {wanted}")
        return failures + self.check_hidden_field() + self.check_middleware()

    def check_hidden_field(self) -> list[str]:
        """The manual says that a constant token needs it."""
        if not self.framework.has_constant_token:
            return []
        port = self.protect("no-field", self.unchanged, self.form)
        servers.wait_for("127.0.0.1", port)
        got = travel("a second basket in the session", Buyer(port, False))
        return [] if got == "blocked" else [f"without the hidden field, a second basket {got}"]

    def check_middleware(self) -> list[str]:
        failures = []
        for what, typed, wanted in [
            ("an invalid form", {"email": ""}, "true"),
            ("a decline", {"card": "declined-200"}, "true"),
            ("two declines", {"card": "declined-200,declined-200"}, "true"),
            ("a payment", {}, None),
            ("a payment, then a decline", {"card": "visa,declined-200"}, None),
            ("a decline, then a payment", {"card": "declined-200,visa"}, None),
            ("an error after a payment", {"card": "timeout-500"}, None),
            ("a payment whose handler copies the header", {"copy": "yes"}, None),
        ]:
            got = Buyer(self.changed, True).submit(**typed).getheader("Nothing-Paid")
            if got != wanted:
                failures.append(f"after {what}, Nothing-Paid is {got}")
        buyer = Buyer(self.changed, True)
        buyer.get("/late")
        if "too late to pay" not in buyer.text:
            failures.append(f"a payment can begin after the response: {buyer.text}")
        return failures


def result_in(framework: str, cell: str) -> str:
    """A cell like "blocked in Flask" means that the journey pays in the others."""
    result, _, where = cell.strip("*").partition(" in ")
    return result if not where or framework in where else "pays"


def report(name: str, failures: list[str]) -> bool:
    print("\n".join(f"FAIL  {name}: {it}" for it in failures) or f"ok    {name}", flush=True)
    return not failures


def main(names: list[str]) -> int:
    if unknown := set(names) - set(FRAMEWORKS):
        sys.exit(f"no framework {min(unknown)!r}; there are {', '.join(FRAMEWORKS)}")
    expected = manual.table(HERE / "expected.md")
    assert list(expected) == [*GOOD, *DUPLICATES], "each journey needs its row in expected.md"
    backend = shop.start()
    sites = {name: Site(name, backend) for name in dict.fromkeys(names)}
    checks = {name: partial(site.check, expected) for name, site in sites.items()}
    checks["the manual's tables"] = partial(manual.check_tables, expected)
    if django := sites.get("Django"):
        checks["the correction of a form"] = partial(manual.check_correction, django.unchanged)
        checks["nginx for WooCommerce"] = manual.check_woocommerce
    with concurrent.futures.ThreadPoolExecutor(len(checks)) as pool:
        running = {name: pool.submit(check) for name, check in checks.items()}
        passed = [report(name, check.result()) for name, check in running.items()]
    return 0 if all(passed) else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    try:
        sys.exit(main(sys.argv[1:]))
    finally:
        servers.stop_all()

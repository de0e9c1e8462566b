"""A buyer at a browser, which keeps cookies and sends the hidden fields of the page that it shows."""

import re
import uuid
from http.client import HTTPConnection, HTTPResponse
from urllib.parse import urlencode

from servers import PATIENCE
from shop import Account

HIDDEN = re.compile(r'<input type="hidden" name="([^"]+)" value="([^"]*)"')


class Browser:
    def __init__(self, port: int, cookies: dict[str, str]) -> None:
        self.port, self.cookies = port, cookies
        self.hidden: dict[str, str] = {}
        self.text = ""
        # The orders whose confirmation it was sent to.
        self.confirmed: set[str] = set()

    def send(self, method: str, target: str, body: str | None = None) -> HTTPConnection:
        cookies = "; ".join(f"{name}={value}" for name, value in self.cookies.items())
        headers = {"Accept": "text/html", "Cookie": cookies}
        if body is not None:
            headers["Content-Type"] = "application/x-www-form-urlencoded"
        connection = HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE)
        connection.request(method, target, body, headers)
        return connection

    def read(self, connection: HTTPConnection) -> HTTPResponse:
        response = connection.getresponse()
        self.text = response.read().decode()
        connection.close()
        for cookie in response.headers.get_all("Set-Cookie", []):
            name, _, value = cookie.partition(";")[0].partition("=")
            self.cookies[name] = value
        location = response.getheader("Location", "")
        if location.startswith("/thanks/"):
            self.confirmed.add(location.removeprefix("/thanks/"))
        # After a page without a form, the buyer goes back to the old one.
        if not location:
            self.hidden = dict(HIDDEN.findall(self.text)) or self.hidden
        return response


class Buyer(Browser):
    def __init__(self, port: int, names_order: bool) -> None:
        # As docs/use-cases/browser-forms.md advises for frameworks whose session cookie changes.
        super().__init__(port, {"browser_sid": uuid.uuid4().hex})
        self.names_order = names_order
        self.accounts: list[Account] = []
        # The payments that the buyer has meant.
        self.wanted: list[tuple[str, int, str]] = []
        self.sign_in(Account())
        self.load()

    @property
    def account(self) -> Account:
        return self.accounts[-1]

    @property
    def path(self) -> str:
        return f"/orders/{self.account.basket.order}/pay" if self.names_order else "/checkout"

    def payments(self) -> list[tuple[str, int, str]]:
        return [payment for account in self.accounts for payment in account.payments]

    def sign_in(self, account: Account) -> None:
        """This also renews the CSRF token."""
        if account not in self.accounts:
            self.accounts.append(account)
        assert self.get(f"/login?buyer={account.name}").status == 200, self.text

    def load(self) -> None:
        assert self.get(self.path).status == 200 and HIDDEN.search(self.text), self.text

    def get(self, target: str) -> HTTPResponse:
        return self.read(self.send("GET", target))

    def click(self, **typed: str) -> HTTPConnection:
        """Sends the form, and doesn't wait."""
        fields = self.hidden | {"email": "buyer@shop.example", "card": "visa"} | typed
        return self.send("POST", self.path, urlencode(fields))

    def submit(self, **typed: str) -> HTTPResponse:
        """Sends the form, and follows a redirect back to it."""
        response = self.read(self.click(**typed))
        if response.getheader("Location") == self.path:
            self.load()
        return response

    def pay(self, price: int = 10, shipping: str = "post") -> None:
        """Sends a form that must pay."""
        self.wanted.append((self.account.basket.order, price, shipping))
        self.submit()

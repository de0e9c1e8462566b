"""Says which request a key of a route has. The first word of a key can choose a variant."""

import hashlib
import hmac
import json
import uuid
from urllib.parse import quote

AMOUNT = 5

WEBHOOK_SECRET = b"the-secret-of-this-webhook"

# These routes ignore the key header, so each request has a new one.
ORDER_ROUTES = ("carts", "invoices")


def ending(key: str) -> str:
    """What becomes of a key: `paid` for both `paid` and `encrypted.paid`."""
    return key.rpartition(".")[2]


def content(route: str, key: str, amount: int) -> tuple[str, str]:
    """The type and the body of a payment."""
    if route == "form":
        return "application/x-www-form-urlencoded", f"b[]=2&a={amount}&b[]=1"
    if route == "multipart" or key.startswith("multipart."):
        # A browser chooses a new boundary for each click.
        line = "x" if route == "multipart" else uuid.uuid4().hex
        part = f'Content-Disposition: form-data; name="amount"\r\n\r\n{amount}'
        return f"multipart/form-data; boundary={line}", f"--{line}\r\n{part}\r\n--{line}--"
    members = {"ref": key, "amount": amount}
    if key.startswith("event."):
        members["event"] = "capture"
    return "application/json", json.dumps(members)


def whole_key(route: str, key: str) -> str:
    """The key with the parts that its route adds."""
    if route == "optional":
        return f"{key}/capture" if key.startswith("event.") else f"{key}/"
    if route == "unverified":
        return f"{key}/{hashlib.sha256(content(route, key, AMOUNT)[1].encode()).hexdigest()}"
    if route == "invoices":
        return f"{key}/köln"
    return key


def cookies(route: str, key: str) -> dict[str, str]:
    """The cookies that belong to the scope."""
    if route not in ("cookies", "keyless"):
        return {}
    return {"sid": "browser-1"} | ({"tab": "2"} if key.startswith("tab.") else {})


def scope(route: str, key: str) -> dict[str, str]:
    """The caller, as an operator names it."""
    if route == "unverified":
        return {}
    named = {f"cookie:{name}": value for name, value in cookies(route, key).items()}
    return {"X-Api-Key": "shop-1"} | named


def key_header(route: str, key: str) -> str | None:
    if route in ORDER_ROUTES:
        return str(uuid.uuid4())
    # On `optional`, a key header would have to equal the whole key.
    if route in ("optional", "keyless") or key.startswith("headless."):
        return None
    return f'"{key}"' if key.startswith("quoted.") else key


def target(route: str, key: str, amount: int) -> str:
    order = f"order-of-{key}" if key.startswith("header.") else quote(key)
    rest = {
        "carts": f"/{order}/complete",
        "moved": f"/{order}",
        "invoices": f"?shop={quote('köln')}",
        "ignoring": f"?currency=eur&sent_at={uuid.uuid4()}",
        "keyless": f"?sent_at={uuid.uuid4()}",
        "unverified": f"?amount={amount}",
    }
    return f"/{route}{rest.get(route, '')}"


def request(route: str, key: str, amount: int) -> tuple[str, dict[str, str], bytes]:
    """The target, the headers and the body. `X-Order` tells the API the key's name."""
    # On `unverified`, another body would be another key.
    kind, body = content(route, key, AMOUNT if route == "unverified" else amount)
    headers = {"Host": "api.example.com", "X-Api-Key": "shop-1", "Content-Type": kind}
    headers["X-Order"] = quote(key)
    if value := key_header(route, key):
        headers["Idempotency-Key"] = value
    if pairs := cookies(route, key):
        pairs["analytics"] = uuid.uuid4().hex
        headers["Cookie"] = "; ".join(f"{name}={value}" for name, value in pairs.items())
    if key.startswith("token."):
        headers["Authorization"] = "Bearer of-this-recording"
    if route == "signed":
        headers["X-Signature"] = hmac.new(WEBHOOK_SECRET, body.encode(), "sha256").hexdigest()
    if ending(key) == "bom":
        body = f"\ufeff{body}"
    return target(route, key, amount), headers, body.encode()

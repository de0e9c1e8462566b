"""Says which request a key of a route has. The first word of a key can choose a variant."""

import gzip
import hashlib
import hmac
import json
import uuid
from urllib.parse import quote

AMOUNT = 5

WEBHOOK_SECRET = b"the-secret-of-this-webhook"

# These routes ignore the key header, so each request has a new one.
ORDER_ROUTES = ("carts", "invoices", "spaced")

KEYLESS_ROUTES = ("keyless", "keyless-parts")

# The requests of these keys have an alias, which is the id of their plain spelling.
ODD_SPELLINGS = ("padded.", "labelled.", "gzip.", "latin.", "surrogate.", "preamble.")


def ending(key: str) -> str:
    """What becomes of a key: `paid` for both `paid` and `encrypted.paid`."""
    return key.rpartition(".")[2]


def content(route: str, key: str, amount: int) -> tuple[str, str]:
    """The type and the body of a payment."""
    if route == "form":
        return "application/x-www-form-urlencoded", f"b[]=2&a={amount}&b[]=1"
    if route in ("multipart", "keyless-parts") or key.startswith("multipart."):
        # A browser chooses a new boundary for each click.
        line = "x" if route == "multipart" else uuid.uuid4().hex
        part = f'Content-Disposition: form-data; name="amount"\r\n\r\n{amount}'
        return f"multipart/form-data; boundary={line}", f"--{line}\r\n{part}\r\n--{line}--"
    members = {"ref": key, "amount": amount}
    if key.startswith("event."):
        members["event"] = "capture"
    if key.startswith("orderless."):
        del members["ref"]
    return "application/json", json.dumps(members)


def whole_key(route: str, key: str) -> str:
    """The key with the parts that its route adds."""
    if route == "optional":
        return f"{key}/capture" if key.startswith("event.") else f"{key}/"
    if route == "unverified":
        return f"{key}/{hashlib.sha256(content(route, key, AMOUNT)[1].encode()).hexdigest()}"
    if route == "invoices":
        return f"{key}/köln"
    if route == "spaced":
        return f"{key}/{key}/{key}"
    return key


def cookies(route: str, key: str) -> dict[str, str]:
    """The cookies that belong to the scope."""
    if route not in ("cookies", *KEYLESS_ROUTES):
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
    if route in ("optional", *KEYLESS_ROUTES) or key.startswith("headless."):
        return None
    return f'"{key}"' if key.startswith("quoted.") else key


def target(route: str, key: str, amount: int) -> str:
    order = f"order-of-{key}" if key.startswith("header.") else quote(key)
    rest = {
        "carts": f"/{order}/complete",
        "spaced": f"/{order}?order={order}",
        "moved": f"/{order}",
        "invoices": f"?shop={quote('köln')}",
        "ignoring": f"?currency=eur&sent_at={uuid.uuid4()}",
        "keyless": f"?sent_at={uuid.uuid4()}",
        "unverified": f"?amount={amount}",
    }
    return f"/{route}{rest.get(route, '')}"


def spelled(key: str, body: bytes, is_odd: bool) -> tuple[dict[str, str], bytes]:
    """Further headers and the body, in the odd or the plain spelling of the key."""
    match key.partition(".")[0]:
        case "padded" if is_odd:
            return {}, body.replace(key.encode(), f" {key}\\u00a0".encode())
        case "labelled" if is_odd:
            return {"Content-Encoding": "identity"}, body
        case "gzip":
            # Python's own header and compression can change with its version.
            header = b"\x1f\x8b\x08\0" + bytes([is_odd]) + b"\0\0\0\0\xff"
            return {"Content-Encoding": "gzip"}, header + gzip.compress(body, 0)[len(header) :]
        case "latin":
            return {}, body.replace(b"ref", "größe".encode("latin-1" if is_odd else "utf-8"))
        case "surrogate":
            return {}, body.replace(b"ref", b"\\ud83d" if is_odd else "\ufffdd83d".encode())
        case "preamble" if is_odd:
            return {}, b"This is a message with several parts.\r\n" + body
    return {}, body


def request(
    route: str, key: str, amount: int, is_plain: bool = False
) -> tuple[str, dict[str, str], bytes]:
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
    more, data = spelled(key, body.encode(), is_odd=not is_plain)
    # A path can't have an ordinary space there.
    order = f"\u00a0{key}\u00a0" if key.startswith("padded.") and not is_plain else key
    return target(route, order, amount), headers | more, data

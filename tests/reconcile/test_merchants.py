"""Three merchants have the same order numbers and amounts. Only real double charges are named."""

import base64
import hmac
import json
import random
import re
import time
import uuid
from collections import Counter
from collections.abc import Callable
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from gateway import CONFIG, TOKEN, WithGateway
from script import paid_twice

PAYMENTS, PAID_TWICE = 1000, 13
# Each name and each amount is also the number of an order, except for the last.
MERCHANTS = ["17", "250", "4711"]
AMOUNTS = [17, 100, 250, 1999]
JWT_SECRET = "8c1f5e07b3a94d62e7f0a1c9d4b85e36"
TOP = f"""
key_secret: 9f2c41d87be05a63c1d4e7f8092b3a5c
verifiers:
  shops: {{ jwt: {{ issuer: shops, audience: api, secrets: [{JWT_SECRET}] }} }}
"""

# The merchant and the number.
Order = tuple[str, str]


class Api(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.charges: Counter[Order] = Counter()
        self.merchants_by_key: dict[str, str] = {}


class Handler(BaseHTTPRequestHandler):
    server: Api

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.charges[body["merchant"], str(body["order"])] += 1
        self.server.merchants_by_key[self.headers["Idempotency-Key"]] = body["merchant"]
        self.send_response(201)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def api_key(merchant: str) -> dict[str, str]:
    return {"X-Api-Key": f"sk_live_{merchant}"}


def new_token(merchant: str) -> dict[str, str]:
    def encoded(value: bytes) -> str:
        return base64.urlsafe_b64encode(value).decode().rstrip("=")

    claims = {"iss": "shops", "aud": "api", "sub": merchant, "jti": str(uuid.uuid4())}
    parts = [{"alg": "HS256"}, claims | {"exp": int(time.time()) + 3600}]
    signed = ".".join(encoded(json.dumps(part).encode()) for part in parts)
    signature = encoded(hmac.digest(JWT_SECRET.encode(), signed.encode(), "sha256"))
    return {"Authorization": f"Bearer {signed}.{signature}"}


class Merchants(WithGateway):
    def test_with_api_keys(self) -> None:
        self.check("scope: [X-Api-Key]", api_key)

    def test_with_jwts(self) -> None:
        self.check("verifier: shops, scope: ['claim:sub']", new_token)

    def check(self, scope: str, credentials: Callable[[str], dict[str, str]]) -> None:
        self.api = self.enterContext(Api())
        config = CONFIG.replace("scope: none", f"{scope}, circuit_breaker: false") + TOP
        config = config.replace("/order }", "/order, amount: /amount, caller: scope }")
        self.serve(self.api, config, 60)
        self.pay_all(credentials)
        twice = {order for order, count in self.api.charges.items() if count > 1}
        self.assertEqual((self.api.charges.total(), len(twice)), (PAYMENTS, PAID_TWICE))
        listed = self.keys("list", "--json", f"--limit={PAYMENTS + 1}").stdout
        self.assertNotIn("sk_live", listed)
        keys = json.loads(listed)["keys"]
        merchants = {key["id"]: self.api.merchants_by_key[key["request"]["key"]] for key in keys}

        (self.folder / "keys.json").write_text(listed)
        result = paid_twice(self.folder)
        rows = [row for row in result.files["twice"] if row["finding"] == "may be paid twice"]
        self.assertEqual({(merchants[row["key_id"]], row["order"][1:]) for row in rows}, twice)
        self.assertIn(f"Of {len(self.api.charges)} orders, {PAID_TWICE} may", result.output)

        # Each search reads all keys, so only a tenth of the other orders gets one.
        suspects = {number for _, number in twice} | {"17", "100", "250"}
        numbers = suspects | {number for _, number in self.api.charges if number.endswith("1")}
        charges = {order: count for order, count in self.api.charges.items() if order[1] in numbers}
        groups = [group for number in numbers for group in self.groups(number)]
        paid = {(merchants[group["ids"][0]], group["value"]): group["paid"] for group in groups}
        self.assertEqual((paid, len(groups)), (charges, len(charges)))

        for number in suspects:
            said = self.keys("find", number).stderr
            count = sum(own == number for _, own in twice)
            self.assertEqual(re.findall(r"PAID (\d+) TIMES", said), ["2"] * count, said)
            self.assertIn(f"Several callers have order {number}", said)
        for absent in ("1999", "4711", "5000"):
            found = self.keys("find", absent)
            self.assertEqual((found.returncode, found.stdout), (3, ""), found.stderr)

    def pay_all(self, credentials: Callable[[str], dict[str, str]]) -> None:
        dice = random.Random(1)
        numbers = range(1, (PAYMENTS - PAID_TWICE) // len(MERCHANTS) + 1)
        orders = [
            {"merchant": merchant, "order": number, "amount": dice.choice(AMOUNTS)}
            for number in numbers
            for merchant in MERCHANTS
        ]
        connection = HTTPConnection("127.0.0.1", self.port)
        self.addCleanup(connection.close)
        for order in orders + dice.sample(orders, PAID_TWICE):
            headers = {"Idempotency-Key": str(uuid.uuid4()), "Content-Type": "application/json"}
            headers |= credentials(str(order["merchant"]))
            connection.request("POST", "/charges", json.dumps(order), headers)
            response = connection.getresponse()
            self.assertEqual((response.status, response.read()), (201, b""))

    def groups(self, text: str) -> list[dict[str, Any]]:
        connection = HTTPConnection("127.0.0.1", self.port + 1)
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
        connection.request("POST", "/api/v1/keys/find", json.dumps({"text": text}), headers)
        end = json.loads(connection.getresponse().read().splitlines()[-1])["end"]
        connection.close()
        self.assertTrue(end["complete"], end)
        return list(end["groups"])

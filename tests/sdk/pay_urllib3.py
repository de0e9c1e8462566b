"""Pays with urllib3 and its `Retry`, as pay.py does with Stripe's SDK."""

import json
import sys
import threading
from typing import Any

import urllib3


def pay(payment: dict[str, Any]) -> None:
    response = urllib3.PoolManager().request(
        "POST",
        f"http://{payment['address']}/v1/charges",
        json={"amount": payment["amount"]},
        headers={"Authorization": "Bearer sk_test_1", "Idempotency-Key": payment["key"]},
        # Without a `status_forcelist`, it retries only a 413, 429 or 503 that has `Retry-After`.
        retries=urllib3.Retry(payment["retries"], allowed_methods=["POST"], raise_on_status=False),
    )
    body = response.json()
    if response.status == 200:
        outcome = {"paid": body["id"]}
    else:
        outcome = {"raised": str(response.status), "code": body["code"], "message": body["detail"]}
    # `print` writes the line's end separately, so the lines of two threads could mix.
    sys.stdout.write(json.dumps(outcome) + "\n")
    sys.stdout.flush()


for line in sys.stdin:
    threading.Thread(target=pay, args=[json.loads(line)]).start()

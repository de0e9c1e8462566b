"""Pays with Stripe's SDK for Python, as pay.mjs does with those for node."""

import json
import sys
import threading

import stripe

stripe.enable_telemetry = False


def call(payment):
    address = f"http://{payment['address']}"
    charges = stripe.StripeClient("sk_test_1", base_addresses={"api": address}).v1.charges
    options = {"max_network_retries": payment["retries"]}
    if payment["call"] == "retrieve":
        return charges.retrieve(payment["id"], options=options)
    options["idempotency_key"] = payment["key"]
    if payment["call"] == "update":
        return charges.update(payment["id"], {"description": "order"}, options)
    return charges.create({"amount": payment["amount"], "currency": "eur"}, options)


def pay(payment):
    try:
        outcome = {"paid": call(payment).id}
    except stripe.StripeError as error:
        outcome = {
            "raised": type(error).__name__,
            "code": error.error and error.error.code,
            "message": error.user_message,
        }
    print(json.dumps(outcome), flush=True)


for line in sys.stdin:
    threading.Thread(target=pay, args=[json.loads(line)]).start()

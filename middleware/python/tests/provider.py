"""The applications' client for the mock provider."""

import os
from http.client import HTTPConnection


def call(order: str, key: str) -> None:
    connection = HTTPConnection("127.0.0.1", int(os.environ["PROVIDER_PORT"]), timeout=60)
    connection.request("POST", f"/{order}/{key}")
    status = connection.getresponse().status
    connection.close()
    if status != 200:
        raise OSError(f"the provider responded with {status}")

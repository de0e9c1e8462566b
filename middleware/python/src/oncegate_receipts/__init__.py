"""Commits a request's receipt with its writes. The middlewares are in `django` and `asgi`."""

import hashlib
import uuid

from ._attempt import CURRENT, ReceiptError

__all__ = ["ReceiptError", "stable_id"]


def stable_id(label: str) -> str:
    """Returns a UUID that is equal in all attempts of this request, and differs for each label.

    Raises `ReceiptError` without a receipt, because a random id would let a retry charge again.
    """
    attempt = CURRENT.get()
    if attempt is None:
        raise ReceiptError("stable_id() needs a request with an Idempotency-Receipt header")
    digest = bytearray(hashlib.sha256(f"{attempt.receipt}:{label}".encode()).digest()[:16])
    digest[6] = digest[6] & 0x0F | 0x80  # Version 8.
    digest[8] = digest[8] & 0x3F | 0x80  # The variant of RFC 9562.
    return str(uuid.UUID(bytes=bytes(digest)))

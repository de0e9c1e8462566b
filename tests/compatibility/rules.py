"""Edits the configuration of a recording, to write its earlier key rules or to contradict them."""

import re

# A line with this ending was added after the first keys of its route.
LATER = " # later\n"

# Each edit would let the retry of a stored key run again: a route, a pattern in it, and a new text.
UNSAFE_EDITS = [
    ("carts", ", client_key: ignore", ""),
    ("carts", "{cart}/complete", "{other}/{cart}"),
    ("keyless", r" +keyless: .*\n", ""),
    ("keyless", "body: json", "body: raw"),
    ("cookies", "cookie:sid", "cookie:other"),
    ("moved", r" +previous_key: .*\n", ""),
    ("retired", r"(?s) +idempotency:.*", ""),
]

UNSAFE_EDIT_OF_ADDED = ("added", "X-Api-Key", "X-Other")


def earlier(config: str) -> str:
    return "".join(line for line in config.splitlines(keepends=True) if not line.endswith(LATER))


def edited(config: str, route: str, pattern: str, text: str) -> str:
    [section] = re.findall(rf"  - name: {route}\n(?:    .*\n)+", config)
    changed, count = re.subn(pattern, text, section)
    assert count == 1, (route, pattern)
    return config.replace(section, changed)

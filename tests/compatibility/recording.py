"""Records a ledger that a release writes. `ledgers.py` checks it.

recording.py record BINARY FOLDER
"""

import concurrent.futures
import functools
import json
import re
import socket
import sys
import tempfile
import uuid
from pathlib import Path

import counts
import exports
import rules
from harness import FOUND, Api, Gateway, until
from ledgers import IMPORTED, IMPORTED_TOKEN, Ledger, erase, observe, resolve
from payments import ending
from stores import Embedded, RecordStore, ZooKeeper, pack

# The keys of a route, unless it has its own. Each route also gets `killed`.
KEYS = ["paid", "broken"]

OWN_KEYS = {
    "raw": ["paid", "declined", "phrase", "large", "too-large", "broken", "resolved"],
    "stored-key": ["paid", "broken", "resolved"],
    "receipts": ["paid", "declined", "broken", "failed", "twice.failed"],
    "references": ["paid", "broken", "resolved", "failed", "failed-phrase"],
    "probed": ["broken", "seen", "found"],
    "searched": ["broken", "seen"],
    "optional": ["paid", "event.paid", "broken"],
    "signed": ["paid"],
    "unverified": ["paid"],
    "carts": ["paid", "broken", "größe-注文.paid", "größe-注文.broken"],
    "invoices": ["paid", "broken", "twice.broken", "größe-注文.broken"],
    "resent": ["broken", "quoted.broken", "headless.broken", "twice.broken"],
    "limited": ["paid", "failed", "twice.failed"],
    "keyless": ["broken", "token.broken", "multipart.broken"],
    "cookies": ["broken", "tab.broken"],
    "moved": ["headless.paid", "headless.broken"],
    "named": [
        "paid",
        "phrase",
        "too-large",
        "failed",
        "failed-phrase",
        "broken",
        "resolved",
        "erased",
    ],
    "orders": ["paid", "orderless.paid", "orderless.broken"],
    "spaced": ["padded.paid", "padded.broken"],
    "placed": ["broken", "headless.broken", "quoted.broken", "orderless.broken"],
    "keyless-parts": ["preamble.broken"],
    "added": ["paid"],
}

# These replace the keys above in a release that has aliases.
NEWER_KEYS = {
    "raw": ["broken"],
    "searched": ["broken"],
    "keyless": ["labelled.broken", "gzip.broken", "latin.broken", "surrogate.broken"],
}

# Without a secret for responses, a gateway refuses `replay_cookies`.
UNENCRYPTED = {"FIRST_SECRET": "none", "COOKIES": "false"}

# A route and a key.
Name = tuple[str, str]


def write(ledger: Ledger, gateway: Gateway, names: list[Name]) -> list[Name]:
    for route, key in names:
        assert gateway.pay(route, key)["status"] != 400, (route, key)
        if ending(key) == "resolved":
            resolve(ledger.binary, gateway, route, key)
        if ending(key) == "erased":
            erase(gateway, route, key)
        # A second attempt, or a retry that waits for the probe.
        if key.startswith("twice.") or ending(key) in FOUND:
            gateway.pay(route, key)
    return names


def record_move(target: Ledger) -> list[Name]:
    """Fills a ledger by a move, and saves both sides in the middle of it."""
    source = target.another()
    source.create()
    with source.start() as gateway:
        for key in IMPORTED:
            gateway.pay("raw", key)
        ids = {key: gateway.lookup("raw", key)["id"] for key in IMPORTED}
    target.create("--importing")
    target_id = target.init()
    frames = exports.split(source.command("export", "--seal-for", target_id))
    source.save("sealed")
    (source.folder / "sealed/target.txt").write_text(f"{target_id}\n")
    cut_off = exports.join(exports.cut_off(frames, ids["imported.broken"]))
    assert target.attempt("import", export=cut_off).returncode
    target.save("importing")
    frames = exports.aged(frames, ids["traced.resolved"], has_trace=True)
    frames = exports.aged(frames, ids["untraced.resolved"], has_trace=False)
    target.command("import", export=exports.join(exports.with_token(frames, IMPORTED_TOKEN)))
    if not isinstance(target.store, Embedded):
        target.command("accept-loss", "--reason=restored a backup")
    return [("raw", key) for key in IMPORTED]


def record_recent(ledger: Ledger) -> list[Name]:
    """Writes the kinds of values that the first two releases did not have."""
    names = record_move(ledger)
    # Encrypted bodies can't be compressed, so only the store that keeps a large one apart gets one.
    keys = ["paid", "declined", "phrase", "too-large", "resolved", "erased"]
    keys += ["apart"] * isinstance(ledger.store, RecordStore)
    older = re.search(r"SECOND_SECRET:-(.*)}", ledger.config.read_text())[1]
    with ledger.start(
        FIRST_SECRET=older, SECOND_SECRET="none", OTEL_SDK_DISABLED="true"
    ) as gateway:
        names += write(ledger, gateway, [("raw", f"encrypted.{key}") for key in keys])
    with ledger.start() as gateway:
        for key in IMPORTED[2:]:
            resolve(ledger.binary, gateway, "raw", key)
        # Earlier recordings have the other routes.
        if ledger.keeps_names:
            return names
        names += write(ledger, gateway, [("stored-key", "rotated.paid"), ("json", "rotated.bom")])
    with ledger.start(**UNENCRYPTED) as gateway:
        names += write(ledger, gateway, [("raw", "erased"), ("json", "bom")])
    return names


def record_references(ledger: Ledger) -> list[Name]:
    """Writes the record versions with references that need other settings."""
    untraced = {"OTEL_SDK_DISABLED": "true"}
    names = []
    for variables, keys in (
        ({}, ["encrypted.failed"]),
        (untraced, ["encrypted.untraced.failed"]),
        (
            untraced | UNENCRYPTED,
            ["untraced.broken", "untraced.failed", "untraced.failed-phrase"],
        ),
    ):
        with ledger.start(**variables) as gateway:
            names += write(ledger, gateway, [("references", key) for key in keys])
    return names


def record_names(ledger: Ledger) -> list[Name]:
    """Writes the record versions with a name that need other settings."""
    untraced = {"OTEL_SDK_DISABLED": "true"}
    apart = ["apart"] * isinstance(ledger.store, RecordStore)
    names = []
    for variables, prefix, endings in (
        ({}, "encrypted", ["paid", "failed", "resolved", *apart]),
        (untraced, "encrypted.untraced", ["paid", "failed"]),
        (
            untraced | UNENCRYPTED,
            "untraced",
            ["paid", "phrase", "failed", "failed-phrase", "broken"],
        ),
    ):
        with ledger.start(**variables) as gateway:
            names += write(ledger, gateway, [("named", f"{prefix}.{it}") for it in endings])
    return names


def record_earlier(ledger: Ledger) -> list[Name]:
    """Writes the keys from before `previous_key` and `mode: retire`, and those with other needs."""
    names = [("moved", "header.paid"), ("moved", "header.broken")]
    names += [("retired", "paid"), ("retired", "broken")]
    names += [("cookies", "paid"), ("cookies", "tab.paid"), ("resent", "unsent.broken")]
    with ledger.start() as gateway:
        write(ledger, gateway, names)
        assert "set-cookie" in gateway.pay("cookies", "paid")["headers"]
    # This port refuses connections, so the second attempt sends nothing.
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with ledger.start(API=f"http://127.0.0.1:{closed.getsockname()[1]}") as gateway:
            gateway.pay(*names[-1])
            assert gateway.lookup(*names[-1])["attempt"] == 2
    return names


def record_counts(ledger: Ledger, gateway: Gateway) -> None:
    gateway.pay("watched", "paid")
    until("the counts", lambda: '"requests": 1' in json.dumps(gateway.operate("/api/v1/report")))
    if ledger.has_orders:
        counts.record(gateway, ledger.folder if isinstance(ledger.store, ZooKeeper) else None)
    for name in [name for name in ledger.api.executions if name[0] == "/watched"]:
        del ledger.api.executions[name]


def record(ledger: Ledger) -> None:
    folder, api = ledger.folder, ledger.api
    routes = re.findall(r"name: ([\w-]+)", ledger.config.read_text())
    first = ledger.with_config(rules.earlier(ledger.config.read_text()))
    if ledger.is_recent:
        names = record_recent(first)
    else:
        ledger.create()
        names = []
    if is_watching := "watched" in routes:
        routes.remove("watched")
    if ledger.keeps_names:
        names += record_names(first)
    own_keys = OWN_KEYS | NEWER_KEYS if ledger.keeps_names else OWN_KEYS
    if "references" in routes:
        names += record_references(first)
    if ledger.has_orders:
        names += record_earlier(first)
        routes.remove("retired")
    pool = concurrent.futures.ThreadPoolExecutor(len(routes))
    with pool, ledger.start(**UNENCRYPTED) as gateway:
        if is_watching:
            record_counts(ledger, gateway)
        if ledger.has_orders:
            # Until then, a request needs its key header.
            until("the switch", lambda: gateway.pay("moved", "headless.paid")["status"] == 201)
        for route in routes:
            names += write(ledger, gateway, [(route, key) for key in own_keys.get(route, KEYS)])
        if ledger.keeps_names and "keyless" in routes and isinstance(ledger.store, ZooKeeper):
            counts.record_totals(gateway, folder)
        if ledger.keeps_names and isinstance(ledger.store, Embedded):
            # The forecast needs 32 responses, and is written once a minute.
            names += write(ledger, gateway, [("raw", f"{number}.paid") for number in range(8)])
            until("the forecast", ledger.store.label)
        ledger.store.settle()
        for route in routes:
            pool.submit(gateway.pay, route, "killed")
            names.append((route, "killed"))
        until("the open calls", lambda: len(api.executions) == len(names))
    ledger.store.save(folder)
    with ledger.start() as gateway:

        def are_unknown() -> bool:
            states = (gateway.lookup(route, "killed")["state"] for route in routes)
            return all(state == "unknown" for state in states)

        until("the end of the killed gateway's locks", are_unknown)
        if ledger.has_orders:
            replay = functools.partial(gateway.pay, "cookies", "tab.paid")
            until("the end of the cookies' minute", lambda: "set-cookie" not in replay()["headers"])
        cases = [observe(gateway, route, key) for route, key in names]
    for name, count in api.executions.items():
        assert name in api.receipts or count == 1 + name[1].startswith("twice."), (name, count)
    for case in cases:
        name = f"/{case['route']}", case["key"]
        if not case["retry"] and name in api.receipts:
            [case["receipt"]] = api.receipts[name]
        elif not case["retry"]:
            [case["forwarded"]] = api.forwarded[name]
        if case["route"] == "placed":
            assert case["shown"]["mark"] == "not seen", case
        if ending(case["key"]) in FOUND:
            assert case["shown"].get("mark") != "not seen", case
    lines = (json.dumps(case) + "\n" for case in cases)
    pack(folder / "expected.jsonl.gz", "".join(lines).encode())
    if ledger.is_recent and isinstance(ledger.store, Embedded):
        pack(folder / "export.gz", ledger.command("export", "--seal-for", str(uuid.uuid4())))


def main(action: str, binary: str, name: str) -> None:
    with tempfile.TemporaryDirectory() as work:
        {"record": record}[action](Ledger(binary, Path(name), Path(work), Api()))


if __name__ == "__main__":
    main(*sys.argv[1:])

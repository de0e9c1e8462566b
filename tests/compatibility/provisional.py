"""Records a response that a roll call has stored as provisional, or checks that a binary replays it.

provisional.py record|check BINARY FOLDER

Recording kills the Redis server. So nothing else may use it meanwhile.
"""

import json
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path

from harness import PATIENCE, Api, Handler, run, until
from ledgers import Ledger, compare, observe
from stores import Redis, first_server

FOLDER = "provisional"
KEY = "doubted.paid"

HAS_CHARGED, MAY_RESPOND = threading.Event(), threading.Event()


class WaitingHandler(Handler):
    def finish_with(self, body: bytes) -> None:
        HAS_CHARGED.set()
        assert MAY_RESPOND.wait(PATIENCE)
        super().finish_with(body)


def rank_of_key(store: Redis) -> int:
    """A member of `ranks` is a rank with its first bit flipped, and then the row's name."""
    members = store.call(b"ZRANGE", store.keys[2], b"0", b"-1")
    [member] = (it for it in members if it[8:].startswith(b"k"))
    return int.from_bytes(member[:8]) - 2**63


def interrupt_write(store: Redis) -> None:
    """Restarts the server while the write of the response waits for its reply."""
    store.call(b"CLIENT", b"PAUSE", b"%d" % (PATIENCE * 1000), b"WRITE")
    MAY_RESPOND.set()
    until("the write", lambda: b"blocked_clients:0" not in store.call(b"INFO", b"clients"))
    run(store.SCRIPT, "kill", "1")
    run(store.SCRIPT, "restart", "1")
    store.connect(first_server(store.KIND))


def accept_loss(ledger: Ledger) -> None:
    ledger.command("accept-loss", "--reason=restored a recording")


def record(ledger: Ledger) -> None:
    store = ledger.store
    ledger.create()
    ledger.api.RequestHandlerClass = WaitingHandler
    with ThreadPoolExecutor() as client, ledger.start() as gateway:
        # The roll call waits for this killed gateway, so the provisional row stays.
        with ledger.start():
            client.submit(gateway.pay, "raw", KEY)
            assert HAS_CHARGED.wait(PATIENCE)
        interrupt_write(store)
        # An intent has a negative rank.
        until("the provisional row", lambda: rank_of_key(store) > 0)
    rank = rank_of_key(store)
    assert any(b'"knows_provisional":true' in row for row in store.rows().values())
    ledger.save(FOLDER)
    accept_loss(ledger)
    with ledger.start() as gateway:
        case = observe(gateway, "raw", KEY)
        expiry = datetime.fromisoformat(gateway.lookup("raw", KEY)["expires_at"])
    assert rank == round(expiry.timestamp() * 1000) + 1, (rank, expiry)
    assert case["retry"]["status"] == 201 and ledger.api.executions == {("/raw", KEY): 1}, case
    (ledger.folder / FOLDER / "expected.json").write_text(json.dumps(case, indent=1) + "\n")


def check(ledger: Ledger) -> None:
    folder = ledger.folder / FOLDER
    ledger.store.restore(folder)
    accept_loss(ledger)
    with ledger.start() as gateway:
        compare(gateway, json.loads((folder / "expected.json").read_text()))
    assert not ledger.api.executions, ledger.api.executions


def main(action: str, binary: str, name: str) -> None:
    with tempfile.TemporaryDirectory() as work:
        {"record": record, "check": check}[action](Ledger(binary, Path(name), Path(work), Api()))


if __name__ == "__main__":
    main(*sys.argv[1:])

#!/usr/bin/python3
"""Drives kazoo, another ZooKeeper client, with lines of JSON.

Each line on stdin is {"do": NAME, ...arguments}; each gets one line on stdout: {"ok": RESULT} or
{"error": CLASS}. The only argument of the program is the connect string.
"""

import json
import logging
import sys
import threading

from kazoo.client import KazooClient
from kazoo.recipe.lock import Lock

PATIENCE = 60


def shown(data, stat):
    return {
        "data": data.hex(),
        "owner": stat.ephemeralOwner,
        "version": stat.version,
        "mzxid": stat.mzxid,
    }


class Session:
    def __init__(self, servers):
        self.client = KazooClient(hosts=servers, timeout=10)
        self.client.start(timeout=PATIENCE)
        self.lock = None

    def catch_up(self):
        """Waits for a transaction, because the leader answers `sync` before it has applied all commits."""
        transaction = self.client.transaction()
        transaction.check("/", -1)
        transaction.commit()

    def tree(self, path):
        """Reads every node below `path`. Sends the reads of one level at once."""
        self.catch_up()
        found, level = {}, [path]
        while level:
            reads = [
                (node, self.client.get_children_async(node), self.client.get_async(node))
                for node in level
            ]
            level = []
            for node, children, data in reads:
                try:
                    names, value = children.get(PATIENCE), data.get(PATIENCE)
                except Exception as error:  # It was deleted in the meantime.
                    if type(error).__name__ != "NoNodeError":
                        raise
                    continue
                if node != path:
                    found[node] = shown(*value)
                level += [f"{node}/{name}" for name in names]
        return found

    def get(self, path):
        self.catch_up()
        return self.look(path)

    def look(self, path):
        """Reads without catching up, so the result may be old."""
        return shown(*self.client.get(path))

    def set(self, path, data):
        self.client.set(path, bytes.fromhex(data))

    def stamp(self):
        return self.client.set("/", b"").mtime

    def create(self, path, text):
        return self.client.create(path, text.encode(), makepath=True)

    def delete(self, path):
        self.client.delete(path)

    def end(self, lock, record, data):
        """Ends an attempt in one transaction, like a gateway."""
        transaction = self.client.transaction()
        transaction.delete(lock, 0)
        transaction.set_data(record, bytes.fromhex(data))
        return [type(result).__name__ for result in transaction.commit()]

    def gone(self, path):
        """Waits until the node does not exist."""
        event = threading.Event()
        if self.client.exists(path, watch=lambda _: event.set()) and not event.wait(PATIENCE):
            raise TimeoutError

    def acquire(self, path, timeout=PATIENCE):
        """Takes the lock at `path`, like a service in another language."""
        self.lock = Lock(self.client, path, "kazoo", extra_lock_patterns=["-lock-"])
        return self.lock.acquire(timeout=timeout)

    def release(self):
        self.lock.release()


def main():
    logging.disable(logging.CRITICAL)
    session = Session(sys.argv[1])
    for line in sys.stdin:
        command = json.loads(line)
        try:
            answer = {"ok": getattr(session, command.pop("do"))(**command)}
        except Exception as error:
            answer = {"error": type(error).__name__}
        print(json.dumps(answer), flush=True)


main()

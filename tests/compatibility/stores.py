"""Saves what a gateway has stored, and puts it into a new store."""

import gzip
import json
import os
import uuid

from harness import ROOT, run, until
from kazoo.client import KazooClient


def pack(file, content):
    file.write_bytes(gzip.compress(content, mtime=0))


def unpack(file):
    return gzip.decompress(file.read_bytes())


class Embedded:
    def __init__(self, work):
        self.file = work / "ledger.redb"
        self.variables = {"LEDGER": str(self.file)}

    def create(self, binary):
        """Prepares an empty store for this binary."""

    def settle(self):
        """Waits until the responses are where they stay."""

    def save(self, folder):
        pack(folder / "ledger.redb.gz", self.file.read_bytes())

    def restore(self, folder):
        self.file.write_bytes(unpack(folder / "ledger.redb.gz"))


class ZooKeeper:
    def __init__(self, _work):
        server = os.environ["ONCEGATE_TEST_ZK"].split(",")[0]
        self.root = f"/compatibility-{uuid.uuid4().hex}"
        self.variables = {"ZOOKEEPER": server, "ROOT": self.root}
        self.client = KazooClient(server)
        self.client.start(timeout=60)

    def create(self, binary):
        pass

    def settle(self):
        pass

    def nodes(self, path=""):
        """All nodes that outlast a session, parents first."""
        data, stat = self.client.get(self.root + path)
        if not stat.ephemeralOwner:
            yield path, (data or b"").hex()
            for child in sorted(self.client.get_children(self.root + path)):
                yield from self.nodes(f"{path}/{child}")

    def save(self, folder):
        pack(folder / "nodes.json.gz", json.dumps(dict(self.nodes())).encode())

    def restore(self, folder):
        nodes = json.loads(unpack(folder / "nodes.json.gz"))
        created = [
            self.client.create_async(self.root + path, bytes.fromhex(data))
            for path, data in nodes.items()
        ]
        for node in created:
            node.get()


class RecordStore(ZooKeeper):
    def __init__(self, work):
        super().__init__(work)
        server = os.environ["ONCEGATE_TEST_PG"].split(",")[0]
        self.work = work
        self.database = f"test_{uuid.uuid4().hex}"
        self.url = f"postgres://postgres@{server}/{self.database}"
        self.variables |= {"POSTGRES": server, "DATABASE": self.database}
        run(ROOT / "tests/postgres.sh", "sql", "1", f"CREATE DATABASE {self.database}")

    def execute(self, script):
        file = self.work / "script.sql"
        file.write_bytes(script)
        run("psql", "-X", "-v", "ON_ERROR_STOP=1", "-f", file, self.url)

    def create(self, binary):
        self.execute(run(binary, "records", "schema").encode())

    def settle(self):
        def have_left():
            moved = json.loads(self.client.get(f"{self.root}/moved")[0])
            return moved["mark"] and not moved["waiting"]

        until("the move to PostgreSQL", have_left)

    def save(self, folder):
        super().save(folder)
        lines = run("pg_dump", self.url).splitlines(keepends=True)
        # Older versions of psql don't know these commands.
        kept = (n for n in lines if not n.startswith(("\\restrict", "\\unrestrict")))
        pack(folder / "database.sql.gz", "".join(kept).encode())

    def restore(self, folder):
        super().restore(folder)
        role = b"""DO $$ BEGIN CREATE ROLE oncegate LOGIN;
            EXCEPTION WHEN duplicate_object OR unique_violation THEN NULL; END $$;"""
        self.execute(role + unpack(folder / "database.sql.gz"))


def store_of(folder, work):
    """The first word of a recording's folder names its kind of store."""
    kinds = {"embedded": Embedded, "zookeeper": ZooKeeper, "postgres": RecordStore}
    return kinds[folder.name.split("-")[0]](work)

"""Tests which SQL counts as a write."""

import unittest

from oncegate_receipts._statements import Kind, classify

CASES = {
    Kind.READ: [
        "select count(*) from t where a = 'x; commit' -- delete",
        'SELECT "update", t.delete, CASE WHEN a THEN 1 END FROM t;',
        "(SELECT $1) UNION (SELECT $2)",
    ],
    Kind.LOCK: ["SELECT 1 FROM t FOR NO KEY UPDATE"],
    Kind.SAVEPOINT: ['ROLLBACK TO SAVEPOINT "a"', "rollback work to a"],
    Kind.WRITE: [
        "WITH a AS (DELETE FROM t RETURNING 1) SELECT * FROM a",
        "SELECT pay(1)",
        "SELECT 1; TRUNCATE t",
        "DO $$ BEGIN PERFORM 1; END $$",
        r"INSERT INTO t VALUES (E'\'; commit')",
    ],
    Kind.CONTROL: ["/* a */ commit", "SELECT 1; END", "ROLLBACK AND CHAIN"],
}


class Statements(unittest.TestCase):
    def test_only_keywords_outside_quotes_and_comments_count(self) -> None:
        for kind, statements in CASES.items():
            for statement in statements:
                self.assertEqual(classify(statement), kind, statement)

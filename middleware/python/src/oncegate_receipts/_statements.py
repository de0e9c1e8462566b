"""Classifies SQL by its text. This finds mistakes, but can't see what a function does."""

import enum
import re

QUOTED = re.compile(
    r"""--[^\n]*|/\*.*?\*/|\bE'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|%\(\w+\)s"""
    r"|(\$(?:[A-Z_]\w*)?\$).*?\1",
    re.DOTALL,
)
CONTROL = re.compile(
    r"\s*(BEGIN|START|COMMIT|END|ABORT|PREPARE\s+TRANSACTION|SET\s+TRANSACTION"
    r"|ROLLBACK(?!(\s+\w+)?\s+TO\b))\b"
)
SAVEPOINT = re.compile(r"\s*(SAVEPOINT|RELEASE|ROLLBACK)\b")
QUERY = re.compile(r"[\s(]*(SELECT|WITH|VALUES|TABLE|SHOW|SET|RESET|EXPLAIN|PRAGMA)\b")
LOCK = re.compile(r"\bFOR\s+(NO\s+)?(KEY\s+)?(UPDATE|SHARE)\b")
SESSION_LOCK = re.compile(r"\bPG_(TRY_)?ADVISORY_LOCK(_SHARED)?\b")
CHANGE = re.compile(r"(?<!\.)\b(INTO|UPDATE|DELETE)\b")
# `SELECT pay(1)` and `SELECT * FROM pay(1)` count as writes, unless the function is a common one.
CALL = re.compile(r"(?:^\s*SELECT|\bFROM)\s+([\w.]+)\(")
HARMLESS = re.compile(
    r"COUNT|SUM|MIN|MAX|AVG|EXISTS|DISTINCT|COALESCE|CAST|EXTRACT|ROUND|LOWER|UPPER|NOW|VERSION"
    r"|UNNEST|GENERATE_SERIES|SET_CONFIG|(ARRAY|CURRENT|DATE|JSONB?|STRING|TO)_\w+"
)


class Kind(enum.IntEnum):
    READ = 0
    LOCK = 1
    SAVEPOINT = 2
    WRITE = 3
    CONTROL = 4
    SESSION_LOCK = 5


def classify(sql: object) -> Kind:
    """Returns the highest kind among the statements in `sql`."""
    if not isinstance(sql, str):
        return Kind.WRITE
    bare = QUOTED.sub(lambda found: "_" if found[0][0] == '"' else " ", sql.upper())
    return max((kind_of(part) for part in bare.split(";") if part.strip()), default=Kind.READ)


def kind_of(statement: str) -> Kind:
    if SESSION_LOCK.search(statement):
        return Kind.SESSION_LOCK
    if CONTROL.match(statement):
        return Kind.CONTROL
    if SAVEPOINT.match(statement):
        return Kind.SAVEPOINT
    if not QUERY.match(statement):
        return Kind.WRITE
    rest, locks = LOCK.subn(" ", statement)
    if CHANGE.search(rest) or not all(map(HARMLESS.fullmatch, CALL.findall(rest))):
        return Kind.WRITE
    return Kind.LOCK if locks else Kind.READ

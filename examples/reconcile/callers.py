"""Decides from the reference `caller` which keys may belong to one caller, as the search does."""

import re
from collections import defaultdict
from typing import NamedTuple

# The first digits of a digest stand for the `key_secret` and the `scope` that have made it.
WITH_DIGEST = re.compile(r"(?:(.*) )?#([0-9a-f]{4})-([0-9a-f]{12})", re.DOTALL)


class Caller(NamedTuple):
    """Each part can be empty."""

    text: str
    maker: str
    digest: str

    def differs_from(self, other: "Caller") -> bool:
        if self.text and other.text and self.text != other.text:
            return True
        return self.maker == other.maker and self.digest != other.digest


def read_caller(name: str) -> Caller:
    found = WITH_DIGEST.fullmatch(name)
    return Caller(*found.groups("")) if found else Caller(name, "", "")


def possibly_equal(names: set[str]) -> set[frozenset[str]]:
    """Gives each caller its own name, and all that could be its own. An empty name is anybody's."""
    if len(names) == 1:
        return {frozenset(names)}
    # Two names of one form are two callers, so thousands of callers need no comparisons.
    forms: defaultdict[tuple[bool, str], dict[str, Caller]] = defaultdict(dict)
    for name in names:
        caller = read_caller(name)
        forms[bool(caller.text), caller.maker][name] = caller
    groups = set()
    for form, own in forms.items():
        others = [it for other, callers in forms.items() if other != form for it in callers.items()]
        for name, caller in own.items():
            if name:
                equal = (other for other, it in others if not caller.differs_from(it))
                groups.add(frozenset([name, *equal]))
    return groups

"""Defines the error that ends a run before it writes anything."""


class Refused(Exception):
    """The input allows no safe result. The text says why, and what to do."""


class TooFewControls(Refused):
    """Too few successful payments show that an export is read correctly."""

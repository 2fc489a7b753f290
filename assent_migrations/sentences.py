"""Reads the sentences that release 14 and earlier stored in place of a field. Their wording never changes."""

from __future__ import annotations

import re
from collections import Counter

__all__ = ["codes_in_stop", "kind_of_wait"]


def kind_of_wait(text: str) -> str:
    """Return the kind of a sentence of a verdict's `waits_for`, as far as anything depends on it."""
    if text.startswith("no quorum can sign without"):
        return "refused"
    return "delay" if text.startswith("the policy's delay ends at") else "unknown"


def codes_in_stop(detail: str) -> tuple[bool, Counter[str]]:
    """Return whether nodes refused a stopped attempt, and how many of them, or the coordinator, gave each code."""
    listed = (set(codes.split(", ")) for codes in re.findall(r"\(([^)]*)", detail))
    return detail.startswith("refused by "), Counter(code for codes in listed for code in codes)

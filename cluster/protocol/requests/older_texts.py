"""Reads the texts that release 14 and earlier stored or send in place of a field.

No other module decides by a sentence. The wording here is that of those releases, and never changes.
"""

from __future__ import annotations

import re
from collections import Counter

from cluster.protocol.requests.conditions import DELAY

__all__ = [
    "DISK_FULL",
    "FROZEN_BY_RULE",
    "LOST_RECORDS",
    "codes_in_stop",
    "kind_of_wait",
    "why_and_advice",
]

LOST_RECORDS = "this node may have lost records"
DISK_FULL = "its disk is nearly full"
"""How a channel member's trouble starts. Its report has no field for either, and release 14 would refuse one."""

FROZEN_BY_RULE = "a rule of the policy froze it"
"""The reason in the record of such a freeze, which never changes."""


def kind_of_wait(text: str) -> str:
    """Return the kind of a stored sentence of `waits_for`, as far as anything depends on it."""
    if text.startswith("no quorum can sign without"):
        return "refused"
    return DELAY if text.startswith("the policy's delay ends at") else "unknown"


def codes_in_stop(detail: str) -> tuple[bool, Counter[str]]:
    """Return whether nodes refused a stopped attempt, and how many of them, or the coordinator, gave each code."""
    listed = (set(codes.split(", ")) for codes in re.findall(r"\(([^)]*)", detail))
    return detail.startswith("refused by "), Counter(code for codes in listed for code in codes)


def why_and_advice(line: str, *, at_first: bool = False) -> tuple[str, str]:
    """Split a line about a channel into its reason and our advice, or "", at its last semicolon or `at_first`.

    Release 14 refuses a channel's status with further fields, so every host and member still sends this form.
    """
    why, _, do = line.partition("; ") if at_first else line.rpartition("; ")
    # What a peer has written is in quotes, and must never pass for our advice.
    is_ours = why and '"' not in do and why.count('"') % 2 == 0
    return (why, do) if is_ours else (line, "")

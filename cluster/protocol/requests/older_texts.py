"""Reads the texts that release 14 and earlier stored or send in place of a field.

No other module decides by a sentence. The wording here is that of those releases, and never changes.
"""

from __future__ import annotations

__all__ = [
    "DISK_FULL",
    "LOST_RECORDS",
    "why_and_advice",
]

LOST_RECORDS = "this node may have lost records"
DISK_FULL = "its disk is nearly full"
"""How a channel member's trouble starts. Its report has no field for either, and release 14 would refuse one."""


def why_and_advice(line: str, *, at_first: bool = False) -> tuple[str, str]:
    """Split a line about a channel into its reason and our advice, or "", at its last semicolon or `at_first`.

    Release 14 refuses a channel's status with further fields, so every host and member still sends this form.
    """
    why, _, do = line.partition("; ") if at_first else line.rpartition("; ")
    # What a peer has written is in quotes, and must never pass for our advice.
    is_ours = why and '"' not in do and why.count('"') % 2 == 0
    return (why, do) if is_ours else (line, "")

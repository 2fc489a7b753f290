"""Compares the program's current JSON output with output stored by an earlier release."""

from __future__ import annotations

import re

PASSING = {
    *("wait_ms", "more_in_ms", "all_in_ms", "announced_until_ms", "heard_s", "clock_off_ms"),
    *("age_ms", "until_ms"),
    *("records", "record_head"),
    *("lines", "missing", "provider_error"),
}
"""Fields that are expected to change: times, log heights, and sentences that mention the time left."""


def differences(stored: object, today: object, place: str = "it") -> list[str]:
    """List the stored values that are now missing or different. New fields are allowed."""
    if place.endswith(".reasons") and isinstance(stored, list) and isinstance(today, list):
        today = today[: len(stored)]  # why the earlier tiers did not match follows
    if place.endswith(".explanation") and stored == "" and re.search(" (must|asked to) approve", str(today)):
        return []  # a payment that waits now says for whom
    if place.endswith(".summary") and isinstance(today, str) and today != stored:
        today = re.sub(r" to \d+ payees?,(?= in a batch)", "", today)
        today = re.sub(r"(\w+) \(named “(.*)”\)", r"\2 (\1)", today)
    if re.search(r"coins\[\d+\]\.label$", place) and stored == "":
        return []  # change now shows its payment's note
    if isinstance(stored, str) and today != stored:
        stored = stored.replace(" assumed evil", " assumed malicious")  # sentences may change
        if isinstance(today, str):  # "must" is now kept for what every quorum needs
            today = re.sub(r" (is|are) asked to (\w+) \(.*? may sign instead\)", r" must \2", today)
    if isinstance(stored, dict) and isinstance(today, dict):
        kept = [name for name in stored if name not in PASSING]
        gone = [f"{place}.{name} is gone" for name in kept if name not in today]
        inner = [(stored[name], today[name], f"{place}.{name}") for name in kept if name in today]
    elif isinstance(stored, list) and isinstance(today, list) and len(stored) == len(today):
        gone = []
        inner = [(old, new, f"{place}[{i}]") for i, (old, new) in enumerate(zip(stored, today, strict=True))]
    else:
        return [] if stored == today else [f"{place} was {stored!r} and is {today!r}"]
    return gone + [found for one in inner for found in differences(*one)]

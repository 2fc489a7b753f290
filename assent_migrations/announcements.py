"""Reads announced.json, in which the wallet service of 0.15 kept what each `notify` entry had been told."""

from __future__ import annotations

from typing import Any

from msgspec import DecodeError, Struct, json

FILES = ("announced.json", "subscriptions.json")


class _Subscription(Struct):
    id: str
    destination: str


def by_destination(announced: bytes, subscriptions: bytes) -> dict[str, dict[str, Any]]:
    """Return the fields of each entry's progress by the hash of its destination, or none if a file is damaged."""
    try:
        stored = json.decode(announced, type=dict[str, dict[str, Any]])
        entries = json.decode(subscriptions, type=list[_Subscription])
    except (DecodeError, UnicodeDecodeError):
        return {}
    return {entry.destination: stored[entry.id] for entry in entries if entry.id in stored}

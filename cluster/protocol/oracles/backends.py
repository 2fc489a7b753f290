"""Finds oracles that one chain backend could deceive together."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable


def sharing_a_backend(oracles: Iterable[tuple[str, Collection[Hashable]]]) -> list[list[str]]:
    """Return the names for each backend that several oracles use, given each one's name and its backends' tags."""
    users: dict[Hashable, list[str]] = {}
    for name, tags in oracles:
        for tag in dict.fromkeys(tags):
            users.setdefault(tag, []).append(name)
    return [names for names in users.values() if len(names) > 1]

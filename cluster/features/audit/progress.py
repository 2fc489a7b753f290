"""Reports how far the long steps of an audit have come."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

Steps = Callable[[str, int, int], None]
"""Receives what is being checked, how many items are done, and how many there are."""

EVERY = 2_000
"""The number of items between two reports, so a short history has none."""


def unwatched(what: str, done: int, total: int) -> None:
    """Ignore progress."""


def paced[T](what: str, items: Sequence[T], steps: Steps) -> Iterator[T]:
    """Yield the items, and report after every `EVERY` of them."""
    for done, item in enumerate(items, 1):
        yield item
        if done % EVERY == 0:
            steps(what, done, len(items))

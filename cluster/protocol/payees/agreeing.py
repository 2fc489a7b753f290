"""Lets a device without a share say who is paid, from what two nodes have signed. One of them may be stolen."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence

from cluster.protocol.messages.payee_facts import OtherPayee, PayeeStatus, Recognition

__all__ = ["agreed_by_two"]

_NAMED = (PayeeStatus.OURS, PayeeStatus.REMOVED, PayeeStatus.LISTED)
_SOME_PAYEE = OtherPayee(PayeeStatus.UNCONFIRMED, b"", "")


def agreed_by_two(reports: Iterable[Sequence[Recognition]], count: int) -> list[Recognition]:
    """Return for each of `count` outputs what two of the nodes' reports say. A report may end early."""
    kept = list(reports)
    return [_agreed([report[row] for report in kept if row < len(report)]) for row in range(count)]


def _agreed(said: list[Recognition]) -> Recognition:
    """Two nodes must state a fact, and two must also state that a warning does not apply."""
    if len(said) < 2:
        return Recognition(PayeeStatus.UNCONFIRMED)
    times = sorted(node.times for node in said)[-2]
    resembles = _twice(node.resembles for node in said)
    unnamed = PayeeStatus.PAID if times else PayeeStatus.LOOK_ALIKE if resembles else PayeeStatus.NEW
    status = next((it for it in _NAMED if sum(node.status is it for node in said) >= 2), unnamed)
    usual = sum(node.times > 0 and not node.is_unusual for node in said)
    unusual = sum(node.is_unusual for node in said)
    is_unusual = times > 0 and (unusual >= 2 or usual < 2)
    namesake = _twice(node.namesake for node in said)
    is_name_free = sum(node.namesake is None for node in said) >= max(2, len(said) - 1)
    return Recognition(
        status,
        times,
        sorted(node.last_s for node in said)[-2] if times else 0,
        (status in _NAMED and _twice(node.name for node in said if node.status is status)) or "",
        is_unusual,
        (is_unusual and _twice(node.last_sats for node in said)) or 0,
        namesake or (None if is_name_free else _SOME_PAYEE),
        resembles if status is PayeeStatus.LOOK_ALIKE else None,
    )


def _twice[T: Hashable](values: Iterable[T | None]) -> T | None:
    """Return the most frequent value that is not empty, if it occurs at least twice."""
    return next((value for value, count in Counter(filter(None, values)).most_common(1) if count >= 2), None)

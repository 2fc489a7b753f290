"""Lets a device without a share say who is paid, from what two nodes have signed. One of them may be stolen.

With only one node online, no payee is therefore confirmed. The verdicts also tell a client or coordinator whether an
address that it names is listed or was paid.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence

from cluster.protocol.messages.spending.payee_facts import OtherPayee, PayeeStatus, Recognition

__all__ = ["agreed_by_two"]

_NAMED = (PayeeStatus.OURS, PayeeStatus.LISTED)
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
    status = _status(said, was_paid=times > 0)
    usual = sum(node.times > 0 and not node.is_unusual for node in said)
    is_unusual = _warns(node.is_unusual for node in said) or (times > 0 and usual < 2)
    has_namesake = _warns(node.namesake is not None for node in said)
    return Recognition(
        status,
        times,
        sorted(node.last_s for node in said)[-2] if times else 0,
        (status in _NAMED and _twice(node.name for node in said if node.status is status)) or "",
        is_unusual,
        (is_unusual and _twice(node.last_sats for node in said)) or 0,
        (_twice(node.namesake for node in said) or _SOME_PAYEE) if has_namesake else None,
        _twice(node.resembles for node in said) if status is PayeeStatus.LOOK_ALIKE else None,
    )


def _status(said: list[Recognition], *, was_paid: bool) -> PayeeStatus:
    if _warns(node.status is PayeeStatus.REMOVED for node in said):
        return PayeeStatus.REMOVED
    for status in _NAMED:
        if sum(node.status is status for node in said) >= 2:
            return status
    if was_paid:
        return PayeeStatus.PAID
    is_look_alike = _warns(node.status is PayeeStatus.LOOK_ALIKE for node in said)
    return PayeeStatus.LOOK_ALIKE if is_look_alike else PayeeStatus.NEW


def _warns(has_warning: Iterable[bool]) -> bool:
    """Return True if two nodes give a warning, or fewer than two do not."""
    counts = Counter(has_warning)
    return counts[True] >= 2 or counts[False] < 2


def _twice[T: Hashable](values: Iterable[T | None]) -> T | None:
    """Return the most frequent value that is not empty, if it occurs at least twice."""
    return next((value for value, count in Counter(filter(None, values)).most_common(1) if count >= 2), None)

"""The order in which members are asked to sign: the quickest first, and those that spoiled a signature last."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from lightning.group import Group

LAG_MS = 500
"""How far a signer may lag behind the quickest one, on top of the time that acknowledgements take."""

LAGGING_FOR_MS = 300_000
"""How long a member that lagged further goes behind the others."""


class SignerOrder:
    """It lasts for one run of the host. `round_trip_ms` is how long t members took to acknowledge the last entry."""

    def __init__(self, group: Group) -> None:
        self._t = group.t
        self._by_speed = list(range(group.n))
        self._blamed: list[int] = []
        self._lagging_until_ms: dict[int, int] = {}
        self.round_trip_ms = 0

    def note_acks(self, took_ms: Mapping[int, int]) -> None:
        """Take the time of each valid acknowledgement of an entry. The members without one go behind."""
        quickest = sorted(took_ms, key=took_ms.__getitem__)
        self._by_speed = quickest + [member for member in self._by_speed if member not in took_ms]
        if len(quickest) >= self._t:
            self.round_trip_ms = took_ms[quickest[self._t - 1]]

    def note_signers(self, took_ms: Mapping[int, int], now_ms: int) -> None:
        """Take the time of each signer's reply. One could acknowledge at once, and then delay every signature."""
        limit_ms = min(took_ms.values()) + self.round_trip_ms + LAG_MS
        for member, member_ms in took_ms.items():
            if member_ms > limit_ms:
                self._lagging_until_ms[member] = now_ms + LAGGING_FOR_MS

    def blame(self, members: Iterable[int]) -> None:
        """Put members last. However quick they are, only a member that is blamed later goes behind them."""
        culprits = set(members)
        self._blamed += sorted(culprits.difference(self._blamed))
        self._blamed.sort(key=culprits.__contains__)

    def ranked(self, now_ms: int) -> list[int]:
        """Return all members, the best signer first."""
        unblamed = [member for member in self._by_speed if member not in self._blamed]
        unblamed.sort(key=lambda member: now_ms < self._lagging_until_ms.get(member, 0))
        return unblamed + self._blamed

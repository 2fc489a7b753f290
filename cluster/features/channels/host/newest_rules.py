"""Moves a wallet's log to the newest rules, once t + f members have stated that they know them."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.next_entry import NextEntry
from lightning.group import Group
from lightning.log.certificates import check_verdict
from lightning.log.steps import KnownRules, Upgrade, Verdict
from lightning.log.validator import RULES
from lightning.values import Refusal


class Upgrader:
    """Puts the upgrade into an entry for which no other step waits. It lets a change of members go first."""

    def __init__(self, wallet: WalletParts, successor: Group | None) -> None:
        self._wallet, self._successor = wallet, successor
        wallet.upgrade_awaits = self.awaited
        self._fill_usual, wallet.log.fill = wallet.log.fill, self._fill

    def run(self) -> None:
        """Wake the log if the upgrade is due."""
        if self._is_due():
            self._wallet.log.wake()

    def awaited(self) -> tuple[str, ...]:
        """Return the names of the members for which the upgrade waits."""
        wallet = self._wallet
        if not wallet.log.leads or wallet.records.state.rules >= RULES:
            return ()
        stated = {verdict.member for verdict in self._verdicts()}
        if len(stated) >= wallet.group.t + wallet.group.f:
            return ()
        return tuple(wallet.members.name(i) for i in range(wallet.group.n) if i not in stated)

    def _is_due(self) -> bool:
        wallet = self._wallet
        if wallet.records.state.rules >= RULES or self._successor is not None:
            return False
        return wallet.log.leads and wallet.log.is_working and not self.awaited()

    def _fill(self, entry: NextEntry) -> None:
        if not entry.steps and self._is_due():
            entry.add(Upgrade(RULES, tuple(self._verdicts())))
        else:
            self._fill_usual(entry)

    def _verdicts(self) -> Iterator[Verdict]:
        for member, report in self._wallet.members.reports().items():
            verdict = report.knows_rules
            if verdict is not None and verdict.member == member and _is_valid(self._wallet.group, verdict):
                yield verdict


@lru_cache(maxsize=64)
def _is_valid(group: Group, verdict: Verdict) -> bool:
    try:
        check_verdict(group, KnownRules(RULES), verdict)
    except Refusal:
        return False
    return True

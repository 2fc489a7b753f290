"""Moves a wallet's log to the newest rules, once every machine that reads the log is known to follow them.

An older member, client or coordinator cannot verify a state under those rules, so each of them holds the upgrade back.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.next_entry import NextEntry
from cluster.features.channels.protocol.requests import MAX_AWAITED
from cluster.protocol.messages.tails import TAIL_REVISION
from lightning.group import Group
from lightning.log.certificates import check_verdict
from lightning.log.steps import KnownRules, Upgrade, Verdict
from lightning.log.validator import RULES
from lightning.values import Refusal, Value


class _Greeted(Value, frozen=True):
    revision: int


class Upgrader:
    """Puts the upgrade into an entry for which no other step waits. It lets a change of members go first."""

    def __init__(self, wallet: WalletParts, successor: Group | None) -> None:
        self._wallet, self._successor = wallet, successor
        self._greeted = wallet.shelves.add("greeted", _Greeted)
        """The clients that are new enough. Those that are seldom used may never all greet one run of the host."""
        wallet.upgrade_awaits = self.awaited
        self._fill_usual, wallet.log.fill = wallet.log.fill, self._fill

    def run(self) -> None:
        """Wake the log if the upgrade is due."""
        if self._is_due():
            self._wallet.log.wake()
        elif self._wallet.records.state.rules < RULES and self._wallet.log.leads and not self._is_unused:
            for key in (each.identity for each in self._wallet.context.roster.clients):
                if self._stored_revision(key) < TAIL_REVISION <= self._revision(key):
                    self._greeted.put(_Greeted(TAIL_REVISION), key, is_open=True)

    def awaited(self) -> tuple[str, ...]:
        """Return the names of the machines for which the upgrade waits, or after it, of the older members."""
        wallet = self._wallet
        if not wallet.log.leads:
            return ()
        if wallet.records.state.rules >= RULES:
            return older_members(wallet, self._successor or wallet.group)
        stated = {verdict.member for verdict in self._verdicts()}
        members = (wallet.members.name(i) for i in range(wallet.group.n) if i not in stated)
        return (*members, *self._coordinators(), *self._clients())[:MAX_AWAITED]

    def _is_due(self) -> bool:
        wallet = self._wallet
        if wallet.records.state.rules >= RULES or self._successor is not None:
            return False
        return wallet.log.is_working and not self.awaited()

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

    @property
    def _is_unused(self) -> bool:
        """True before the first channel. Then a machine that has not been heard has nothing to lose."""
        return not self._wallet.records.state.used_ids

    def _coordinators(self) -> Iterator[str]:
        context, f = self._wallet.context, self._wallet.group.f
        heard = [dict(report.coordinators) for report in self._wallet.members.reports().values()]
        for other in (each for each in context.roster.coordinators if each.identity != context.identity):
            said = [each[other.identity] for each in heard if other.identity in each]
            if sum(said) <= f and not (self._is_unused and all(said)):
                yield other.name

    def _stored_revision(self, client: bytes) -> int:
        return self._greeted.open.get(client, _Greeted(0)).revision

    def _revision(self, client: bytes) -> int:
        return self._wallet.context.versions.revision(client) or self._stored_revision(client)

    def _clients(self) -> Iterator[str]:
        context = self._wallet.context
        revisions = {each.name: self._revision(each.identity) for each in context.roster.clients}
        may_skip_silent = self._is_unused and any(revisions.values())
        for name, revision in revisions.items():
            if revision < TAIL_REVISION and (revision or not may_skip_silent):
                yield name


def older_members(wallet: WalletParts, group: Group) -> tuple[str, ...]:
    """Return the names of a group's members that have greeted as a release which cannot follow the log."""
    context = wallet.context
    keys = group.members if wallet.records.coming_rules >= RULES else ()
    return tuple(
        context.roster.name_of(key) for key in keys if 0 < context.versions.revision(key) < TAIL_REVISION
    )


@lru_cache(maxsize=64)
def _is_valid(group: Group, verdict: Verdict) -> bool:
    try:
        check_verdict(group, KnownRules(RULES), verdict)
    except Refusal:
        return False
    return True

"""Keeps the peers' aliases at the members. A peer names its alias only once, so a new host cannot ask it."""

from __future__ import annotations

from collections import Counter
from functools import partial

from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.protocol.members.hosts import Aliases, KeepAliases

LOOK_EVERY_MS = 1_000
RETRY_MS, REPEAT_MS = 10_000, 600_000
"""How often a member is asked that lacks an alias, and any other, which may have been restored or replaced."""


class AliasKeeper:
    """Shows the members the aliases that the host has, and takes a missing one that more than f of them have."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet = wallet
        self._kept: dict[int, dict[bytes, bytes]] = {}
        self._asked_ms: dict[int, int] = {}
        self._look_at_ms = 0
        self.worker = Worker(self._choose)

    def _choose(self) -> Action | None:
        wallet, now_ms = self._wallet, self._wallet.context.now_ms
        if not wallet.log.leads or now_ms < self._look_at_ms:
            return None
        self._look_at_ms = now_ms + LOOK_EVERY_MS
        channels = [hosted for hosted in wallet.channels.values() if hosted.logged is not None]
        known = {hosted.id: hosted.note.alias for hosted in channels if hosted.note.alias}
        if not known and not any(map(_has_missed_ready, channels)):
            return None
        due = [member for member in wallet.members.reports() if self._is_due(member, known)]
        return partial(self._exchange, due, known) if due else None

    def _is_due(self, member: int, known: dict[bytes, bytes]) -> bool:
        context = self._wallet.context
        has_all = member in self._kept and known.keys() <= self._kept[member].keys()
        pause_ms = REPEAT_MS if has_all else RETRY_MS
        return member not in self._asked_ms or context.now_ms - self._asked_ms[member] >= pause_ms

    def _exchange(self, members: list[int], known: dict[bytes, bytes]) -> Job[None]:
        self._asked_ms |= dict.fromkeys(members, self._wallet.context.now_ms)
        yield from self._wallet.rounds.ask(
            KeepAliases(tuple(known.items())),
            Aliases,
            need=len(members),
            members=members,
            is_valid=self._take,
        )

    def _take(self, member: int, reply: Aliases) -> bool:
        self._kept[member] = dict(reply.aliases)
        counts = Counter(pair for kept in self._kept.values() for pair in kept.items())
        for (channel_id, alias), count in counts.items():
            hosted = self._wallet.channels.get(channel_id)
            if count > self._wallet.group.f and hosted is not None and not hosted.note.alias:
                hosted.amend(alias=alias)
        return True


def _has_missed_ready(hosted: Hosted) -> bool:
    """Return True if the channel is in use, and another host or lost records had the peer's `channel_ready`."""
    channel = hosted.channel
    is_used = any(each.number for each in channel.ours) or any(each.number for each in channel.theirs)
    return is_used and hosted.note.second_point is None

"""Keeps the last figures of closed channels, so that a client which was off can still complete its accounts."""

from __future__ import annotations

from collections.abc import Container

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.protocol.accounts import Settlement, held_msat
from cluster.features.channels.protocol.requests import MAX_SHOWN
from lightning.log.state import Channel, Stage, State
from lightning.log.steps import CertifiedEntry, FactKind, Seen


class Settlements:
    """One `Settlement` for each closed channel that has paid out an HTLC on chain, or has left the log."""

    def __init__(self, wallet: WalletParts) -> None:
        self._records, self._shelf = wallet.records, wallet.shelves.add("settlements", Settlement)

    def shown(self) -> tuple[Settlement, ...]:
        """Return those of the channels that a status lists."""
        return tuple(filter(None, map(self._shelf.open.get, self._records.notes)))[-MAX_SHOWN:]

    def follow(self, before: State, proof: CertifiedEntry | None, missed: Container[bytes]) -> None:
        """Store what the entry after `before` has decided. Without the entry, nothing is known."""
        steps = () if proof is None else proof.entry.steps
        seen = dict.fromkeys(step.fact.channel for step in steps if isinstance(step, Seen))
        for channel in filter(None, map(before.channel, seen)):
            # One entry can close a channel and end its HTLCs.
            stage = (self._records.state.channel(channel.id) or channel).stage
            if proof is not None and stage is Stage.CLOSED and channel.ours:
                self._follow(before, channel, proof, missed)

    def _follow(
        self, before: State, channel: Channel, proof: CertifiedEntry, missed: Container[bytes]
    ) -> None:
        facts = (step.fact for step in proof.entry.steps if isinstance(step, Seen))
        ends = {fact.htlc: fact.kind for fact in facts if fact.channel == channel.id}
        has_left = self._records.state.channel(channel.id) is None
        # The log counts an HTLC as sent if it is still open when its channel leaves.
        unstated = FactKind.HTLC_CLAIMED if has_left else None
        parts = (
            part
            for held in before.payments + before.forwards
            for part in held.parts
            if part.channel == channel.id
        )
        claimed_msat = sum(
            part.msat for part in parts if ends.get(part.id, unstated) is FactKind.HTLC_CLAIMED
        )
        if claimed_msat or has_left:
            if (earlier := self._shelf.open.get(channel.id)) is not None:
                claimed_msat += earlier.claimed_msat
            sums = channel.proposal.push_msat, held_msat(before, channel, missed), claimed_msat
            self._shelf.put(Settlement(channel.id, *sums), channel.id, is_open=True)

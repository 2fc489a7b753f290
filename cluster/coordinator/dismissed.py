"""Gives a removed client or viewer the links that prove its removal, so that it stops handing out addresses."""

from __future__ import annotations

from cluster.protocol.machine.pacing import rate_limits
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.exchange import Item, Offer, catalogue, lacking
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Member
from cluster.protocol.messages.changes.members import Held, Members
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind

_ANSWERS_AT_ONCE = 32
_ANSWER_EVERY_MS = 10_000
"""Beyond a burst, a removed device gets one answer in this time, since a thief may have its key for ever."""


class Dismissed:
    """Answers the devices that the roster has removed. They learn nothing about any later change."""

    def __init__(self, roster_store: RosterStore) -> None:
        self._roster_store = roster_store
        self._answers = rate_limits(_ANSWERS_AT_ONCE, _ANSWER_EVERY_MS)
        roster = roster_store.roster
        in_use = {entry.transport for entry in roster.reachable}
        epochs = roster_store.history.epochs.values()
        ever = {key: member for epoch in epochs for key, member in epoch.members.items()}
        self.members: dict[bytes, Member] = {
            key: member
            for key, member in ever.items()
            if key in roster_store.history.removed
            and member.kind in {"client", "viewer"}
            and member.transport not in in_use
            and not roster.standing(key).may_connect
        }
        """The removed clients, viewers and receivers that no wallet keeps, by identity key."""

    def answer(self, message: Message, turn: Turn) -> None:
        """Answer a greeting with the list of links, and the device's own list with those that it lacks."""
        sender, body = message.header.sender, message.body
        is_asking = message.header.kind in {Kind.HELLO, Kind.MEMBERS}
        if not is_asking or not self._answers[sender].take(turn.now.monotonic_ms):
            return
        links = self._links(sender)
        offer = lacking(links, body.inventory) if isinstance(body, Members) else Offer()
        if offer.links or not isinstance(body, Members):
            turn.send(Kind.MEMBERS, sender, Members(tuple(links), offer.links, (), True, (), ()))

    def _links(self, key: bytes) -> dict[Held, Item]:
        """Return the links up to the one that removed a key, with those of the shares that they dealt."""
        history = self._roster_store.history
        removals = (epoch for epoch in history.epochs.values() if key in epoch.edits.removed)
        epochs = {epoch.id: epoch for removal in removals for epoch in removal.line()}
        targets = [target for epoch in epochs.values() for target in epoch.targets.values()]
        wanted = [history.links[epoch_id] for epoch_id in epochs if epoch_id in history.links]
        for chain in history.shares.values():
            wanted += (
                link for link_id, link in chain.links.items() if chain.epochs[link_id].target in targets
            )
        everything = catalogue(self._roster_store, with_statements=False)
        return {held: link for held, link in everything.items() if link in wanted}

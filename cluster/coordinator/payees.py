"""Keeps proposals to all nodes with their replies and reports, and passes them to every machine that reads them.

A coordinator decides nothing about them. It stores them, so that a node or client that was off gets them later.
"""

from __future__ import annotations

from cluster.coordinator.presence import Presence
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.payee_sync import Link, PayeeSync
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.payees import PayeeState
from cluster.protocol.records.log import Body
from cluster.protocol.requests.payee_book import Dossier
from cluster.protocol.requests.payee_proposals import Action
from cluster.protocol.requests.payee_words import ASKS_NOW
from cluster.protocol.roster.roster import Roster


class PayeeForwarder(Part):
    """Exchanges dossiers with the nodes, and answers the devices that ask for them."""

    kinds = frozenset({Kind.PAYEES})

    def __init__(self, roster: Roster, me: bytes, presence: Presence) -> None:
        self._roster, self._presence = roster, presence
        self.sync = PayeeSync(me)
        self._dossiers = self.sync.book.dossiers

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        self.sync.book.apply(entry)

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a record of a proposal that expired long ago without adding or removing a payee."""
        return self.sync.book.needs(entry)

    def receive(self, message: Message, turn: Turn) -> None:
        """Store what is new and valid. A device gets its answer at once, and is sent nothing unasked."""
        sender = message.header.sender
        self.sync.receive(message, self._roster, turn, lambda news: self.sync.keep(news, turn))
        if self._roster.node(sender) is None:
            link = self.sync.links[sender]
            if link.wants_reply:
                link.sent = None
                link.send(sender, list(self._dossiers.values()), turn)

    def tick(self, turn: Turn) -> int | None:
        """Send each online node what it lacks. Return the next deadline."""
        self.sync.book.forget(turn.now.wall_ms, lambda dossier: dossier.is_lasting(self._roster))
        offered, dues = list(self._dossiers.values()), []
        for node in (entry.identity for entry in self._roster.nodes):
            is_wanted = (offered or node in self.sync.links) and self._presence.is_connected(node)
            if is_wanted and self._presence.online(node, turn.now.monotonic_ms):
                dues.append(self.sync.link(node, self._presence.boot_id(node)).send(node, offered, turn))
        return min((due for due in dues if due is not None), default=None)

    def has_backlog(self, node: bytes) -> bool:
        """Return True if the present run of a node has yet to read a dossier."""
        if not self._dossiers:
            return False
        self.sync.link(node, self._presence.boot_id(node))
        return not self.sync.is_level(node)

    def brief(self, node: bytes, turn: Turn) -> None:
        """Send an air-gapped signer the proposals that concern it."""
        wall_ms = turn.now.wall_ms
        offered = [
            dossier
            for dossier in self._dossiers.values()
            if (dossier.proposal.expires_at_ms > wall_ms or self._still_removes(dossier))
            and (dossier.is_open_at(node) or dossier.awaits(node, self._roster, wall_ms))
        ]
        if offered:
            turn.send(Kind.PAYEES, node, Link(b"", holds=frozenset()).message(offered))

    def _still_removes(self, dossier: Dossier) -> bool:
        return dossier.kind is Action.REMOVE and dossier.is_lasting(self._roster)

    def awaited(self, wall_ms: int) -> dict[bytes, frozenset[bytes]]:
        """Map each pending proposal to the nodes and approvers whose reply it needs."""
        parties = [entry.identity for entry in (*self._roster.nodes, *self._roster.people)]
        awaited = {}
        for dossier in (it for it in self._dossiers.values() if it.proposal.expires_at_ms > wall_ms):
            unheard = (node.identity for node in self._roster.nodes if node.identity not in dossier.reports)
            lacking = (who for who in parties if dossier.awaits(who, self._roster, wall_ms))
            is_over = dossier.state(wall_ms) == PayeeState.CANCELLED
            awaited[dossier.id] = frozenset(() if is_over else (*unheard, *lacking))
            # A phone learns that its cooldown is over only while it runs, so the other nodes' ends must wake it.
            is_due = bool(dossier.nodes_in(PayeeState.IN_FORCE))
            asked = (
                it
                for it, report in dossier.reports.items()
                if report.needs_owner and (is_due or report.why in ASKS_NOW)
            )
            awaited[dossier.id + b"again"] = frozenset(asked)
        return awaited

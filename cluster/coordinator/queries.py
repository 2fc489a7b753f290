"""Answers status queries, each according to what the role of its sender may see."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.coordinator.presence import Presence
from cluster.coordinator.rebuilding import RebuildingHandler
from cluster.coordinator.relays import HeadForwarder
from cluster.coordinator.running_freezes import FreezeKeeper
from cluster.coordinator.signing.people import PeopleHandler
from cluster.coordinator.signing.signing import SigningHandler
from cluster.coordinator.wallets.keygen import KeygenHandler
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.freezes import RunningFreezes
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import NO_ID, Kind, NodeStatus, OpenList, Status, StatusQuery
from cluster.protocol.messages.states import StatusState
from cluster.protocol.roster.roster import Roster


@dataclass(frozen=True, slots=True)
class QueryHandler:
    """Answers approvers, viewers and clients from the state of the other handlers."""

    _roster: Roster
    _presence: Presence
    _keygen: KeygenHandler
    _signing: SigningHandler
    _people: PeopleHandler
    _heads: HeadForwarder
    _rebuilding: RebuildingHandler
    _freezes: FreezeKeeper

    def answer(self, message: Message, role: str, turn: Turn) -> None:
        """Answer a query from a party with the role `person`, `client`, `viewer` or `receiver`."""
        by_role = {"person": self._approver_query, "client": self._client_query}
        by_role.get(role, self._viewer_query)(message, turn)

    def _approver_query(self, message: Message, turn: Turn) -> None:
        """Answer an approver's query about requests, wallets or how the nodes are and who has frozen them."""
        assert isinstance(message.body, StatusQuery)
        if message.body.want == "nodes" and message.header.request_id == NO_ID:
            turn.reply(message, Kind.RUNNING_FREEZES, RunningFreezes(self._freezes.running(turn.now.wall_ms)))
            self._client_query(message, turn)
        else:
            self._people.query(message, turn)

    def _viewer_query(self, message: Message, turn: Turn) -> None:
        """Show a viewer the finished wallets in which it counts, and which nodes are online, but no request."""
        assert isinstance(message.body, StatusQuery)
        header, wallets = message.header, self._keygen.kept
        listed = wallets.listed(whole=True)
        visible = tuple(w for w in listed if self._roster.standing(header.sender, w).may_act)
        if message.body.want == "wallets":
            turn.reply(message, Kind.OPEN_LIST, OpenList(visible, ()))
        elif message.body.want == "wallet":
            if header.wallet_id in visible:
                turn.reply(message, Kind.WALLET_SHOWN, wallets.shown(header.wallet_id))
        elif header.request_id == NO_ID:
            self._client_query(message, turn)
        else:
            raise BadMessage("letter-role", "a viewer may not ask about a request")

    def _client_query(self, message: Message, turn: Turn) -> None:
        """Answer a client's query about the wallets, a request, a key generation or the cluster's status."""
        assert isinstance(message.body, StatusQuery)
        wallets = self._keygen.kept
        if message.body.want == "wallets":
            turn.reply(message, Kind.OPEN_LIST, OpenList(wallets.listed(whole=False), ()))
            self._rebuilding.vouch(message, turn)
            return
        if message.body.want == "wallet":
            if message.header.wallet_id in wallets.listed(whole=False):
                turn.reply(message, Kind.WALLET_SHOWN, wallets.shown(message.header.wallet_id))
            return
        if message.header.request_id != NO_ID:
            if not self._keygen.query(message, turn):
                self._people.send_replies(message.header.request_id, message.header.sender, turn)
                self._signing.query(message, turn)
            return
        # A heartbeat lists all wallets of its node.
        sees_beats = self._roster.receiver(message.header.sender) is None
        nodes = tuple(
            NodeStatus(
                entry.identity,
                self._presence.reach(entry.identity, turn.now.monotonic_ms),
                None,
                beat=self._heads.newest(entry.identity) if sees_beats else None,
            )
            for entry in self._roster.nodes
        )
        turn.send(Kind.STATUS, message.header.sender, Status(StatusState.RUNNING, (), nodes))

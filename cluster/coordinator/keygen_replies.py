"""What the coordinator says of a keygen: to its client how it stands, to members again what they have not answered."""

from __future__ import annotations

from cluster.coordinator.plans import Keygen, Stage
from cluster.coordinator.presence import Presence
from cluster.machine.turn import Turn
from cluster.messages.codec import Message
from cluster.messages.kinds import (
    KeygenCertificate,
    KeygenFault,
    KeygenFinal,
    KeygenMessage,
    KeygenPropose,
    KeygenStart,
    Kind,
    NodeStatus,
    Status,
)
from cluster.messages.states import Told
from cluster.roster.roster import Roster

REPEAT_MS = 2_000
"""How long to wait before saying a thing again to a party that has not answered."""


class KeygenReplies:
    """The coordinator's voice in keygen."""

    def __init__(self, roster: Roster, presence: Presence) -> None:
        self._roster = roster
        self._presence = presence

    def send_to_client(self, making: Keygen, client: bytes, turn: Turn) -> None:
        """Say to the client how its keygen stands; of a wallet that nodes gave back it may be nobody."""
        if self._roster.client(client) is None:
            return
        if making.stage == Stage.COMPLETE:
            self.send(Kind.KEYGEN_FINAL, client, final_of(making), making, turn)
            return
        nodes = tuple(
            NodeStatus(member.identity, self._progress(making, index, member.identity, turn), None)
            for index, member in enumerate(making.charter.members)
        )
        codes = (making.code,) if making.code else tuple(sorted(set(making.unfinished.values())))
        self.send(Kind.STATUS, client, Status(making.stage, codes, nodes), making, turn)

    def _progress(self, making: Keygen, index: int, node: bytes, turn: Turn) -> str:
        if node in making.declined:
            return "declined"
        if index in making.culprits:
            return "misbehaved"
        if self._presence.mismatched(node):
            return "version-mismatch"
        if index in making.acks:
            return "acknowledged"
        if index in making.unfinished:
            return "unfinished"
        if making.stage == Stage.MADE:
            return "copy-awaited"
        if index in making.seconds:
            return "second-message"
        if index in making.firsts:
            return "first-message"
        if node in making.consents:
            return "agreed"
        return "asked" if self._presence.online(node, turn.now.monotonic_ms) else "unreachable"

    @staticmethod
    def reject(message: Message, turn: Turn) -> None:
        """Say to a client that its proposal is none; otherwise it would wait for owners who are never asked."""
        header = message.header
        turn.send_about(header, Kind.STATUS, header.sender, Status(Told.REJECTED, ("keygen-rejected",), ()))

    def repeat(self, making: Keygen, turn: Turn, only: bytes | None = None) -> None:
        """Say to each member whatever this stage still needs from it."""
        for index, member in enumerate(making.charter.members):
            if only is None or only == member.identity:
                self._repeat_to(making, index, member.identity, turn)

    def brief(self, making: Keygen, index: int, node: bytes, turn: Turn) -> None:
        """As `repeat`, to a member that is switched off between the steps: its session begins anew each time."""
        making.said_at_ms = {key: at_ms for key, at_ms in making.said_at_ms.items() if key[1] != node}
        gathering = making.gathering if making.stage == Stage.SECOND and index not in making.seconds else None
        if gathering is not None:
            self.send(Kind.KEYGEN_START, node, KeygenStart(making.started), making, turn)
        self._repeat_to(making, index, node, turn)
        if gathering is not None and index in making.investigating:
            self.send(
                Kind.KEYGEN_INVESTIGATION, node, KeygenMessage(gathering.investigation(index)), making, turn
            )

    def _repeat_to(self, making: Keygen, index: int, node: bytes, turn: Turn) -> None:
        if making.stage == Stage.PROPOSED and node not in making.consents:
            self._resend(Kind.KEYGEN_PROPOSE, node, KeygenPropose(making.request), making, turn)
        elif making.stage == Stage.RUNNING and index not in making.firsts:
            self._resend(Kind.KEYGEN_START, node, KeygenStart(making.started), making, turn)
        elif making.stage == Stage.SECOND and index not in making.seconds and making.gathering is not None:
            message = KeygenMessage(making.gathering.message(index))
            self._resend(Kind.KEYGEN_COORDINATOR1, node, message, making, turn)
        elif making.stage == Stage.MADE and index not in making.acks:
            certificate = KeygenCertificate(making.certificate, making.recovery_data)
            self._resend(Kind.KEYGEN_CERTIFICATE, node, certificate, making, turn)
        elif making.stage == Stage.COMPLETE:
            self._resend(Kind.KEYGEN_FINAL, node, final_of(making), making, turn)

    def _resend(
        self,
        kind: Kind,
        node: bytes,
        body: KeygenPropose | KeygenStart | KeygenMessage | KeygenCertificate | KeygenFinal,
        making: Keygen,
        turn: Turn,
    ) -> None:
        last = making.said_at_ms.get((kind, node))
        if last is not None and turn.now.monotonic_ms - last < REPEAT_MS:
            return
        making.said_at_ms[(kind, node)] = turn.now.monotonic_ms
        self.send(kind, node, body, making, turn)

    def send(
        self,
        kind: Kind,
        addressee: bytes,
        body: KeygenPropose
        | KeygenStart
        | KeygenMessage
        | KeygenCertificate
        | KeygenFinal
        | KeygenFault
        | Status,
        making: Keygen,
        turn: Turn,
    ) -> None:
        """Say this, now."""
        turn.send(
            kind,
            addressee,
            body,
            wallet_id=making.charter.wallet_id,
            request_id=making.digest,
            session_id=making.session_id,
        )


def final_of(making: Keygen) -> KeygenFinal:
    """What tells that a wallet is complete: its recovery data, and every member's acknowledgement."""
    return KeygenFinal(making.recovery_data, tuple(making.acks[i] for i in range(making.charter.n)))

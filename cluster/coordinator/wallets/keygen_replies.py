"""The coordinator's outgoing key generation messages: status for the client, and each stage's message for members."""

from __future__ import annotations

from cluster.coordinator.presence import Presence
from cluster.coordinator.wallets.keygens import Keygen, Stage
from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import (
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
from cluster.protocol.messages.states import StatusState
from cluster.protocol.roster.roster import Roster

REPEAT_MS = 2_000
"""How long to wait for a reply before resending a message for the first time."""

LONGEST_REPEAT_MS = 16_000
"""The pause doubles up to this, which leaves a session several tries."""


class KeygenReplies:
    """Builds and sends the coordinator's key generation messages."""

    def __init__(self, roster: Roster, presence: Presence) -> None:
        self._roster = roster
        self._presence = presence

    def send_to_client(self, keygen: Keygen, client: bytes, turn: Turn) -> None:
        """Send the client the status of its key generation. A wallet restored from the nodes may have no client."""
        if self._roster.client(client) is None:
            return
        if keygen.stage == Stage.COMPLETE:
            self.send(Kind.KEYGEN_FINAL, client, final_of(keygen), keygen, turn)
            return
        nodes = tuple(
            NodeStatus(member.identity, self._progress(keygen, index, member.identity, turn), None)
            for index, member in enumerate(keygen.charter.members)
        )
        codes = (keygen.code,) if keygen.code else tuple(sorted(set(keygen.unfinished.values())))
        self.send(Kind.STATUS, client, Status(keygen.stage, codes, nodes), keygen, turn)

    def _progress(self, keygen: Keygen, index: int, node: bytes, turn: Turn) -> str:
        if node in keygen.declined:
            return "declined"
        if index in keygen.culprits:
            return "misbehaved"
        if self._presence.mismatched(node):
            return "version-mismatch"
        if index in keygen.acks:
            return "acknowledged"
        if index in keygen.unfinished:
            return "unfinished"
        if keygen.stage == Stage.MADE:
            return "copy-awaited"
        if index in keygen.seconds:
            return "second-message"
        if index in keygen.firsts:
            return "first-message"
        if node in keygen.consents:
            return "agreed"
        return "asked" if self._presence.online(node, turn.now.monotonic_ms) else "unreachable"

    @staticmethod
    def reject(message: Message, turn: Turn) -> None:
        """Tell a client that its wallet proposal was rejected, so that it stops waiting for the owners' approvals."""
        header = message.header
        turn.send_about(
            header, Kind.STATUS, header.sender, Status(StatusState.REJECTED, ("keygen-rejected",), ())
        )

    def repeat(self, keygen: Keygen, turn: Turn, only: bytes | None = None) -> None:
        """Resend the current stage's message to each member that has not replied. `only` limits this to one member."""
        for index, member in enumerate(keygen.charter.members):
            if only is None or only == member.identity:
                self._repeat_to(keygen, index, member.identity, turn)

    def brief(self, keygen: Keygen, index: int, node: bytes, turn: Turn) -> None:
        """Send an air-gapped signer everything for this key generation stage, as it forgets sessions between runs."""
        keygen.repeats = {key: pause for key, pause in keygen.repeats.items() if key[1] != node}
        gathering = keygen.gathering if keygen.stage == Stage.SECOND and index not in keygen.seconds else None
        if gathering is not None:
            self.send(Kind.KEYGEN_START, node, KeygenStart(keygen.started), keygen, turn)
        self._repeat_to(keygen, index, node, turn)
        if gathering is not None and index in keygen.investigating:
            self.send(
                Kind.KEYGEN_INVESTIGATION, node, KeygenMessage(gathering.investigation(index)), keygen, turn
            )

    def _repeat_to(self, keygen: Keygen, index: int, node: bytes, turn: Turn) -> None:
        if keygen.stage == Stage.PROPOSED and node not in keygen.consents:
            self._resend(Kind.KEYGEN_PROPOSE, node, KeygenPropose(keygen.request), keygen, turn)
        elif keygen.stage == Stage.RUNNING and index not in keygen.firsts:
            self._resend(Kind.KEYGEN_START, node, KeygenStart(keygen.started), keygen, turn)
        elif keygen.stage == Stage.SECOND and index not in keygen.seconds and keygen.gathering is not None:
            message = KeygenMessage(keygen.gathering.message(index))
            self._resend(Kind.KEYGEN_COORDINATOR1, node, message, keygen, turn)
        elif keygen.stage == Stage.MADE and index not in keygen.acks:
            certificate = KeygenCertificate(keygen.certificate, keygen.recovery_data)
            self._resend(Kind.KEYGEN_CERTIFICATE, node, certificate, keygen, turn)
        elif keygen.stage == Stage.COMPLETE:
            self.repeat_final(keygen, node, turn)

    def repeat_final(self, keygen: Keygen, node: bytes, turn: Turn) -> None:
        """Resend a complete wallet's acknowledgements to one node."""
        self._resend(Kind.KEYGEN_FINAL, node, final_of(keygen), keygen, turn)

    def _resend(
        self,
        kind: Kind,
        node: bytes,
        body: KeygenPropose | KeygenStart | KeygenMessage | KeygenCertificate | KeygenFinal,
        keygen: Keygen,
        turn: Turn,
    ) -> None:
        pause = keygen.repeats.setdefault((kind, node), Backoff(REPEAT_MS, LONGEST_REPEAT_MS))
        if pause.is_due(turn.now.monotonic_ms):
            pause.sent(turn.now.monotonic_ms)
            self.send(kind, node, body, keygen, turn)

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
        keygen: Keygen,
        turn: Turn,
    ) -> None:
        """Send a message now, with this key generation's wallet id, charter digest and session id in its header."""
        turn.send(
            kind,
            addressee,
            body,
            wallet_id=keygen.charter.wallet_id,
            request_id=keygen.digest,
            session_id=keygen.session_id,
        )


def final_of(keygen: Keygen) -> KeygenFinal:
    """Build the last key generation message: the wallet's recovery data and each member's signed backup receipt."""
    return KeygenFinal(keygen.recovery_data, tuple(keygen.acks[i] for i in range(keygen.charter.n)))

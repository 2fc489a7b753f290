"""Runs the coordinator's side of ChillDKG key generation, from the owners' consent to their confirmed backups."""

from __future__ import annotations

from cluster.coordinator.presence import Presence
from cluster.coordinator.wallets.keygen_replies import REPEAT_MS, KeygenReplies, final_of
from cluster.coordinator.wallets.keygens import Keygen, Keygens, Stage
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import (
    NO_ID,
    KeygenConsent,
    KeygenFault,
    KeygenMessage,
    KeygenRequest,
    Kind,
    RecoveryAck,
    WalletState,
)
from cluster.protocol.messages.states import Stage as NodeStage
from cluster.protocol.records.journal import (
    CharterRecord,
    ComplaintRecord,
    KeygenFailed,
    KeygenSecond,
    KeygenStarted,
    WalletComplete,
    WalletRecord,
)
from cluster.protocol.requests.approvals import member_consent_fault
from cluster.protocol.roster.roster import Roster, RosterError, digest
from cluster.protocol.wallets.scheme import KeygenError
from cluster.protocol.wallets.scheme_table import gather
from cluster.protocol.wallets.wallet import known_keys, read_wallet

SESSION_LIFE_MS = 60_000
"""How long a running session waits for the members' first messages before it restarts."""


class KeygenHandler:
    """The part of the coordinator that handles key generation. It also holds the generated wallets."""

    def __init__(self, roster: Roster, presence: Presence) -> None:
        self._replies = KeygenReplies(roster, presence)
        self.kept = Keygens(roster)
        self.makings = self.kept.all
        self.wallets = self.kept.wallets

    # Messages from clients.

    def request(self, message: Message, turn: Turn) -> None:
        """Validate and store a client's wallet proposal, acknowledge it, and forward it to every member."""
        assert isinstance(message.body, KeygenRequest)
        encoded = message.body.charter
        keygen = self.makings.get(digest(encoded))
        if keygen is None:
            try:
                self.kept.check(encoded, message)
            except (RosterError, ValueError) as error:
                self._replies.reject(message, turn)
                raise BadMessage("keygen-charter", str(error)) from None
            turn.store(CharterRecord(turn.now.wall_ms, message.signed, encoded), message.header.wallet_id)
            keygen = self.makings[digest(encoded)]
        self._replies.send_to_client(keygen, message.header.sender, turn)
        self._replies.repeat(keygen, turn)

    def query(self, message: Message, turn: Turn) -> bool:
        """Send a client the status of its key generation. Return False if the id is unknown."""
        keygen = self.makings.get(message.header.request_id)
        if keygen is None:
            return False
        self._replies.send_to_client(keygen, message.header.sender, turn)
        return True

    # Messages from nodes.

    def receive(self, msg: Message, turn: Turn) -> None:
        """Handle a key generation message from a node. Raise BadMessage if it is invalid."""
        keygen = self.makings.get(msg.header.request_id)
        if keygen is None:
            raise BadMessage("keygen-unknown", "no such wallet was proposed to this coordinator")
        index = keygen.charter.participant(msg.header.sender)
        if index is None:
            raise BadMessage("keygen-stranger", "the sender is not a member of the proposed wallet")
        before = _progress(keygen)
        match msg.body:
            case KeygenConsent():
                self._consent(keygen, msg, turn)
            case KeygenMessage(message=message) if msg.header.kind is Kind.KEYGEN_MESSAGE1:
                self._first(keygen, index, msg.header.session_id, message, turn)
            case KeygenMessage(message=message) if msg.header.kind is Kind.KEYGEN_MESSAGE2:
                self._second(keygen, index, msg.header.session_id, message, turn)
            case KeygenFault():
                self._fault(keygen, msg, msg.body, turn)
            case RecoveryAck(ack=ack):
                self._ack(keygen, index, ack, turn)
            case _:
                raise BadMessage(
                    "letter-kind", f"unexpected {msg.header.kind.name} message at the coordinator"
                )
        if before != _progress(keygen):
            self._replies.send_to_client(keygen, keygen.client, turn)

    def _consent(self, keygen: Keygen, message: Message, turn: Turn) -> None:
        sender = message.header.sender
        assert isinstance(message.body, KeygenConsent)
        if (
            message.body.charter_digest != keygen.digest
            or message.header.wallet_id != keygen.charter.wallet_id
        ):
            raise BadMessage("keygen-consent", "the consent is for another charter")
        if keygen.stage == Stage.FAILED:  # the node may have been off, and its owner would keep waiting
            self._replies.send(Kind.KEYGEN_FAULT, sender, KeygenFault(keygen.code, ()), keygen, turn)
            return
        old = keygen.consents.get(sender)
        keygen.consents[sender] = message.signed
        keygen.declined.pop(sender, None)
        if keygen.stage == Stage.RUNNING and old is not None:
            known = open_inner(old, Kind.KEYGEN_CONSENT).header.boot_id
            if known != message.header.boot_id:
                keygen.stage = (
                    Stage.PROPOSED
                )  # The node restarted before message 2. No one is committed yet, so start again.
        if keygen.stage in {Stage.SECOND, Stage.MADE}:
            self._replies.repeat(keygen, turn)
        if keygen.stage == Stage.PROPOSED and len(keygen.consents) == keygen.charter.n:
            self._start(keygen, turn)

    def _start(self, keygen: Keygen, turn: Turn) -> None:
        consents = tuple(keygen.consents[member.identity] for member in keygen.charter.members)
        for index, signed in enumerate(consents):
            if member_consent_fault(signed, index, keygen.charter, keygen.digest, turn.now.wall_ms):
                del keygen.consents[keygen.charter.members[index].identity]  # only this member is asked again
        if len(keygen.consents) < keygen.charter.n:
            return
        keygen.stage, keygen.session_id, keygen.started = Stage.RUNNING, turn.random(), consents
        keygen.ends_at_ms = turn.now.monotonic_ms + SESSION_LIFE_MS
        keygen.firsts.clear()
        keygen.repeats.clear()
        self._replies.repeat(keygen, turn)
        for index, message in keygen.ahead.items():
            self._first(keygen, index, keygen.session_id, message, turn)

    def _first(self, keygen: Keygen, index: int, session_id: bytes, message: bytes, turn: Turn) -> None:
        if session_id == NO_ID:
            keygen.ahead[index], session_id = message, keygen.session_id
        if keygen.stage != Stage.RUNNING or session_id != keygen.session_id:
            return
        keygen.firsts.setdefault(index, message)
        if len(keygen.firsts) < keygen.charter.n:
            return
        messages = tuple(keygen.firsts[i] for i in range(keygen.charter.n))
        try:
            gather(keygen.charter, messages, known_keys(self.wallets))
        except KeygenError as trouble:
            self._blame(keygen, trouble, turn)
            self._fail(keygen, trouble.code, trouble.culprits, turn)
            return
        turn.store(
            KeygenStarted(turn.now.wall_ms, keygen.digest, keygen.session_id, keygen.started, messages),
            keygen.charter.wallet_id,
        )
        self._replies.repeat(keygen, turn)

    def _second(self, keygen: Keygen, index: int, session_id: bytes, message: bytes, turn: Turn) -> None:
        if keygen.stage != Stage.SECOND or session_id != keygen.session_id or index in keygen.seconds:
            if keygen.stage == Stage.MADE:
                self._replies.repeat(keygen, turn)
            return
        assert keygen.gathering is not None  # set on entering this stage
        seconds, recovery_data = {**keygen.seconds, index: message}, b""
        if len(seconds) == keygen.charter.n:
            try:
                recovery_data = keygen.gathering.finish([seconds[i] for i in range(keygen.charter.n)])[1]
            except KeygenError as trouble:
                for culprit in trouble.culprits:
                    keygen.seconds.pop(culprit, None)
                keygen.code = trouble.code
                self._blame(keygen, trouble, turn)
                return
        turn.store(
            KeygenSecond(turn.now.wall_ms, keygen.digest, session_id, index, message),
            keygen.charter.wallet_id,
        )
        if recovery_data:
            self._made(keygen, recovery_data, turn)

    def _made(self, keygen: Keygen, recovery_data: bytes, turn: Turn) -> None:
        """Store the generated wallet. If it is invalid, fail this key generation instead of crashing."""
        try:
            read_wallet(keygen.charter, recovery_data, known_keys(self.wallets))
        except KeygenError as trouble:
            self._fail(keygen, trouble.code, (), turn)
            return
        turn.store(WalletRecord(turn.now.wall_ms, keygen.exact, recovery_data), keygen.charter.wallet_id)
        self._replies.repeat(keygen, turn)

    def _fault(self, keygen: Keygen, msg: Message, fault: KeygenFault, turn: Turn) -> None:
        node = msg.header.sender
        if keygen.stage == Stage.PROPOSED or fault.code == "keygen-declined":
            keygen.declined[node] = fault.code
            if keygen.stage == Stage.PROPOSED:
                self._fail(keygen, fault.code, (), turn)
            return
        index = keygen.charter.participant(node)
        if keygen.stage == Stage.MADE and index is not None and index not in keygen.acks:
            keygen.unfinished[index] = fault.code
        if (
            keygen.stage != Stage.SECOND
            or msg.header.session_id != keygen.session_id
            or index in keygen.seconds
        ):
            return  # a node that has sent message 2 can no longer abort
        if fault.code == "keygen-investigate" and keygen.gathering is not None:
            assert index is not None  # receive() checked it
            keygen.investigating.add(index)
            message = keygen.gathering.investigation(index)
            self._replies.send(Kind.KEYGEN_INVESTIGATION, node, KeygenMessage(message), keygen, turn)
            return
        self._fail(keygen, fault.code, fault.culprits, turn)

    def _fail(self, keygen: Keygen, code: str, culprits: tuple[int, ...], turn: Turn) -> None:
        turn.store(
            KeygenFailed(turn.now.wall_ms, keygen.digest, keygen.session_id, code), keygen.charter.wallet_id
        )
        for member in keygen.charter.members:
            self._replies.send(Kind.KEYGEN_FAULT, member.identity, KeygenFault(code, culprits), keygen, turn)
        self._replies.send_to_client(keygen, keygen.client, turn)

    def _blame(self, keygen: Keygen, trouble: KeygenError, turn: Turn) -> None:
        """Store one complaint for each participant that sent an invalid contribution."""
        for culprit in trouble.culprits:
            if culprit not in keygen.culprits:
                keygen.culprits.add(culprit)
                about = keygen.charter.members[culprit].identity
                turn.store(
                    ComplaintRecord(turn.now.wall_ms, about, trouble.code, ()), keygen.charter.wallet_id
                )

    def _ack(self, keygen: Keygen, index: int, ack: bytes, turn: Turn) -> None:
        if keygen.stage == Stage.COMPLETE:
            self._replies.send(
                Kind.KEYGEN_FINAL, keygen.charter.members[index].identity, final_of(keygen), keygen, turn
            )
        if keygen.stage != Stage.MADE:
            return
        wallet = self.wallets[keygen.charter.wallet_id]
        if not wallet.acknowledged_by(index, ack):
            raise BadMessage("keygen-ack", "the acknowledgement is not for this recovery data")
        keygen.acks[index] = ack
        keygen.unfinished.pop(index, None)
        if len(keygen.acks) == keygen.charter.n:
            acks = tuple(keygen.acks[i] for i in range(keygen.charter.n))
            turn.store(WalletComplete(turn.now.wall_ms, acks), keygen.charter.wallet_id)
            self._replies.repeat(keygen, turn)

    # Timers and node events.

    def tick(self, turn: Turn) -> int | None:
        """Resend unanswered messages, restart stuck sessions and fail expired ones. Return the next wake-up time."""
        wake = None
        for keygen in self.makings.values():
            if keygen.stage in {Stage.FAILED, Stage.COMPLETE}:
                continue
            if keygen.stage != Stage.MADE and keygen.expires_at_ms < turn.now.wall_ms:
                self._fail(keygen, "keygen-expired", (), turn)
                continue
            if keygen.stage == Stage.RUNNING and keygen.ends_at_ms <= turn.now.monotonic_ms:
                keygen.stage = Stage.PROPOSED
                offline = {keygen.charter.members[index].identity for index in keygen.ahead}
                keygen.consents = {
                    node: consent for node, consent in keygen.consents.items() if node in offline
                }
            self._replies.repeat(keygen, turn)
            wake = turn.now.monotonic_ms + REPEAT_MS
        return wake

    def greeted(self, node: bytes, turn: Turn) -> None:
        """Resend the pending key generation messages to a node that restarted."""
        for keygen in self.makings.values():
            if keygen.charter.participant(node) is not None and keygen.stage != Stage.FAILED:
                for key in [key for key in keygen.repeats if key[1] == node]:
                    del keygen.repeats[key]
                self._replies.repeat(keygen, turn, only=node)

    def reconnected(self, node: bytes) -> None:
        """End the long pauses of the messages to a node that was silent and is back."""
        for keygen in self.makings.values():
            for (_, addressee), pause in keygen.repeats.items():
                if addressee == node:
                    pause.reset()

    def brief(self, node: bytes, wallet_id: bytes, turn: Turn) -> None:
        """Send an air-gapped signer its pending key generation messages. A `wallet_id` of NO_ID means all wallets."""
        for keygen in self.makings.values():
            index = keygen.charter.participant(node)
            if index is not None and wallet_id in {NO_ID, keygen.charter.wallet_id}:
                self._replies.brief(keygen, index, node, turn)

    def receive_stages(self, node: bytes, wallets: tuple[WalletState, ...], turn: Turn) -> None:
        """Resend the final key generation message to a node that missed it. `wallets` is from the node's
        `Hello`, and shows which completed wallets the node still considers unfinished.
        """
        for state in wallets:
            for keygen in self.makings.values():
                waits = keygen.stage == Stage.COMPLETE and state.stage == NodeStage.COPIED
                if waits and keygen.charter.wallet_id == state.wallet_id:
                    self._complete_at(node, keygen, turn)

    def _complete_at(self, node: bytes, keygen: Keygen, turn: Turn) -> None:
        if keygen.charter.participant(node) is not None:
            self._replies.repeat(keygen, turn, only=node)
        elif self.wallets[keygen.charter.wallet_id].charter.participant(node) is not None:
            self._replies.repeat_final(keygen, node, turn)  # it joined later


def _progress(keygen: Keygen) -> tuple[str, int, int, int, int]:
    """Return a summary of a key generation's progress, for detecting changes that the client should be sent."""
    counts = (len(keygen.consents), len(keygen.acks), len(keygen.declined), len(keygen.unfinished))
    return keygen.stage, *counts

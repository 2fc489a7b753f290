"""How the coordinator carries a ChillDKG session: consents, messages, the certificate, the acknowledgements."""

from __future__ import annotations

from cluster.coordinator.keygen_replies import REPEAT_MS, KeygenReplies, final_of
from cluster.coordinator.plans import Keygen, Keygens, Stage
from cluster.coordinator.presence import Presence
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, open_inner
from cluster.messages.kinds import (
    NO_ID,
    KeygenConsent,
    KeygenFault,
    KeygenMessage,
    KeygenRequest,
    Kind,
    RecoveryAck,
    WalletState,
)
from cluster.messages.states import Stage as NodeStage
from cluster.records.journal import (
    CharterRecord,
    ComplaintRecord,
    KeygenFailed,
    KeygenSecond,
    KeygenStarted,
    WalletComplete,
    WalletRecord,
)
from cluster.requests.approvals import member_consent_fault
from cluster.roster.roster import Roster, RosterError, digest
from cluster.wallets.scheme import KeygenTrouble
from cluster.wallets.scheme_table import gather
from cluster.wallets.wallet import known_keys, read_wallet

SESSION_LIFE_MS = 60_000
"""How long the members of a running session have before it is started again or given up."""


class KeygenHandler:
    """The keygen half of a coordinator; it owns the wallets that exist."""

    def __init__(self, roster: Roster, presence: Presence) -> None:
        self._voice = KeygenReplies(roster, presence)
        self.kept = Keygens(roster)
        self.makings = self.kept.all
        self.wallets = self.kept.wallets

    # What clients ask.

    def request(self, message: Message, turn: Turn) -> None:
        """A client proposes a wallet: store it, acknowledge it, propose it to every member."""
        assert isinstance(message.body, KeygenRequest)
        exact = message.body.charter
        making = self.makings.get(digest(exact))
        if making is None:
            try:
                self.kept.check(exact, message)
            except (RosterError, ValueError) as error:
                self._voice.reject(message, turn)
                raise BadMessage("keygen-charter", str(error)) from None
            turn.store(CharterRecord(turn.now.wall_ms, message.signed, exact), message.header.wallet_id)
            making = self.makings[digest(exact)]
        self._voice.send_to_client(making, message.header.sender, turn)
        self._voice.repeat(making, turn)

    def query(self, message: Message, turn: Turn) -> bool:
        """A client asks how its keygen stands; False when there is none of that id."""
        making = self.makings.get(message.header.request_id)
        if making is None:
            return False
        self._voice.send_to_client(making, message.header.sender, turn)
        return True

    # What nodes answer.

    def receive(self, msg: Message, turn: Turn) -> None:
        """Handle one keygen letter from a node; raises BadMessage when it makes no sense."""
        making = self.makings.get(msg.header.request_id)
        if making is None:
            raise BadMessage("keygen-unknown", "no such wallet was proposed here")
        index = making.charter.participant(msg.header.sender)
        if index is None:
            raise BadMessage("keygen-stranger", "it is not from a member")
        before = _signs_of_life(making)
        match msg.body:
            case KeygenConsent():
                self._consent(making, msg, turn)
            case KeygenMessage(message=message) if msg.header.kind is Kind.KEYGEN_MESSAGE1:
                self._first(making, index, msg.header.session_id, message, turn)
            case KeygenMessage(message=message) if msg.header.kind is Kind.KEYGEN_MESSAGE2:
                self._second(making, index, msg.header.session_id, message, turn)
            case KeygenFault():
                self._fault(making, msg, msg.body, turn)
            case RecoveryAck(ack=ack):
                self._ack(making, index, ack, turn)
            case _:
                raise BadMessage("letter-kind", f"the coordinator has no use for a {msg.header.kind.name}")
        if before != _signs_of_life(making):
            self._voice.send_to_client(making, making.client, turn)

    def _consent(self, making: Keygen, message: Message, turn: Turn) -> None:
        sender = message.header.sender
        assert isinstance(message.body, KeygenConsent)
        if (
            message.body.charter_digest != making.digest
            or message.header.wallet_id != making.charter.wallet_id
        ):
            raise BadMessage("keygen-consent", "it consents to another charter")
        old = making.consents.get(sender)
        making.consents[sender] = message.signed
        making.declined.pop(sender, None)
        if making.stage == Stage.RUNNING and old is not None:
            known = open_inner(old, Kind.KEYGEN_CONSENT).header.boot_id
            if known != message.header.boot_id:
                making.stage = (
                    Stage.PROPOSED
                )  # it restarted before message 2: nobody is bound yet, start again
        if making.stage in {Stage.SECOND, Stage.MADE}:
            self._voice.repeat(making, turn)
        if making.stage == Stage.PROPOSED and len(making.consents) == making.charter.n:
            self._start(making, turn)

    def _start(self, making: Keygen, turn: Turn) -> None:
        consents = tuple(making.consents[member.identity] for member in making.charter.members)
        for index, signed in enumerate(consents):
            if member_consent_fault(signed, index, making.charter, making.digest, turn.now.wall_ms):
                del making.consents[
                    making.charter.members[index].identity
                ]  # and only that one is asked again
        if len(making.consents) < making.charter.n:
            return
        making.stage, making.session_id, making.started = Stage.RUNNING, turn.random(), consents
        making.ends_at_ms = turn.now.monotonic_ms + SESSION_LIFE_MS
        making.firsts.clear()
        making.said_at_ms.clear()
        self._voice.repeat(making, turn)
        for index, message in making.ahead.items():
            self._first(making, index, making.session_id, message, turn)

    def _first(self, making: Keygen, index: int, session_id: bytes, message: bytes, turn: Turn) -> None:
        if session_id == NO_ID:
            making.ahead[index], session_id = message, making.session_id
        if making.stage != Stage.RUNNING or session_id != making.session_id:
            return
        making.firsts.setdefault(index, message)
        if len(making.firsts) < making.charter.n:
            return
        messages = tuple(making.firsts[i] for i in range(making.charter.n))
        try:
            gather(making.charter, messages, known_keys(self.wallets))
        except KeygenTrouble as trouble:
            self._blame(making, trouble, turn)
            self._fail(making, trouble.code, trouble.culprits, turn)
            return
        turn.store(
            KeygenStarted(turn.now.wall_ms, making.digest, making.session_id, making.started, messages),
            making.charter.wallet_id,
        )
        self._voice.repeat(making, turn)

    def _second(self, making: Keygen, index: int, session_id: bytes, message: bytes, turn: Turn) -> None:
        if making.stage != Stage.SECOND or session_id != making.session_id or index in making.seconds:
            if making.stage == Stage.MADE:
                self._voice.repeat(making, turn)
            return
        assert making.gathering is not None  # made before the stage was entered
        seconds, recovery_data = {**making.seconds, index: message}, b""
        if len(seconds) == making.charter.n:
            try:
                recovery_data = making.gathering.finish([seconds[i] for i in range(making.charter.n)])[1]
            except KeygenTrouble as trouble:
                for culprit in trouble.culprits:
                    making.seconds.pop(culprit, None)
                making.code = trouble.code
                self._blame(making, trouble, turn)
                return
        turn.store(
            KeygenSecond(turn.now.wall_ms, making.digest, session_id, index, message),
            making.charter.wallet_id,
        )
        if recovery_data:
            self._made(making, recovery_data, turn)

    def _made(self, making: Keygen, recovery_data: bytes, turn: Turn) -> None:
        """The key exists; a wallet that cannot be read is the end of this making, not of the coordinator."""
        try:
            read_wallet(making.charter, recovery_data, known_keys(self.wallets))
        except KeygenTrouble as trouble:
            self._fail(making, trouble.code, (), turn)
            return
        turn.store(WalletRecord(turn.now.wall_ms, making.exact, recovery_data), making.charter.wallet_id)
        self._voice.repeat(making, turn)

    def _fault(self, making: Keygen, msg: Message, fault: KeygenFault, turn: Turn) -> None:
        node = msg.header.sender
        if making.stage == Stage.PROPOSED or fault.code == "keygen-declined":
            making.declined[node] = fault.code
            if making.stage == Stage.PROPOSED:
                self._fail(making, fault.code, (), turn)
            return
        index = making.charter.participant(node)
        if making.stage == Stage.MADE and index is not None and index not in making.acks:
            making.unfinished[index] = fault.code
        if (
            making.stage != Stage.SECOND
            or msg.header.session_id != making.session_id
            or index in making.seconds
        ):
            return  # a node that has sent message 2 can no longer take it back
        if fault.code == "keygen-investigate" and making.gathering is not None:
            assert index is not None  # receive() checked it
            making.investigating.add(index)
            message = making.gathering.investigation(index)
            self._voice.send(Kind.KEYGEN_INVESTIGATION, node, KeygenMessage(message), making, turn)
            return
        self._fail(making, fault.code, fault.culprits, turn)

    def _fail(self, making: Keygen, code: str, culprits: tuple[int, ...], turn: Turn) -> None:
        turn.store(
            KeygenFailed(turn.now.wall_ms, making.digest, making.session_id, code), making.charter.wallet_id
        )
        for member in making.charter.members:
            self._voice.send(Kind.KEYGEN_FAULT, member.identity, KeygenFault(code, culprits), making, turn)
        self._voice.send_to_client(making, making.client, turn)

    def _blame(self, making: Keygen, trouble: KeygenTrouble, turn: Turn) -> None:
        """Write down, once, who sent what cannot be right."""
        for culprit in trouble.culprits:
            if culprit not in making.culprits:
                making.culprits.add(culprit)
                about = making.charter.members[culprit].identity
                turn.store(
                    ComplaintRecord(turn.now.wall_ms, about, trouble.code, ()), making.charter.wallet_id
                )

    def _ack(self, making: Keygen, index: int, ack: bytes, turn: Turn) -> None:
        if making.stage == Stage.COMPLETE:
            self._voice.send(
                Kind.KEYGEN_FINAL, making.charter.members[index].identity, final_of(making), making, turn
            )
        if making.stage != Stage.MADE:
            return
        wallet = self.wallets[making.charter.wallet_id]
        if not wallet.acknowledged_by(index, ack):
            raise BadMessage("keygen-ack", "the acknowledgement is not for this recovery data")
        making.acks[index] = ack
        making.unfinished.pop(index, None)
        if len(making.acks) == making.charter.n:
            acks = tuple(making.acks[i] for i in range(making.charter.n))
            turn.store(WalletComplete(turn.now.wall_ms, acks), making.charter.wallet_id)
            self._voice.repeat(making, turn)

    # Going on.

    def tick(self, turn: Turn) -> int | None:
        """Repeat what was not answered, start a stuck session again, end what expired; when to come again."""
        wake = None
        for making in self.makings.values():
            if making.stage in {Stage.FAILED, Stage.COMPLETE}:
                continue
            if making.stage != Stage.MADE and making.expires_at_ms < turn.now.wall_ms:
                self._fail(making, "keygen-expired", (), turn)
                continue
            if making.stage == Stage.RUNNING and making.ends_at_ms <= turn.now.monotonic_ms:
                making.stage = Stage.PROPOSED
                offline = {making.charter.members[index].identity for index in making.ahead}
                making.consents = {one: said for one, said in making.consents.items() if one in offline}
            self._voice.repeat(making, turn)
            wake = turn.now.monotonic_ms + REPEAT_MS
        return wake

    def greeted(self, node: bytes, turn: Turn) -> None:
        """A node started, or came back: say again what it needs to hear."""
        for making in self.makings.values():
            if making.charter.participant(node) is not None and making.stage != Stage.FAILED:
                for key in [key for key in making.said_at_ms if key[1] == node]:
                    del making.said_at_ms[key]
                self._voice.repeat(making, turn, only=node)

    def brief(self, node: bytes, wallet_id: bytes, turn: Turn) -> None:
        """Say all that an offline member needs for its next step, of one wallet or (zeros) of each."""
        for making in self.makings.values():
            index = making.charter.participant(node)
            if index is not None and wallet_id in {NO_ID, making.charter.wallet_id}:
                self._voice.brief(making, index, node, turn)

    def receive_stages(self, node: bytes, wallets: tuple[WalletState, ...], turn: Turn) -> None:
        """A node says how far its wallets are: tell it how those ended that it still waits for."""
        for state in wallets:
            for making in self.makings.values():
                waits = making.stage == Stage.COMPLETE and state.stage == NodeStage.COPIED
                if waits and making.charter.wallet_id == state.wallet_id:
                    self._voice.repeat(making, turn, only=node)


def _signs_of_life(making: Keygen) -> tuple[str, int, int, int, int]:
    """What the client is told of when it changes."""
    counts = (len(making.consents), len(making.acks), len(making.declined), len(making.unfinished))
    return making.stage, *counts

"""What a client knows of what it asked, and what it believes of the answers, which is what it can verify itself.

A verdict counts as its node's with the node's signature, a transaction when it verifies whole, a wallet with its
recovery data and every member's acknowledgement; states and reach are the coordinator's word.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.devices.asked import Asked
from cluster.machine.turn import MESSAGE_LIFE_MS
from cluster.messages.codec import BadMessage, Message, open_inner
from cluster.messages.drills import DrillFinal, DrillNonces, DrillRequest
from cluster.messages.kinds import (
    PROTOCOL_VERSION,
    Decision,
    Final,
    Heartbeat,
    Hello,
    KeygenFinal,
    Kind,
    SignedMessage,
    SignerPart,
    Status,
    Verdict,
)
from cluster.messages.statements import read_beat
from cluster.messages.states import Told
from cluster.requests.approvals import read_verdict
from cluster.requests.bad_request import BadRequest
from cluster.requests.drills import proven
from cluster.requests.subject import Signed, Subject, check_parts
from cluster.wallets.charter import Charter
from cluster.wallets.scheme import Blame, KeygenTrouble, Known
from cluster.wallets.scheme_table import SCHEMES
from cluster.wallets.wallet import Wallet, read_wallet
from taproot import SignedTransaction

ENDED = frozenset({Told.REFUSED, Told.REJECTED, Told.EXPIRED, Told.CLOSED, Told.FAILED})
"""The states in which nothing more is said of a request or a proposed wallet."""


@dataclass(slots=True)
class NodeView:
    """One node as far as the client knows: the coordinator's word on its reach, its own signed verdict or heartbeat."""

    reach: str
    verdict: Verdict | None = None
    signed: SignedMessage | None = None
    beat: Heartbeat | None = None

    @property
    def refuses(self) -> bool:
        """Whether it refuses, by its own signature."""
        return self.verdict is not None and self.verdict.decision is Decision.REFUSE

    def clock_off_ms(self, wall_ms: int) -> int:
        """How far its clock is ahead of this one, where it speaks and no letter of it can count; else 0."""
        off_ms = 0 if self.beat is None or self.reach != "online" else self.beat.clock_ms - wall_ms
        return off_ms if abs(off_ms) > MESSAGE_LIFE_MS else 0


@dataclass(slots=True)
class SigningView:
    """One request as far as the client knows; `given_up_by` is who said that nothing comes of it, after which turn.

    `fault` is what the second reading of the PSBT found against the first: then nothing is believed of it any more.
    """

    asked: Asked
    state: str = Told.UNSENT
    codes: tuple[str, ...] = ()
    nodes: dict[bytes, NodeView] = field(default_factory=dict)
    final: SignedTransaction | None = None
    parts: tuple[SignerPart, ...] = ()
    given_up_by: dict[bytes, int] = field(default_factory=dict)
    fault: BadRequest | None = None
    _is_read_twice: bool = False

    @property
    def subject(self) -> Subject:
        """What it is about."""
        return self.asked.subject

    @property
    def request(self) -> SignedMessage:
        """The letter that asked."""
        return self.asked.request

    @property
    def signed(self) -> Signed | None:
        """How it was signed, once that is on record."""
        return self.asked.signed

    def read_again(self) -> bool:
        """Have a second library read what was asked for, once the letter has left; whether it reads the same."""
        if not self._is_read_twice:
            self._is_read_twice = True
            try:
                self.subject.tasks(frozenset())
            except BadRequest as bad:
                self.state, self.codes, self.fault = Told.CLOSED, (bad.code,), bad
        return self.fault is None

    def receive(self, status: Status, wall_ms: int) -> None:
        """How the coordinator says that it stands; what is signed stays so."""
        if self.final is not None:
            return
        self.state, self.codes = status.state, status.codes
        receive_nodes(self.nodes, status, self.subject.wallet.charter, self.subject.request_id, wall_ms)

    @property
    def open(self) -> bool:
        """Whether something may still come of it: a state such as `final` is none without what proves it."""
        return self.final is None and not self.parts and self.state not in ENDED

    @property
    def hopeless(self) -> bool:
        """Whether those who are said to have misbehaved, and those who refuse, leave too few to sign."""
        misbehaved = {node for node, seen in self.nodes.items() if seen.reach == "misbehaved"}
        return bool(misbehaved) and not self._possible_without(
            misbehaved | {node for node, seen in self.nodes.items() if seen.refuses}
        )

    def is_over(self, wall_ms: int) -> bool:
        """Whether it needs nobody's word that nothing comes of it: its time is over, or nodes sign that they refuse."""
        if self.state == Told.EXPIRED and self.asked.expires_at_ms < wall_ms:
            return True
        refusing = {
            node
            for node, seen in self.nodes.items()
            if seen.verdict is not None and seen.refuses and seen.verdict.expires_at_ms >= wall_ms
        }
        return not self._possible_without(refusing)

    def ask_another(self) -> None:
        """Nothing that a coordinator said of it counts any more, but what nodes signed."""
        self.state, self.codes = Told.UNSENT, ()
        for seen in self.nodes.values():
            seen.reach = "" if seen.reach == "misbehaved" else seen.reach

    def _possible_without(self, nodes: set[bytes]) -> bool:
        return self.subject.possible_without(self.subject.wallet.charter.participants(nodes))

    def receive_parts(self, parts: tuple[SignerPart, ...]) -> None:
        """The nodes' part of the signatures: believed only when each is valid for this very request.

        The first stays: the last signer committed to nonces once, and two files of them would take its key.
        """
        if self.final is not None:
            return
        try:
            check_parts(self.subject, parts)
        except (Blame, BadRequest, ValueError) as bad:
            raise BadMessage("parts-invalid", str(bad)) from None
        self.state, self.parts = Told.COSIGNING, self.asked.parts or parts

    def receive_final(self, final: Final) -> None:
        """The signatures: believed only when they finish this very request, into this very transaction."""
        try:
            transaction = self.subject.finalise(Signed(final.signatures, final.signers))
        except BadRequest as bad:
            raise BadMessage("final-invalid", str(bad)) from None
        if transaction != final.transaction:
            raise BadMessage("final-invalid", "the transaction is not what these signatures finish")
        self.final = SignedTransaction(transaction, self.subject.spend.txid)
        self.state = Told.FINAL


@dataclass(slots=True)
class KeygenView:
    """One proposed wallet as far as the client knows."""

    charter: Charter
    request: SignedMessage
    state: str = Told.UNSENT
    codes: tuple[str, ...] = ()
    nodes: dict[bytes, NodeView] = field(default_factory=dict)
    wallet: Wallet | None = None
    acks: tuple[bytes, ...] = ()

    def receive(self, status: Status) -> None:
        """How the coordinator says that it stands; a wallet that is here stays so."""
        if self.wallet is not None:
            return
        self.state, self.codes = status.state, status.codes
        self.nodes = {node.node: NodeView(node.reach) for node in status.nodes}

    def receive_final(self, final: KeygenFinal, known: Known) -> None:
        """The wallet: believed with recovery data that fits the charter, and every member's acknowledgement."""
        try:
            wallet = read_wallet(self.charter, final.recovery_data, known)
        except KeygenTrouble as trouble:
            raise BadMessage(trouble.code, "the recovery data does not fit the charter") from None
        if not wallet.acknowledged(final.acks):
            raise BadMessage("keygen-acks", "an acknowledgement is missing")
        self.state, self.codes, self.acks = Told.COMPLETE, (), final.acks
        self.wallet = wallet.with_acks()


@dataclass(slots=True)
class ClusterView:
    """Who the coordinator says is there. What came before it `greeted` this client, it had kept for it."""

    nodes: dict[bytes, NodeView] = field(default_factory=dict)
    heard: bool = False
    greeted: bool = False


def check_versions(hello: Hello) -> None:
    """BadMessage, with both versions named, for a coordinator that speaks others than this program."""
    if hello.protocol != PROTOCOL_VERSION or hello.schemes != SCHEMES:
        raise BadMessage(
            "version-mismatch",
            f"the coordinator speaks protocol {hello.protocol}, {', '.join(hello.schemes)}; "
            f"this program {PROTOCOL_VERSION}, {', '.join(SCHEMES)}",
        )


def receive_nodes(
    nodes: dict[bytes, NodeView], status: Status, charter: Charter, request_id: bytes, wall_ms: int
) -> None:
    """Take what a status says of each node: a verdict only with that node's signature. BadMessage for any other."""
    for node in status.nodes:
        if charter.participant(node.node) is None:
            raise BadMessage("status-stranger", "a status about somebody who is no member")
        shown = nodes.setdefault(node.node, NodeView(node.reach))
        shown.reach = node.reach
        shown.beat = None if node.beat is None else read_beat(node.beat, node.node, charter.cluster_id)
        if node.verdict is None or node.verdict == shown.signed:
            continue  # nothing said, or what was checked before
        message = read_verdict(node.verdict, charter, request_id, wall_ms)
        if message.header.sender != node.node:
            raise BadMessage("status-verdict", "a verdict under another node's name")
        assert isinstance(message.body, Verdict)
        shown.verdict, shown.signed = message.body, node.verdict


@dataclass(slots=True)
class DrillView:
    """One drill as far as its client knows; `said` holds each node's own signed word on whether it takes part.

    `given_up_by` is with whom it ended though not every node was shown to sign, and after which turn.
    """

    wallet: Wallet
    request: SignedMessage
    drill_id: bytes
    body: DrillRequest
    over: bool = False
    rejected: str = ""
    proven: frozenset[int] = frozenset()
    said: dict[bytes, str] = field(default_factory=dict)
    given_up_by: dict[bytes, int] = field(default_factory=dict)

    def word(self, node: bytes) -> str:
        """How a node did: `signs`, or the code of what it said, or `silent`."""
        if self.wallet.charter.participant(node) in self.proven:
            return "signs"
        said = self.said.get(node, "silent")
        return "drill-failed" if said == "drill-ready" else said

    @property
    def whole(self) -> bool:
        """Whether every node of the wallet has shown that it signs."""
        return all(self.word(member.identity) == "signs" for member in self.wallet.charter.members)

    def reject(self, code: str) -> None:
        """No coordinator takes it any more: what one of them has shown of it before still counts."""
        if self.said:
            self.over = True
        else:
            self.rejected = code

    def receive(self, final: DrillFinal, cluster_id: bytes) -> None:
        """How the coordinator says that it went; BadMessage for what proves nothing."""
        for answer in final.answers:
            self._answer(open_inner(answer, Kind.DRILL_NONCES), cluster_id)
        found = proven(self.wallet, self.drill_id, final.rounds)
        if found != frozenset().union(*(done.participants for done in final.rounds)):
            raise BadMessage("drill-invalid", "a signature that is none of this drill")
        self.proven |= found

    def _answer(self, message: Message, cluster_id: bytes) -> None:
        header, body = message.header, message.body
        assert isinstance(body, DrillNonces)
        about = (header.cluster_id, header.wallet_id, header.request_id)
        if about != (cluster_id, self.wallet.wallet_id, self.drill_id):
            raise BadMessage("drill-answer", "an answer about another drill")
        if self.wallet.charter.participant(header.sender) is None:
            raise BadMessage("drill-answer", "an answer of somebody who is no member")
        self.said[header.sender] = body.code

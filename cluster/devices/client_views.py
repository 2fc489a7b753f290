"""A client's view of its requests, wallet proposals and drills (test signatures), and its checks on replies.

A verdict needs its node's signature, a transaction must fully verify, and a wallet needs valid recovery data
and every member's acknowledgement. Request states and node reachability are the coordinator's unverified
claims.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.devices.asked import ClientRequest
from cluster.protocol.board.votes import Votes
from cluster.protocol.machine.pacing import ATTENDED_PAUSE_MS, Backoff
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import (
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
from cluster.protocol.messages.spending.drills import DrillFinal, DrillNonces, DrillRequest
from cluster.protocol.messages.statements import read_beat
from cluster.protocol.messages.states import StatusState
from cluster.protocol.messages.types import MESSAGE_LIFE_MS
from cluster.protocol.requests.approvals import read_verdict
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.drills import next_signers, proven
from cluster.protocol.requests.subject import Signed, Subject, check_parts
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.scheme import Blame, KeygenError, Known
from cluster.protocol.wallets.scheme_table import SCHEMES
from cluster.protocol.wallets.wallet import Wallet, read_wallet
from taproot import SignedTransaction

ENDED = frozenset(
    {StatusState.REFUSED, StatusState.REJECTED, StatusState.EXPIRED, StatusState.CLOSED, StatusState.FAILED}
)
"""The terminal failure states of a request or a proposed wallet."""


@dataclass(slots=True)
class NodeView:
    """A client's view of a node: its reachability as the coordinator reports it, and its signed verdict or
    heartbeat.
    """

    reach: str
    verdict: Verdict | None = None
    signed: SignedMessage | None = None
    beat: Heartbeat | None = None

    @property
    def refuses(self) -> bool:
        """True if the node signed a refusal."""
        return self.verdict is not None and self.verdict.decision is Decision.REFUSE

    def clock_off_ms(self, wall_ms: int) -> int:
        """Return how many ms this node's clock is ahead of ours. Return 0 if offline or within MESSAGE_LIFE_MS."""
        off_ms = 0 if self.beat is None or self.reach != "online" else self.beat.clock_ms - wall_ms
        return off_ms if abs(off_ms) > MESSAGE_LIFE_MS else 0


@dataclass(slots=True)
class SigningView:
    """The progress of one signing request, as its client sees it.

    `given_up_by` maps each coordinator that reported a failure to the number of failovers made by then. `fault`
    is set if two independent PSBT parsers disagree about the request. No reply is accepted after that.
    `votes.replies()` has the approvers' replies. `open_at` has the coordinators that have reported the request as
    open, and `asked_at` those asked since one reported a failure. `backoff` is the pause before it is sent again.
    `is_put_off` is True if the latest reply was `Busy`. Without `may_send`, only its status is queried.
    `other_releases` has a line for each machine that was refused at the latest status. `shown` has the txids of the
    earlier requests that nodes have shown for it.
    """

    asked: ClientRequest
    state: str = StatusState.UNSENT
    codes: tuple[str, ...] = ()
    nodes: dict[bytes, NodeView] = field(default_factory=dict)
    final: SignedTransaction | None = None
    parts: tuple[SignerPart, ...] = ()
    given_up_by: dict[bytes, int] = field(default_factory=dict)
    fault: BadRequest | None = None
    votes: Votes = field(default_factory=Votes)
    open_at: set[bytes] = field(default_factory=set)
    asked_at: set[bytes] = field(default_factory=set)
    backoff: Backoff = field(default_factory=Backoff)
    is_put_off: bool = False
    may_send: bool = True
    other_releases: tuple[str, ...] = ()
    shown: set[bytes] = field(default_factory=set)
    _is_read_twice: bool = False

    @property
    def subject(self) -> Subject:
        """The parsed request."""
        return self.asked.subject

    @property
    def request(self) -> SignedMessage:
        """The client's signed request message."""
        return self.asked.request

    @property
    def signed(self) -> Signed | None:
        """The request's signatures once they are stored, or None."""
        return self.asked.signed

    def read_again(self) -> bool:
        """Cross-check the request's PSBT with a second parser (on the first call). Return True if both parsers
        agree.
        """
        if not self._is_read_twice:
            self._is_read_twice = True
            try:
                self.subject.tasks(frozenset())
            except BadRequest as bad:
                self.state, self.codes, self.fault = StatusState.CLOSED, (bad.code,), bad
        return self.fault is None

    def receive(self, status: Status, wall_ms: int) -> None:
        """Apply the coordinator's status report, unless the request is already signed."""
        if self.final is not None:
            return
        self.state, self.codes = status.state, status.codes
        self.is_put_off = False
        self.votes.air_gap = status.air_gap
        receive_nodes(self.nodes, status, self.subject.wallet.charter, self.subject.request_id, wall_ms)

    @property
    def open(self) -> bool:
        """True while the client still waits for signatures. A coordinator's mere claim of success does not end this."""
        return self.final is None and not self.parts and self.state not in ENDED

    @property
    def hopeless(self) -> bool:
        """True if the coordinator blames some nodes, and too few remain to sign without those and any that refused."""
        misbehaved = {node for node, seen in self.nodes.items() if seen.reach == "misbehaved"}
        return bool(misbehaved) and not self._possible_without(
            misbehaved | {node for node, seen in self.nodes.items() if seen.refuses}
        )

    def is_over(self, wall_ms: int) -> bool:
        """Return True if the request provably failed: it has expired, or signed refusals leave no quorum."""
        if self.state == StatusState.EXPIRED and self.asked.expires_at_ms < wall_ms:
            return True
        refusing = {
            node
            for node, seen in self.nodes.items()
            if seen.verdict is not None and seen.refuses and seen.verdict.expires_at_ms >= wall_ms
        }
        return not self._possible_without(refusing)

    def reset_claims(self) -> None:
        """Discard the coordinator's unverified claims about the request, keeping what the nodes signed."""
        self.state, self.codes = StatusState.UNSENT, ()
        for seen in self.nodes.values():
            seen.reach = "" if seen.reach == "misbehaved" else seen.reach

    def resend_if_lost(self) -> None:
        """Queue the same request message again if the coordinator says that it does not know the request."""
        if self.state == StatusState.REJECTED and self.codes == ("request-unknown",):
            self.state = StatusState.UNSENT

    def _possible_without(self, nodes: set[bytes]) -> bool:
        return self.subject.possible_without(self.subject.wallet.charter.participants(nodes))

    def receive_parts(self, parts: tuple[SignerPart, ...]) -> None:
        """Verify and keep the nodes' partial signatures for a cosigner. Raise BadMessage if any is invalid.

        The first set is never replaced: the cosigner committed to its nonces once, and signing two sets would
        leak its key.
        """
        if self.final is not None:
            return
        try:
            check_parts(self.subject, parts)
        except (Blame, BadRequest, ValueError) as bad:
            raise BadMessage("parts-invalid", str(bad)) from None
        self.state, self.parts = StatusState.COSIGNING, self.asked.parts or parts

    def receive_final(self, final: Final) -> None:
        """Accept the signed transaction. Raise BadMessage unless it equals this request finalised with these
        signatures.
        """
        try:
            transaction = self.subject.finalise(Signed(final.signatures, final.signers))
        except BadRequest as bad:
            raise BadMessage("final-invalid", str(bad)) from None
        if transaction != final.transaction:
            raise BadMessage("final-invalid", "the transaction does not match its signatures")
        self.final = SignedTransaction(transaction, self.subject.spend.txid)
        self.state = StatusState.FINAL


@dataclass(slots=True)
class KeygenView:
    """A client's view of one proposed wallet."""

    charter: Charter
    request: SignedMessage
    state: str = StatusState.UNSENT
    codes: tuple[str, ...] = ()
    nodes: dict[bytes, NodeView] = field(default_factory=dict)
    wallet: Wallet | None = None
    acks: tuple[bytes, ...] = ()
    backoff: Backoff = field(default_factory=lambda: Backoff(longest_ms=ATTENDED_PAUSE_MS))

    def receive(self, status: Status) -> None:
        """Apply the coordinator's status report, unless the wallet is already complete."""
        if self.wallet is not None:
            return
        self.state, self.codes = status.state, status.codes
        self.nodes = {node.node: NodeView(node.reach) for node in status.nodes}

    def receive_final(self, final: KeygenFinal, known: Known) -> None:
        """Accept the finished wallet. Raise BadMessage if its recovery data or any acknowledgement is invalid."""
        try:
            wallet = read_wallet(self.charter, final.recovery_data, known)
        except KeygenError as trouble:
            raise BadMessage(trouble.code, "the recovery data does not match the charter") from None
        if not wallet.acknowledged(final.acks):
            raise BadMessage("keygen-acks", "an acknowledgement is missing")
        self.state, self.codes, self.acks = StatusState.COMPLETE, (), final.acks
        self.wallet = wallet.with_acks()


@dataclass(slots=True)
class ClusterView:
    """The coordinator's report of which nodes are online. It is known to be current only once `greeted` is True."""

    nodes: dict[bytes, NodeView] = field(default_factory=dict)
    heard: bool = False
    greeted: bool = False


def check_versions(hello: Hello) -> None:
    """Raise BadMessage, naming both versions, if the coordinator's protocol or scheme versions differ from ours."""
    if hello.protocol != PROTOCOL_VERSION or hello.schemes != SCHEMES:
        raise BadMessage(
            "version-mismatch",
            f"the coordinator uses protocol {hello.protocol}, {', '.join(hello.schemes)}; "
            f"this program uses {PROTOCOL_VERSION}, {', '.join(SCHEMES)}",
        )


def receive_nodes(
    nodes: dict[bytes, NodeView], status: Status, charter: Charter, request_id: bytes, wall_ms: int
) -> None:
    """Copy each node's state from a coordinator's report into `nodes`. Raise BadMessage if an entry is forged."""
    for former in [key for key in nodes if charter.participant(key) is None]:
        del nodes[former]
    for node in status.nodes:
        if charter.participant(node.node) is None:
            continue  # the coordinator may be in another share epoch
        shown = nodes.setdefault(node.node, NodeView(node.reach))
        shown.reach = node.reach
        shown.beat = None if node.beat is None else read_beat(node.beat, node.node, charter.cluster_id)
        if node.verdict is None or node.verdict == shown.signed:
            continue  # no verdict, or one that was already verified
        message = read_verdict(node.verdict, charter, request_id, wall_ms)
        if message.header.sender != node.node:
            raise BadMessage("status-verdict", "a verdict is attributed to the wrong node")
        assert isinstance(message.body, Verdict)
        shown.verdict, shown.signed = message.body, node.verdict


@dataclass(slots=True)
class DrillView:
    """A client's view of one drill (test signature).

    `said` holds the result code from each node's signed reply. `given_up_by` holds the coordinators that
    reported the drill as incomplete, each with the client's failover count at the time.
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
    backoff: Backoff = field(default_factory=lambda: Backoff(longest_ms=ATTENDED_PAUSE_MS))

    def word(self, node: bytes) -> str:
        """Return a node's result in the drill (test signature): `signs`, `silent`, or a failure code."""
        if self.wallet.charter.participant(node) in self.proven:
            return "signs"
        code = self.said.get(node, "silent")
        return "drill-failed" if code == "drill-ready" else code

    def unasked(self) -> frozenset[bytes]:
        """Return the nodes that were ready to sign, if they were too few to be asked."""
        nodes = frozenset(node for node, code in self.said.items() if code == "drill-ready")
        members = self.wallet.charter.members
        ready = frozenset(index for index, member in enumerate(members) if member.identity in nodes)
        if self.proven or next_signers(self.wallet.routes[""], ready, frozenset()):
            return frozenset()
        return nodes

    @property
    def whole(self) -> bool:
        """True if every node of the wallet has proved that it can sign."""
        return all(self.word(member.identity) == "signs" for member in self.wallet.charter.members)

    def reject(self, code: str) -> None:
        """End a drill (test signature) that every coordinator rejected with `code`, keeping any results so far."""
        if self.said:
            self.over = True
        else:
            self.rejected = code

    def receive(self, final: DrillFinal, cluster_id: bytes) -> None:
        """Verify and apply the results of a drill (test signature). Raise BadMessage if they are invalid."""
        for answer in final.answers:
            self._answer(open_inner(answer, Kind.DRILL_NONCES), cluster_id)
        signers = proven(self.wallet, self.drill_id, final.rounds)
        if signers != frozenset().union(*(done.participants for done in final.rounds)):
            raise BadMessage("drill-invalid", "a signature is not valid for this drill")
        self.proven |= signers

    def _answer(self, message: Message, cluster_id: bytes) -> None:
        header, body = message.header, message.body
        assert isinstance(body, DrillNonces)
        about = (header.cluster_id, header.wallet_id, header.request_id)
        if about != (cluster_id, self.wallet.wallet_id, self.drill_id):
            raise BadMessage("drill-answer", "a reply belongs to another drill")
        if self.wallet.charter.participant(header.sender) is None:
            raise BadMessage("drill-answer", "a reply is from a node that is not a member of the wallet")
        self.said[header.sender] = body.code

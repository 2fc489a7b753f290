"""A request's state at a node: a `Ticket` while it is in progress, and a `TicketTrace` once it has ended.

A request starts as `open`, when its verdict can still change with the owner's reply, the budget or the clock.
It becomes `refused` (the client must make a new request), `closed` (expired, withdrawn by its client or refused by
too many others) or `may-be-signed`. The last means that this node has released a partial signature, so the request
never expires, and stays charged to the budget even if its client withdraws it. It is `final` once a verified
transaction has been seen. A payment through channels is never signed: it ends as `booked` once this node has given
its verdict to the host, and `cluster.signer.judge.paid` follows it from there. A partly signed proof
does expire.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from enum import StrEnum

from msgspec.structs import replace

from cluster.protocol.board.votes import Votes
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.tags import Tags
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import (
    MAX_CODES,
    NO_ID,
    Decision,
    HeldFinal,
    Request,
    SignedMessage,
    SignerPart,
    Verdict,
)
from cluster.protocol.messages.spending.signing import MAX_TOLD_SET, Report
from cluster.protocol.records.journal import JudgedRecord, SignedRecord, WaitRecord
from cluster.protocol.records.past import transfer_of
from cluster.protocol.requests.approvals import VERDICT_LIFE_MS
from cluster.protocol.requests.psbt_id import psbt_id
from cluster.protocol.requests.request_store import MAY_BE_SIGNED, Trace, used_up
from cluster.protocol.requests.subject import Subject, parse_request
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judgement
from cluster.signer.node.vault import Batch
from policy.judging.facts import ChainFacts
from policy.judging.tags import OWNER_NO


class State(StrEnum):
    """The state of a request at this node."""

    OPEN = "open"
    REFUSED = "refused"
    CLOSED = "closed"
    MAY_BE_SIGNED = MAY_BE_SIGNED
    FINAL = "final"
    BOOKED = "booked"


@dataclass(slots=True)
class Ticket:
    """The state of a signing request in progress at this node.

    `judgement` is the current policy result, recomputed after a restart. `judged` is the last result written to
    the log, and `facts_kept` is the blockchain data behind it. `batches` holds each coordinator's unused
    nonces, and `orders` counts the sessions signed for each. A restart loses those two fields, and
    `votes`, the other nodes' answers. `closed` is the code with which the request was closed, or "".
    `reopened` is True if the owner took back a rejection. `withdrawal` is the reason for which an approval no
    longer holds, until the coordinators are sent that. `shown_to` has those that were sent the earlier request
    because of which it is refused. `is_interrupted` is True if a freeze refused it while it waited.
    """

    letter: Message
    wallet: Wallet
    expires_at_ms: int
    made_at_ms: int
    judgement: Judgement = field(default_factory=Judgement.nothing_yet)
    judged: JudgedRecord | None = None
    facts_kept: ChainFacts | None = None
    state: State = State.OPEN
    signed: dict[bytes, SignedRecord] = field(default_factory=dict)
    said_no: bool = False
    sessions: dict[bytes, tuple[SignerPart, ...]] = field(default_factory=dict)
    verdict_until_ms: int = 0
    batches: dict[bytes, Batch] = field(default_factory=dict)
    orders: Counter[bytes] = field(default_factory=Counter)
    final: HeldFinal | None = None
    early_wait: WaitRecord | None = None
    closed: str = ""
    reopened: bool = False
    is_interrupted: bool = False
    withdrawal: str = ""
    shown_to: set[bytes] = field(default_factory=set)
    votes: Votes = field(default_factory=Votes)
    _subject: Subject | None = None
    _psbt_id: bytes = b""

    @property
    def subject(self) -> Subject:
        """The parsed request."""
        return self.read()

    def read(self) -> Subject:
        """Return the parsed request, parsing its PSBT on first use. Most requests replayed at start-up never
        need it.
        """
        if self._subject is None:
            self._subject = parse_request(self.wallet, self.letter)
        return self._subject

    @property
    def request(self) -> SignedMessage:
        """The client's signed request."""
        return self.letter.signed

    @property
    def psbt_id(self) -> bytes:
        """The hash of the request's PSBT, which ties an approval to that PSBT. Computing it needs no full parse."""
        if not self._psbt_id:
            body = self.letter.body
            assert isinstance(body, Request)
            self._psbt_id = psbt_id(self.wallet, body.leaf, body.psbt)
        return self._psbt_id

    @property
    def wallet_id(self) -> bytes:
        """The id of the request's wallet."""
        return self.wallet.wallet_id

    @property
    def request_id(self) -> bytes:
        """The id of the request."""
        return self.letter.header.request_id

    @property
    def live(self) -> bool:
        """True if the request can still be signed."""
        return self.state in {State.OPEN, State.MAY_BE_SIGNED}

    @property
    def is_rejected(self) -> bool:
        """True if the owner said no, to this request or to an earlier one for its transaction."""
        return self.said_no or OWNER_NO in self.judgement.codes

    def verdict_ends_at(self, wall_ms: int) -> int:
        """Return the expiry of a verdict issued at `wall_ms`."""
        until_ms = wall_ms + VERDICT_LIFE_MS
        never_expires = self.state is State.MAY_BE_SIGNED and self.subject.proof is None
        return until_ms if never_expires else min(until_ms, self.expires_at_ms)

    def verdict(self, turn: Turn, report: Report | None = None) -> Verdict:
        """Return the current judgement as a Verdict message. `report` replaces the judgement's own."""
        judgement = self.judgement
        if self.state is State.CLOSED:
            judgement = Judgement.refusal((self.closed,), judgement.policy_digest)
        demands = judgement.conditions
        return Verdict(
            decision=judgement.decision,
            codes=judgement.codes[:MAX_CODES],
            spend_id=self.subject.spend_id,
            policy_digest=judgement.policy_digest,
            lineage=turn.lineage,
            chain_height=turn.head.height,
            chain_head=turn.head.hash,
            need_nodes=demands.need_nodes,
            roles=demands.roles,
            # Later nodes can make a set too long to send. This node still checks an order against all of it.
            never_only=tuple(tuple(sorted(roles))[:MAX_TOLD_SET] for roles in demands.never_only),
            policies=tuple((role, tuple(sorted(digests))) for role, digests in demands.policies),
            expires_at_ms=self.verdict_ends_at(turn.now.wall_ms),
            signer_wait=judgement.signer_wait,
            is_rescue=judgement.is_rescue,
            report=report or judgement.report,
        )

    def exhausted(self, coordinator: bytes, coordinators: int) -> bool:
        """Return True if this coordinator has used up its limit of signing attempts for the request."""
        charter, signed, ordered = self.wallet.charter, len(self.signed), self.orders[coordinator]
        return used_up(charter, signed=signed, ordered=ordered, coordinators=coordinators)


@dataclass(slots=True)
class TicketTrace(Trace):
    """The summary that a node keeps of an ended request, so that it can answer a coordinator's repeated messages."""

    decision: Decision = Decision.REFUSE
    judged: tuple[str, ...] = ()
    spend_id: bytes = NO_ID
    policy_digest: bytes = NO_ID
    signed: dict[bytes, SignedRecord] = field(default_factory=dict)
    final: HeldFinal | None = None
    transfer_id: bytes = b""
    tags: Tags | None = None  # only of a booked payment, whose verdict a stop still withdraws


def trace_of(ticket: Ticket) -> TicketTrace:
    """Return the summary to keep of an ended request."""
    codes = {State.FINAL: ("request-final",), State.CLOSED: (ticket.closed,)}
    judged, body = ticket.judged, ticket.letter.body
    assert isinstance(body, Request)
    return TicketTrace(
        request_id=ticket.request_id,
        wallet_id=ticket.wallet.wallet_id,
        client=ticket.letter.header.sender,
        made_at_ms=ticket.made_at_ms,
        expires_at_ms=ticket.expires_at_ms,
        state=ticket.state,
        codes=codes.get(ticket.state, ticket.judgement.codes),
        decision=Decision.REFUSE if judged is None else Decision(judged.decision),
        judged=() if judged is None else judged.codes,
        spend_id=NO_ID if judged is None else judged.spend_id,
        policy_digest=NO_ID if judged is None else judged.policy_digest,
        signed=_repeatable(ticket.signed),
        final=ticket.final,
        transfer_id=transfer_of(ticket.request),
        tags=body.tags if ticket.state is State.BOOKED else None,
    )


def _repeatable(signed: dict[bytes, SignedRecord]) -> dict[bytes, SignedRecord]:
    """Return copies of the signature records with only the fields needed to resend the partial signatures."""
    return {key: replace(record, pubnonces=(), outpoints=(), payments=()) for key, record in signed.items()}

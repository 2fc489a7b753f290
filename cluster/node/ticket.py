"""One request at a node: the ticket of one that is in work, and the trace of one that has ended.

States: `open` (judged; the verdict may change with the owner's answer, the budget or the clock), then `refused` (for
good: who still wants the spend must ask anew), `closed` (expired unsigned), or `may-be-signed` (a partial signature is
on disk: never expired or cancelled, its budget stays booked) and at last `final` (a verified transaction was seen).
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from enum import StrEnum

from msgspec.structs import replace

from cluster.judge.judgement import Judgement
from cluster.machine.turn import Turn
from cluster.messages.codec import Message
from cluster.messages.kinds import (
    MAX_CODES,
    NO_ID,
    Decision,
    HeldFinal,
    Request,
    SignedMessage,
    SignerPart,
    Verdict,
)
from cluster.node.vault import Batch
from cluster.records.journal import JudgedRecord, SignedRecord, WaitRecord
from cluster.requests.approvals import VERDICT_LIFE_MS
from cluster.requests.psbt_id import psbt_id
from cluster.requests.request_store import MAY_BE_SIGNED, Trace, used_up
from cluster.requests.subject import Subject, understand
from cluster.wallets.wallet import Wallet
from policy.judging.facts import ChainFacts


class State(StrEnum):
    """How far a request is at this node."""

    OPEN = "open"
    REFUSED = "refused"
    CLOSED = "closed"
    MAY_BE_SIGNED = MAY_BE_SIGNED
    FINAL = "final"


@dataclass(slots=True)
class Ticket:
    """One request as this node sees it.

    Records say everything but `judgement`, which is made anew after a start (`judged` is the last that was written
    down, `facts_kept` what it knew of the chain), and what each coordinator was given: nonces (`batches`), and how
    often it ordered (`orders`).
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
    _subject: Subject | None = None
    _psbt_id: bytes = b""

    @property
    def subject(self) -> Subject:
        """What it is about."""
        return self.read()

    def read(self) -> Subject:
        """Read the PSBT, once, and only when it is needed: most requests of earlier runs have ended."""
        if self._subject is None:
            self._subject = understand(self.wallet, self.letter)
        return self._subject

    @property
    def request(self) -> SignedMessage:
        """The client's letter, as it was signed."""
        return self.letter.signed

    @property
    def psbt_id(self) -> bytes:
        """As `Subject.psbt_id`, without reading the PSBT as a spend."""
        if not self._psbt_id:
            assert isinstance(self.letter.body, Request)
            self._psbt_id = psbt_id(self.wallet, self.letter.body.leaf, self.letter.body.psbt)
        return self._psbt_id

    @property
    def wallet_id(self) -> bytes:
        """The id of its wallet."""
        return self.wallet.wallet_id

    @property
    def request_id(self) -> bytes:
        """What letters call it."""
        return self.letter.header.request_id

    @property
    def live(self) -> bool:
        """Whether it can still be signed."""
        return self.state in {State.OPEN, State.MAY_BE_SIGNED}

    def verdict_ends_at(self, wall_ms: int) -> int:
        """Until when a verdict of this moment counts."""
        until_ms = wall_ms + VERDICT_LIFE_MS
        return until_ms if self.state is State.MAY_BE_SIGNED else min(until_ms, self.expires_at_ms)

    def verdict(self, turn: Turn) -> Verdict:
        """Its judgement, as others are told it."""
        judgement = self.judgement
        if self.state is State.CLOSED:
            judgement = Judgement.refusal(("request-expired",), judgement.policy_digest)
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
            never_only=tuple(tuple(sorted(roles)) for roles in demands.never_only),
            policies=tuple((role, tuple(sorted(digests))) for role, digests in demands.policies),
            expires_at_ms=self.verdict_ends_at(turn.now.wall_ms),
        )

    def exhausted(self, coordinator: bytes, coordinators: int) -> bool:
        """Whether this node signs no more of it for this one of so many coordinators."""
        charter, signed, ordered = self.wallet.charter, len(self.signed), self.orders[coordinator]
        return used_up(charter, signed=signed, ordered=ordered, coordinators=coordinators)


@dataclass(slots=True)
class TicketTrace(Trace):
    """What is left of a ticket: what a repeated proposal or order is answered, and what this node last thought."""

    decision: Decision = Decision.REFUSE
    judged: tuple[str, ...] = ()
    spend_id: bytes = NO_ID
    policy_digest: bytes = NO_ID
    signed: dict[bytes, SignedRecord] = field(default_factory=dict)
    final: HeldFinal | None = None


def trace_of(ticket: Ticket) -> TicketTrace:
    """What is kept of a ticket that has ended."""
    codes = {State.FINAL: ("request-final",), State.CLOSED: ("request-expired",)}
    judged = ticket.judged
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
    )


def _repeatable(signed: dict[bytes, SignedRecord]) -> dict[bytes, SignedRecord]:
    """Of stored answers, what a repeated order is answered with."""
    return {key: replace(kept, pubnonces=(), outpoints=(), payments=()) for key, kept in signed.items()}

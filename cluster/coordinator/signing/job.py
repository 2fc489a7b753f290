"""The coordinator's state for one request: the nodes' verdicts and nonces, its sessions, and who may sign.

The nodes' replies are requested again after a restart. Their refusals are also on the board.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum

from cluster.protocol.machine.pacing import FIRST_PAUSE_MS, LONGEST_PAUSE_MS, Backoff
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import (
    NO_ID,
    Decision,
    Final,
    Kind,
    Nonces,
    Order,
    SignedMessage,
    SignerPart,
    Verdict,
)
from cluster.protocol.messages.spending.activity import Activity, ActivityEntry
from cluster.protocol.requests.approvals import NONCE_MARGIN_MS
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.routes import Route
from cluster.protocol.wallets.scheme import Signer
from cluster.protocol.wallets.wallet import Wallet

RETRY_MS = 2_000
"""The backoff before a node is retried after its second failed session. It doubles with each further failure."""

LONGEST_REST_MS = 10 * 60_000
"""The maximum backoff for a node that failed sessions."""

NONCES_FOLLOW_MS = 1_000
"""How long after a node's approval to wait for its nonces, which it sends unprompted, before requesting them."""

NEW_FOR_MS = 30_000
"""How long the messages about a request that has just arrived pass those about older ones."""

_LONGEST_PAUSES_MS = {Kind.ORDER: FIRST_PAUSE_MS, Kind.NONCE_REQUEST: 2 * FIRST_PAUSE_MS}
"""A session lasts only seconds, and needs all its signers' nonces before the first expire."""


class State(StrEnum):
    """The state of a request. The values appear in messages and command output."""

    OPEN = "open"
    COSIGNING = "cosigning"
    FINAL = "final"
    REFUSED = "refused"
    EXPIRED = "expired"
    CLOSED = "closed"


def nodes_of(wallet: Wallet, route: Route) -> tuple[bytes, ...]:
    """Return the identity keys of the nodes that can sign on a spend path, in charter order."""
    return tuple(m.identity for i, m in enumerate(wallet.charter.members) if i in route.nodes)


Answered = tuple[tuple[bytes, ...], SignedMessage]
"""A node's partial signatures in a session, and the signed message that carried them."""


@dataclass(slots=True)
class Session:
    """One signing session: its signers, the signing order sent to them, and the partial signatures received so far."""

    session_id: bytes
    members: tuple[bytes, ...]
    signers: tuple[Signer, ...]
    order: Order
    ends_at_ms: int
    psigs: dict[bytes, Answered] = field(default_factory=dict)
    open: bool = True
    stop_marks: dict[bytes, int] = field(default_factory=dict)
    """For each node whose order is held back, the stops that it must confirm first (`StopGate`)."""

    @property
    def is_complete(self) -> bool:
        """True if every node in the session has sent its partial signatures."""
        return len(self.psigs) == len(self.members)


@dataclass(frozen=True, slots=True)
class Debt:
    """A note that a node did not reply in a signing session, with the time until which it is not asked again."""

    session_id: bytes
    rests_until_ms: int


@dataclass(slots=True)
class Job:
    """The coordinator's state for one signing request."""

    subject: Subject
    request: SignedMessage
    expires_at_ms: int
    made_at_ms: int
    state: State = State.OPEN
    codes: tuple[str, ...] = ()
    verdicts: dict[bytes, tuple[Verdict, SignedMessage]] = field(default_factory=dict)
    nonces: dict[bytes, tuple[Nonces, SignedMessage]] = field(default_factory=dict)
    arrivals: list[bytes] = field(default_factory=list)
    sessions: list[Session] = field(default_factory=list)
    culprits: dict[bytes, str] = field(default_factory=dict)
    stalled: set[bytes] = field(default_factory=set)
    has_shown: set[bytes] = field(default_factory=set)  # the nodes whose `EarlierRequest` was passed on
    debts: dict[bytes, Debt] = field(default_factory=dict)
    losses: dict[bytes, int] = field(default_factory=dict)
    doubts: set[tuple[bytes, bytes]] = field(default_factory=set)
    insisting: dict[bytes, Backoff] = field(default_factory=dict)
    """For a node that repeats a doubt, the pause until it is tried again. Without one, the sessions would run out."""
    lost_at_ms: int | None = None
    asked_at_ms: dict[bytes, int] = field(default_factory=dict)
    backoffs: dict[tuple[Kind, bytes, bytes], Backoff] = field(default_factory=dict)
    unproposed: set[bytes] = field(default_factory=set)
    """The nodes whose first proposal is still queued."""
    is_rejected: bool = False
    """True if an approver's latest reply is a rejection."""
    approved_at_ms: dict[bytes, int] = field(default_factory=dict)
    ask_again_at_ms: dict[bytes, int] = field(default_factory=dict)
    untold: bool = False
    begun_at_ms: int = 0
    spared: frozenset[bytes] = frozenset()
    final: Final | None = None
    parts: tuple[SignerPart, ...] = ()
    possible_since_ms: int | None = None
    stop_mark: int | None = None
    """The stops that a node must have confirmed to be chosen (`StopGate`). It is renewed after `passed_ms`."""
    passed_ms: int | None = None
    held: dict[bytes, dict[bytes, Answered]] = field(default_factory=dict)
    told: dict[bytes, int] = field(default_factory=dict)
    holds_until_ms: int | None = None
    withdrawn: bool = False
    is_sending: bool = False
    """True once a payment through channels is approved. Only the host ends its job then."""

    @property
    def client(self) -> bytes:
        """The identity key of the request's client."""
        return self.subject.client

    @property
    def wallet_id(self) -> bytes:
        """The id of the request's wallet."""
        return self.subject.wallet.wallet_id

    @property
    def request_id(self) -> bytes:
        """The id of the request."""
        return self.subject.request_id

    @property
    def is_urgent(self) -> bool:
        """True for a rescue, and for a request that an approver rejects. Its pauses do not grow."""
        return self.subject.claims_rescue or self.is_rejected

    def is_new(self, now: Now) -> bool:
        """Return True if the request has just arrived from its client."""
        return bool(self.begun_at_ms) and now.monotonic_ms - self.begun_at_ms < NEW_FOR_MS

    def backoff(self, kind: Kind, node: bytes, session_id: bytes = NO_ID) -> Backoff:
        """Return the pause before a message of this kind goes to a node again."""
        key = kind, node, session_id
        if key not in self.backoffs:
            self.backoffs[key] = Backoff(longest_ms=_LONGEST_PAUSES_MS.get(kind, LONGEST_PAUSE_MS))
        return self.backoffs[key]

    def waits(self, now: Now) -> bool:
        """Return True while signing is paused so that the nodes can resend a session that this coordinator lost."""
        return self.holds_until_ms is not None and now.monotonic_ms < self.holds_until_ms

    @property
    def current(self) -> Session | None:
        """The session that is waiting for partial signatures, or None."""
        return self.sessions[-1] if self.sessions and self.sessions[-1].open else None

    @property
    def nodes(self) -> tuple[bytes, ...]:
        """The identity keys of the nodes that can sign this request, in charter order."""
        return nodes_of(self.subject.wallet, self.subject.route)

    def stale(self, node: bytes, now: Now) -> bool:
        """Return True if the node's verdict is about to expire."""
        return node in self.verdicts and self.verdicts[node][0].expires_at_ms <= now.wall_ms + NONCE_MARGIN_MS

    def wants_verdict(self, node: bytes, now: Now) -> bool:
        """Return True if the node should be asked for its verdict, because none is stored or it needs refreshing.

        A verdict that came unasked does not suffice: only a proposal makes the node send what this coordinator lost.
        """
        is_due = node in self.ask_again_at_ms and self.ask_again_at_ms[node] <= now.monotonic_ms
        is_due = is_due or self.backoff(Kind.PROPOSE, node).sent_ms is None
        return node not in self.spared and (node not in self.verdicts or self.stale(node, now) or is_due)

    def approving(self, now: Now) -> list[bytes]:
        """Return the nodes that can be picked to sign: their approval is unexpired, and they are not
        misbehaving or silent.
        """
        return [
            node
            for node, (verdict, _) in self.verdicts.items()
            if node not in self.culprits
            and node not in self.stalled
            and verdict.decision is Decision.APPROVE
            and not self.stale(node, now)
        ]

    def objections(self, now: Now) -> Activity | None:
        """Return the verdicts that a node must see before it signs, or None if there are none.

        These are refusals, and reports of a wait for other nodes that still runs (`quorum.or_after`).
        """
        objections = tuple(
            signed
            for node, (verdict, signed) in self.verdicts.items()
            if verdict.decision is Decision.REFUSE
            or (verdict.signer_wait and verdict.signer_wait.left_s and verdict.expires_at_ms >= now.wall_ms)
        )
        if not objections:
            return None
        return Activity((ActivityEntry(self.request_id, None, objections, (), None),), more=False)

    # Nodes that owe a reply.

    def owes(self, node: bytes) -> bool:
        """Return True if the node left a signing session unanswered and has still not replied to that session."""
        return node in self.debts

    def rested(self, node: bytes, now: Now) -> bool:
        """Return True if the node may be asked to sign: it left no session unanswered, or its retry backoff has
        ended.
        """
        debt = self.debts.get(node)
        return debt is None or debt.rests_until_ms <= now.monotonic_ms

    def lose(self, node: bytes, session_id: bytes, now: Now) -> None:
        """Count a failed signing session against `node`, and set how long to wait before asking it to sign again."""
        count = self.losses[node] = self.losses.get(node, 0) + 1
        rest_ms = RETRY_MS * 2 ** (count - 2) if count > 1 else 0
        until_ms = now.monotonic_ms + min(rest_ms, LONGEST_REST_MS)
        self.debts[node] = Debt(session_id, until_ms)
        self.lost_at_ms = now.monotonic_ms

    def settle(self, node: bytes, session_id: bytes) -> None:
        """Stop treating a node as unresponsive, now that it has replied to the signing session it left unanswered."""
        if node in self.debts and self.debts[node].session_id == session_id:
            del self.debts[node]

    # Nodes that are ready to sign.

    def has_nonces(self, node: bytes, now: Now) -> bool:
        """Return True if the node has sent nonces that stay valid long enough to start a signing session."""
        return node in self.nonces and self.nonces[node][0].expires_at_ms > now.wall_ms + NONCE_MARGIN_MS

    def nonces_follow(self, node: bytes, now: Now) -> bool:
        """Return True if the node has only just approved, so its nonces should arrive without being asked for."""
        approved_at_ms = self.approved_at_ms.get(node)
        return approved_at_ms is not None and now.monotonic_ms - approved_at_ms < NONCES_FOLLOW_MS

    def state_now(self, now: Now) -> str:
        """Return the state to report to the client; for an open request, `signing`, `asking`, `waiting` or
        `gathering`.
        """
        if self.state != State.OPEN:
            return self.state
        if self.current is not None or self.is_sending:
            return "signing"
        if any(verdict.decision is Decision.ASK for verdict, _ in self.verdicts.values()):
            return "asking"
        if any(verdict.decision is Decision.WAIT for verdict, _ in self.verdicts.values()):
            return "waiting"
        return "gathering"

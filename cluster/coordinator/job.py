"""One request as a coordinator sees it: what its nodes said, the sessions it came to, and who may sign now.

What nodes said of it is only in memory: after a restart it is asked for again.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum

from cluster.machine.step import Now
from cluster.messages.kinds import (
    Decision,
    Final,
    Kind,
    Nonces,
    Order,
    SignedMessage,
    SignerPart,
    Verdict,
)
from cluster.requests.subject import Subject
from cluster.wallets.routes import Route
from cluster.wallets.scheme import Signer
from cluster.wallets.wallet import Wallet

NONCE_MARGIN_MS = 15_000
"""Nonces with less than this left are not worth an order."""

RETRY_MS = 2_000
"""How long a node rests that failed two sessions before it is tried again; each further one doubles it."""

LONGEST_REST_MS = 10 * 60_000
"""It never rests longer than this."""

NONCES_FOLLOW_MS = 1_000
"""A node says its nonces right after an approval: so long they are not asked for."""


class State(StrEnum):
    """How far a request is; letters and the owner's commands say it in these words."""

    OPEN = "open"
    COSIGNING = "cosigning"
    FINAL = "final"
    REFUSED = "refused"
    EXPIRED = "expired"
    CLOSED = "closed"


def nodes_of(wallet: Wallet, route: Route) -> tuple[bytes, ...]:
    """The nodes that can sign in this way, in the charter's order."""
    return tuple(m.identity for i, m in enumerate(wallet.charter.members) if i in route.nodes)


Answered = tuple[tuple[bytes, ...], SignedMessage]
"""A node's partial signatures in a session, and the letter in which it signed them."""


@dataclass(slots=True)
class Session:
    """One order and what came back."""

    session_id: bytes
    members: tuple[bytes, ...]
    signers: tuple[Signer, ...]
    order: Order
    ends_at_ms: int
    psigs: dict[bytes, Answered] = field(default_factory=dict)
    open: bool = True

    @property
    def is_complete(self) -> bool:
        """Whether all its nodes have answered, so that it has ended in one way or another."""
        return len(self.psigs) == len(self.members)


@dataclass(frozen=True, slots=True)
class Debt:
    """A node left this session without its answer; from when on, in need, it may be ordered again all the same."""

    session_id: bytes
    rests_until_ms: int


@dataclass(slots=True)
class Job:
    """One request as the coordinator sees it."""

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
    debts: dict[bytes, Debt] = field(default_factory=dict)
    losses: dict[bytes, int] = field(default_factory=dict)
    doubts: set[tuple[bytes, bytes]] = field(default_factory=set)
    lost_at_ms: int | None = None
    asked_at_ms: dict[bytes, int] = field(default_factory=dict)
    said_at_ms: dict[tuple[Kind, bytes], int] = field(default_factory=dict)
    approved_at_ms: dict[bytes, int] = field(default_factory=dict)
    ask_again_at_ms: dict[bytes, int] = field(default_factory=dict)
    untold: bool = False
    begun_at_ms: int = 0
    spared: frozenset[bytes] = frozenset()
    final: Final | None = None
    parts: tuple[SignerPart, ...] = ()
    possible_since_ms: int | None = None
    held: dict[bytes, dict[bytes, Answered]] = field(default_factory=dict)
    told: dict[bytes, int] = field(default_factory=dict)
    holds_until_ms: int | None = None

    @property
    def wallet_id(self) -> bytes:
        """The id of its wallet."""
        return self.subject.wallet.wallet_id

    @property
    def request_id(self) -> bytes:
        """What letters call it."""
        return self.subject.request_id

    def waits(self, now: Now) -> bool:
        """Whether the rest of an older session may still come, so that none is ordered beside it."""
        return self.holds_until_ms is not None and now.monotonic_ms < self.holds_until_ms

    @property
    def current(self) -> Session | None:
        """The session that is waiting for partial signatures, if one is."""
        return self.sessions[-1] if self.sessions and self.sessions[-1].open else None

    @property
    def nodes(self) -> tuple[bytes, ...]:
        """The nodes that can take part, in the charter's order."""
        return nodes_of(self.subject.wallet, self.subject.route)

    def stale(self, node: bytes, now: Now) -> bool:
        """Whether what a node said of it is about to run out."""
        return node in self.verdicts and self.verdicts[node][0].expires_at_ms <= now.wall_ms + NONCE_MARGIN_MS

    def wants_verdict(self, node: bytes, now: Now) -> bool:
        """Whether a node is to be asked: it has said nothing, or what it said may no longer be what it thinks."""
        is_due = node in self.ask_again_at_ms and self.ask_again_at_ms[node] <= now.monotonic_ms
        return node not in self.spared and (node not in self.verdicts or self.stale(node, now) or is_due)

    def approving(self, now: Now) -> list[bytes]:
        """Who approves now, and may be asked to sign."""
        return [
            node
            for node, (verdict, _) in self.verdicts.items()
            if node not in self.culprits
            and node not in self.stalled
            and verdict.decision is Decision.APPROVE
            and not self.stale(node, now)
        ]

    # Who owes an answer.

    def owes(self, node: bytes) -> bool:
        """Whether a node left a session without its answer, and has not given it since."""
        return node in self.debts

    def rested(self, node: bytes, now: Now) -> bool:
        """Whether a node may be tried again although it owes an answer."""
        debt = self.debts.get(node)
        return debt is None or debt.rests_until_ms <= now.monotonic_ms

    def lose(self, node: bytes, session_id: bytes, now: Now) -> None:
        """A session was given up because of this node."""
        count = self.losses[node] = self.losses.get(node, 0) + 1
        rest_ms = RETRY_MS * 2 ** (count - 2) if count > 1 else 0
        until_ms = now.monotonic_ms + min(rest_ms, LONGEST_REST_MS)
        self.debts[node] = Debt(session_id, until_ms)
        self.lost_at_ms = now.monotonic_ms

    def settle(self, node: bytes, session_id: bytes) -> None:
        """A node gave the answer that it owed."""
        if node in self.debts and self.debts[node].session_id == session_id:
            del self.debts[node]

    # Who may sign now.

    def has_nonces(self, node: bytes, now: Now) -> bool:
        """Whether a node gave nonces that are worth an order."""
        return node in self.nonces and self.nonces[node][0].expires_at_ms > now.wall_ms + NONCE_MARGIN_MS

    def nonces_follow(self, node: bytes, now: Now) -> bool:
        """Whether its nonces are on the way, so that they need not be asked for."""
        approved_at_ms = self.approved_at_ms.get(node)
        return approved_at_ms is not None and now.monotonic_ms - approved_at_ms < NONCES_FOLLOW_MS

    def state_now(self, now: Now) -> str:
        """How it stands, in one word, for its client."""
        if self.state != State.OPEN:
            return self.state
        if self.current is not None:
            return "signing"
        if any(verdict.decision is Decision.ASK for verdict, _ in self.verdicts.values()):
            return "asking"
        if any(verdict.decision is Decision.WAIT for verdict, _ in self.verdicts.values()):
            return "waiting"
        return "gathering"

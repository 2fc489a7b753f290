"""What a judgement rests on: only what this node itself read, keeps or checked."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property

from msgspec import Struct, field
from msgspec.structs import replace

from policy.budget.book import Book
from policy.budget.bookings import Booking, Scope, Usage
from policy.budget.clock import ClockReading
from policy.judging.grants import Grant
from policy.judging.intents import Intent
from taproot import Locks, Network, OutPoint, Spend


class WalletFacts(Struct, frozen=True):
    """The wallet as this node's own records have it.

    `known` says that its keygen is complete. `next_index` holds the first unused index of branch 0 and of branch 1,
    and `gap_limit` how far beyond it an output still counts as found by every wallet that watches. `roles` are the
    roles of all n members, and `me` is this node's. `t` is how many nodes sign at least by the ordinary way. `way`
    is the way of the spend in question; None means the ordinary one of a wallet that any t nodes can spend. `leaves`
    says of each recovery leaf how many nodes sign by it at least.
    """

    known: bool
    name: str
    network: Network
    n: int
    t: int
    gap_limit: int
    next_index: tuple[int, int] = (0, 0)
    roles: tuple[str, ...] = ()
    me: str = ""
    way: WayFacts | None = None
    leaves: tuple[tuple[str, int], ...] = ()

    @property
    def approvals(self) -> int:
        """How many nodes sign a spend at least, by its way."""
        return self.t if self.way is None else self.way.approvals

    @property
    def most(self) -> int:
        """How many nodes can sign a spend together, by its way."""
        return self.n if self.way is None else self.way.most

    @property
    def signing_roles(self) -> tuple[str, ...]:
        """The roles of the nodes that have a part in the spend's way."""
        return self.roles if self.way is None else self.way.roles


class WayFacts(Struct, frozen=True):
    """The way by which a spend is to be made: the wallet's ordinary one, or a recovery leaf.

    `leaf` is its name, "" for the ordinary way. `approvals` is how many nodes sign at least, `most` how many can sign
    together, `roles` those of the nodes that have a part in it. `outsiders` are the names of participants that are no
    nodes and may have one too.
    """

    leaf: str
    approvals: int
    most: int
    roles: tuple[str, ...] = ()
    outsiders: tuple[str, ...] = ()


class CoinFacts(Struct, frozen=True):
    """Where a coin stands in the chain: its block's height and time, or None where it is not in a block."""

    height: int | None
    at_ms: int | None


class ChainFacts(Struct, frozen=True):
    """The chain as a source that this node trusts tells it; `where` names the source."""

    tip_height: int
    tip_at_ms: int
    balance_sats: int
    coins: Mapping[OutPoint, CoinFacts] = field(default_factory=dict)
    where: str = ""


class PersonSaid(Struct, frozen=True):
    """What a person of the roster signed about this very spend, and when that arrived by the policy clock."""

    name: str
    roles: tuple[str, ...]
    yes: bool
    at_ms: int


class OwnerSaid(Struct, frozen=True):
    """The owner's standing answer to this very spend: when, by the policy clock, and with the right number or not.

    `unlocked` says that it came from an unlocked terminal, without the passphrase.
    """

    yes: bool
    at_ms: int = 0
    matched: bool = False
    unlocked: bool = False


class Facts(Struct, frozen=True, dict=True):
    """Everything about one request at this moment. None stands for a fact that has no source here.

    `initiator` is the client that asks, `initiator_person` the person it belongs to ("" if nobody's) with their
    roles. `owner_said` is the owner's answer about this PSBT, `people` what others said of it. `waiting_since_ms`
    is when this node first let it wait. `frozen` says why this node's wallet is frozen, "" where it is not.
    `listed_since_ms` says since when a script stands in any list of the policy in force.
    `lockups` has, by payment hash, the coins of each signed spend that locks money for an invoice of this one.
    `open_swaps` has the refund's height of each swap that this node knows no end of, by payment hash.
    """

    spend: Spend
    spend_id: bytes
    wallet: WalletFacts
    initiator: str = ""
    initiator_person: str = ""
    initiator_roles: tuple[str, ...] = ()
    clock: ClockReading | None = None
    book: Book | None = None
    chain: ChainFacts | None = None
    owner_said: OwnerSaid | None = None
    people: tuple[PersonSaid, ...] = ()
    waiting_since_ms: int | None = None
    frozen: str = ""
    grants: tuple[Grant, ...] = ()
    intent: Intent | None = None
    listed_since_ms: Mapping[bytes, int] = field(default_factory=dict)
    lockups: Mapping[bytes, tuple[frozenset[OutPoint], ...]] = field(default_factory=dict)
    open_swaps: Mapping[bytes, int] = field(default_factory=dict)
    is_offline: bool = False

    @property
    def height(self) -> int | None:
        """Where the chain stands; for an offline node, where it must stand before this spend can be mined."""
        if not self.is_offline:
            return None if self.chain is None else self.chain.tip_height
        spend = self.spend
        return (
            Locks.of(spend.version, spend.locktime, [coin.sequence for coin in spend.inputs]).height or None
        )

    @property
    def leaving_sats(self) -> int:
        """What leaves the wallet: the payments and the fee."""
        return self.spend.sent_sats + self.spend.fee_sats

    def booking(self, now_ms: int, grant: bytes = b"") -> Booking:
        """What signing this spend costs the budgets."""
        made = self._booking
        return made if (now_ms, grant) == (made.at_ms, b"") else replace(made, at_ms=now_ms, grant=grant)

    def usage(self, start_ms: int, scope: Scope) -> Usage:
        """What would count from that time on if this spend were signed now; only where there are clock and book."""
        assert self.clock is not None
        assert self.book is not None
        if (start_ms, scope) not in self._usages:
            self._usages[start_ms, scope] = self.book.usage_with(self._booking, start_ms, scope)
        return self._usages[start_ms, scope]

    @cached_property
    def _usages(self) -> dict[tuple[int, Scope], Usage]:
        return {}

    @cached_property
    def _booking(self) -> Booking:
        """Made once: each limit of each window asks for it."""
        spend = self.spend
        return Booking(
            self.spend_id,
            0 if self.clock is None else self.clock.now_ms,
            self.leaving_sats,
            tuple(coin.outpoint for coin in spend.inputs),
            fee_sats=spend.fee_sats,
            payments=tuple((output.payee, output.amount_sats) for output in spend.outputs_to_others),
            initiator=self.initiator,
            height=self.height,
            intent=b"" if self.intent is None else self.intent.id,
        )

"""The inputs of a judgement. They contain only what this node has parsed, stored or verified itself."""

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
from policy.profile.named_wallets import NamedWallet, WalletHas, no_wallet_known
from taproot import Locks, Network, OutPoint, Spend

NO_CHAIN = "this node has no chain backend"


class EarlierThreshold(Struct, frozen=True):
    """The t and n that a wallet had before a resharing, and the time of the last spend booked before that."""

    t: int
    n: int
    last_ms: int


class WalletFacts(Struct, frozen=True):
    """The wallet according to this node's records.

    `known` is True once key generation is complete. `gap_limit` is the number of addresses on each branch
    that every scan covers. `roles` are the roles of all n members and
    `me` is this node's. `t` is the threshold of the ordinary spending path. `way` is this spend's path; None
    means the ordinary path of a plain t-of-n wallet. `leaves` has the minimum number of signing nodes for each
    recovery leaf. `earlier` has the wallet's earlier thresholds under which this node signed. A channel wallet's
    payments need `w` members; for other wallets it is 0.
    """

    known: bool
    name: str
    network: Network
    n: int
    t: int
    gap_limit: int
    roles: tuple[str, ...] = ()
    me: str = ""
    way: WayFacts | None = None
    leaves: tuple[tuple[str, int], ...] = ()
    earlier: tuple[EarlierThreshold, ...] = ()
    w: int = 0

    @property
    def approvals(self) -> int:
        """The fewest nodes needed to sign this spend, given the spending path (ordinary or recovery) that it uses."""
        return self.t if self.way is None else self.way.approvals

    @property
    def most(self) -> int:
        """The most nodes that can co-sign this spend, given the spending path (ordinary or recovery) that it uses."""
        return self.n if self.way is None else self.way.most

    @property
    def signing_roles(self) -> tuple[str, ...]:
        """The roles of the nodes that can sign this spend, given its spending path (ordinary or recovery)."""
        return self.roles if self.way is None else self.way.roles


class WayFacts(Struct, frozen=True):
    """A spending path: the wallet's ordinary one, or a recovery leaf.

    `leaf` is the leaf's name, or "" for the ordinary path. `approvals` and `most` are the minimum and maximum
    numbers of signing nodes, and `roles` are the roles of the nodes in the path. `outsiders` names its
    participants that are not nodes.
    """

    leaf: str
    approvals: int
    most: int
    roles: tuple[str, ...] = ()
    outsiders: tuple[str, ...] = ()


class CoinFacts(Struct, frozen=True):
    """The height and time of the block that confirmed a coin; both are None if it is unconfirmed."""

    height: int | None
    at_ms: int | None


class ChainFacts(Struct, frozen=True):
    """The chain state reported by a backend or by oracles that this node trusts. `where` names them.

    If `is_lower_bound` is True, deposits may have been hidden, so the real balance can be higher.
    """

    tip_height: int
    tip_at_ms: int
    balance_sats: int
    coins: Mapping[OutPoint, CoinFacts] = field(default_factory=dict)
    where: str = ""
    from_oracles: bool = False
    is_lower_bound: bool = False


class ChainUnknown(Struct, frozen=True):
    """Why a node whose profile names oracles has no fresh view of the chain: a `policy-chain-*` tag and a text.

    `is_pending` is True for the few seconds in which the oracles' first answers are still expected.
    """

    tag: str
    text: str
    is_pending: bool = False


class PersonSaid(Struct, frozen=True):
    """An approver's signed approval or rejection of a spend. `at_ms` is when this node received it."""

    name: str
    roles: tuple[str, ...]
    yes: bool
    at_ms: int


class OwnerSaid(Struct, frozen=True):
    """The owner's current approval or rejection of this spend, and its time by the policy clock.

    `matched` is True if the owner entered the number shown on the requesting device. `unlocked` is True if the
    reply came without the passphrase, after `assent unlock`.
    """

    yes: bool
    at_ms: int = 0
    matched: bool = False
    unlocked: bool = False


class AgeFacts(Struct, frozen=True):
    """What a node knows about a request whose tier waits for other nodes (`quorum.or_after`).

    `is_reported` is True if the device did not count `age_ms` itself. `rejected_by` has the roles of the nodes that
    refused this request, and `rejected_before` those that refused any request for the same transaction. `may_end`
    is False until a coordinator has shown the other nodes' verdicts, among which a refusal could be.
    """

    age_ms: int = 0
    is_reported: bool = False
    rejected_by: frozenset[str] = frozenset()
    rejected_before: frozenset[str] = frozenset()
    may_end: bool = True


class Debts(Struct, frozen=True):
    """What a member has lent. `costs` has the age in ms and the sats of each cost."""

    owed_sats: int = 0
    costs: tuple[tuple[int, int], ...] = ()
    is_incomplete: bool = False
    """True if more may be owed than this member knows."""


class Facts(Struct, frozen=True, dict=True):
    """Everything known about one request at this moment. None means that this node has no source for a fact.

    `initiator` is the requesting client, and `initiator_person` the approver it belongs to, or "". `owner_said`
    is the owner's reply to this PSBT and `people` are the approvers' replies. `waiting_since_ms` is when this
    node first delayed the spend. `frozen` is the reason why the wallet is frozen here, or "". `listed_since_ms`
    has the time since which each script has been in a list of the active policy. `lockups` maps the payment
    hashes of this spend's invoices to the coins of each signed spend that locks funds for them, where a payment
    through channels has no coins. `open_swaps` maps the payment hash of each swap not known to have ended to its
    refund height.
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
    first_delayed_ms: int | None = None
    """When the delay really began, if a clock correction may have moved `waiting_since_ms`. Expiry counts from it."""
    age: AgeFacts = AgeFacts()
    chain_unknown: ChainUnknown | None = None
    """Why `chain` is None, if the profile names oracles."""
    funds_channel: bool = False
    """True if this node has verified that the spend is the funding transaction of a channel that it approved."""
    paid_by_channel: frozenset[bytes] = frozenset()
    """Those of this spend's payees that the wallet has paid through channels."""
    intent_paid_by: bytes | None = None
    """The spend id of the payment through channels that has used `intent`."""
    may_ripen: bool = True
    """False while the node may have missed a cancellation, so that neither `wait` nor `or_after` may end."""
    refusers: tuple[PersonSaid, ...] = ()
    """The approvers' recent rejections of other spends to a payee of this one."""
    has_owner_refused_text: bool = False
    """True for a proof if this node's owner has recently rejected a request with its text."""
    assumed_tip: int | None = None
    """The height from which a payment's last block counts in a test or a replay that has no facts of the chain."""
    calendar_ms: int | None = None
    """Another time that conditions on days and hours read in place of the clock, to find out when they hold."""
    needs_grant: str = ""
    """Why the paid offer needs a grant or the owner's approval even if `grants` has none for it, or ""."""
    is_signer_payee: bool = False
    """True only while finding the freezes and notices that the signer of an offer's invoice causes."""
    wallet_has: WalletHas = no_wallet_known
    """Says which scripts belong to the wallets that a policy names as `wallet:NAME`."""
    removed: frozenset[bytes] = frozenset()
    """Those of this spend's payees that were removed, and are not listed again."""
    listed_wallets: tuple[NamedWallet, ...] = ()
    """The wallets whose placeholders are in `listed_since_ms`."""
    debts: Debts | None = None
    is_loan: bool = False
    """Set by `judge` for a loop out that `channels.loop_out` decides in place of tiers and budgets."""

    @property
    def height(self) -> int | None:
        """The current block height, or None if unknown. An air-gapped signer takes the locktime if that is higher."""
        tip_height = None if self.chain is None else self.chain.tip_height
        if not self.is_offline:
            return tip_height
        spend = self.spend
        locks = Locks.of(spend.version, spend.locktime, [coin.sequence for coin in spend.inputs])
        return max(locks.height or 0, tip_height or 0) or None

    @property
    def no_chain(self) -> str:
        """Why `chain` is None, for the text of a reason."""
        return NO_CHAIN if self.chain_unknown is None else "this node has no fresh view of the chain"

    @property
    def leaving_sats(self) -> int:
        """The amount that leaves the wallet: the payments plus the fee."""
        return self.spend.sent_sats + self.spend.fee_sats

    @property
    def stays_in_wallet(self) -> bool:
        """True for a transaction that pays only the wallet's own addresses. A proof has no outputs, and is none."""
        return bool(self.spend.outputs) and not self.spend.outputs_to_others

    def booking(self, now_ms: int, grant: bytes = b"") -> Booking:
        """Return the record that would count this spend against the spending limits if it were signed at `now_ms`."""
        booking = self._booking
        return (
            booking
            if (now_ms, grant) == (booking.at_ms, b"")
            else replace(booking, at_ms=now_ms, grant=grant)
        )

    def usage(self, start_ms: int, scope: Scope) -> Usage:
        """Return the spending totals since `start_ms` if this spend were signed now. Requires `clock` and `book`."""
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
        """This spend as a record for the spending history. Cached, because every spending limit reads it."""
        spend = self.spend
        return Booking(
            self.spend_id,
            0 if self.clock is None else self.clock.now_ms,
            self.leaving_sats,
            tuple(coin.outpoint for coin in spend.inputs)
            if spend.channel_payment is None
            else (OutPoint(self.spend_id, 0),),  # a booking needs a coin, and no transaction has this one
            fee_sats=spend.fee_sats,
            payments=tuple((output.payee, output.amount_sats) for output in spend.outputs_to_others),
            initiator=self.initiator,
            height=self.height,
            intent=b"" if self.intent is None else self.intent.id,
        )

"""What a member has approved, signed and given up in one channel wallet. Only records change it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.types import SignedMessage
from cluster.protocol.records.channel.channels import ChannelVerdictRecord
from cluster.protocol.records.log import Body
from lightning.log import returning
from lightning.log.state import Channel, Forward, Proposal
from lightning.values import U32, U63, Bytes32, Sats, Value, decode, encode
from taproot import OutPoint
from taproot.spend import LoopTerms

_SPARE_BLOCKS = 144
"""What a member adds to the expiry that it stores, so that verdicts on forwards need about one record a day."""


class Approved(Value, frozen=True, tag="approved"):
    """This member's verdict on a proposal, at `at_ms` on the policy clock. `client` asked for it, if we fund."""

    proposal: Proposal
    at_ms: U63
    client: bytes = b""


class Abandoned(Value, frozen=True, tag="abandoned"):
    """This member's promise never to sign a channel's funding transaction."""

    channel: Bytes32


class SignedSpend(Value, frozen=True, tag="signed"):
    """A spend that this member signed or saw signed. `payees` has the scripts that it pays outside the wallet.

    If it funds a channel, `channel` is its id, and `change` has the index and amount of its change.
    """

    txid: Bytes32
    coins: tuple[tuple[Bytes32, U32], ...]
    payees: tuple[bytes, ...]
    channel: Bytes32 | None = None
    change: tuple[U32, Sats] | None = None

    @property
    def inputs(self) -> frozenset[OutPoint]:
        """The coins that it spends."""
        return frozenset(OutPoint(txid, vout) for txid, vout in self.coins)


class SpendEnded(Value, frozen=True, tag="ended"):
    """A block up to `height` spent this `coin` of a signed spend, so that is mined or has lost to a rival."""

    txid: Bytes32
    coin: tuple[Bytes32, U32]
    height: U32


class ForwardsJudged(Value, frozen=True, tag="forwards"):
    """This member may have approved any forward whose incoming HTLC expires by block `last_expiry`."""

    last_expiry: U32


class Loan(Value, frozen=True, tag="loan"):
    """The loop out with the request `id`. A later record replaces it. Only `wall_ms` is not on the policy clock.

    `cost_ms` is None until the payment ends. `claim` is the txid that paid it back, with `raised_sats` more in fees.
    `is_bounded` is False only in a stored loan whose claim may pay a change address beyond the wallet's own indexes.
    """

    id: Bytes32
    payment_hash: Bytes32
    terms: LoopTerms
    owed_sats: Sats
    cost_sats: Sats
    wall_ms: U63
    cost_ms: U63 | None = None
    claim: Bytes32 | None = None
    raised_sats: Sats = 0
    raised_ms: U63 = 0
    is_bounded: bool = False


class LoopOrdered(Value, frozen=True, tag="loop-ordered"):
    """A client's `request` for a loop out, kept for that client until `last_block`. A later record replaces it."""

    id: Bytes32
    client: Bytes32
    payment_hash: Bytes32
    terms: LoopTerms
    last_block: U32
    request: SignedMessage
    preimage: Bytes32 | None = None


class LoopOrderDropped(Value, frozen=True, tag="loop-order-dropped"):
    """The client no longer needs its request with this `id`."""

    id: Bytes32


class DebtsUnknown(Value, frozen=True, tag="debts-unknown"):
    """This member cannot know the debts from before `wall_ms`. `gap` names the events that hid them."""

    gap: bytes
    wall_ms: U63


class TipSeen(Value, frozen=True, tag="tip"):
    """Up to block `height`, this member has missed no expiry of a payment in this channel."""

    channel: Bytes32
    height: U32


_Made = (
    Approved
    | Abandoned
    | SignedSpend
    | SpendEnded
    | ForwardsJudged
    | Loan
    | DebtsUnknown
    | TipSeen
    | LoopOrdered
    | LoopOrderDropped
)


class Decision(Value, frozen=True):
    """The payload of `channel-verdict`."""

    made: _Made


class Decisions:
    """A member's stored decisions, and which of its verdicts can still open a channel."""

    def __init__(self, membership: Membership) -> None:
        self._membership = membership
        self.approved: dict[Proposal, Approved] = {}
        self.abandoned: set[bytes] = set()
        self.signed: dict[bytes, SignedSpend] = {}
        self.ended: dict[bytes, SpendEnded] = {}
        self.loans: dict[bytes, Loan] = {}
        self.loop_orders: dict[bytes, LoopOrdered] = {}
        self.unknown = DebtsUnknown(b"", 0)
        self.tips: dict[bytes, int] = {}
        self._last_expiry = 0

    def store(self, made: _Made, turn: Turn) -> None:
        """Store a decision. It takes effect when the record is applied."""
        record = ChannelVerdictRecord(turn.now.wall_ms, encode(Decision(made)))
        turn.store(record, self._membership.wallet_id)

    def apply(self, entry: Body) -> None:
        """Note a new or replayed record of this wallet."""
        if not isinstance(entry, ChannelVerdictRecord):
            return
        match made := decode(entry.payload, Decision).made:
            case Approved():
                self.approved[made.proposal] = made
            case Abandoned():
                self.abandoned.add(made.channel)
            case SignedSpend():
                self.signed[made.txid] = made
            case SpendEnded():
                self.ended[made.txid] = made
            case Loan():
                self.loans[made.id] = made
                if made.cost_ms is not None and not (made.owed_sats or made.cost_sats or made.claim):
                    del self.loans[made.id]
            case LoopOrdered():
                self.loop_orders[made.id] = made
            case LoopOrderDropped():
                self.loop_orders.pop(made.id, None)
            case DebtsUnknown():
                self.unknown = made
            case TipSeen():
                self.tips[made.channel] = made.height
            case ForwardsJudged():
                self._last_expiry = made.last_expiry

    def needs(self, entry: Body) -> bool:
        """Return False for a verdict that never entered the log and no longer can, and for a replaced record."""
        made = decode(entry.payload, Decision).made if isinstance(entry, ChannelVerdictRecord) else None
        if isinstance(made, ForwardsJudged):
            return made.last_expiry == self._last_expiry
        if isinstance(made, TipSeen):
            is_logged = self._membership.state.channel(made.channel) is not None
            return is_logged and self.tips.get(made.channel) == made.height
        if isinstance(made, Loan):
            return self.loans.get(made.id) == made
        if isinstance(made, LoopOrdered | LoopOrderDropped):
            return self.loop_orders.get(made.id) == made
        return (
            not isinstance(made, Approved) or self.has_entered(made.proposal) or self.may_enter(made.proposal)
        )

    def has_entered(self, proposal: Proposal) -> bool:
        """Return True if the certified log has, or once had, a channel with this id."""
        return proposal.channel in self._membership.state.used_ids

    def may_enter(self, proposal: Proposal) -> bool:
        """Return True if the proposal is not in the certified log, and nothing there excludes it."""
        state = self._membership.state
        is_used = proposal.index in state.used_indexes or proposal.book.id in state.used_ids
        return not is_used and not self.has_entered(proposal) and state.height <= proposal.last_height

    def pending_beside(self, new: Proposal) -> list[Approved]:
        """Return the verdicts that could enter the log together with `new`. An id, a book and an index serve once."""
        return [
            approved
            for old, approved in self.approved.items()
            if self.may_enter(old)
            and old.channel != new.channel
            and old.book.id != new.book.id
            and old.index != new.index
        ]

    def entered(self) -> Iterator[Approved]:
        """Yield this member's newest verdict on each channel that has entered the log.

        One that it may have forgotten counts from its return.
        """
        newest = {old.channel: approved for old, approved in self.approved.items() if self.has_entered(old)}
        yield from newest.values()
        if (back := self._membership.continuity.back) is not None:
            forgotten = filter(self.may_have_forgotten, self._membership.state.channels)
            yield from (Approved(each.proposal, back.at_ms) for each in forgotten if each.id not in newest)

    def may_have_forgotten(self, channel: Channel) -> bool:
        """Return True if a channel is older than this member's return, so that its decisions about it may be lost."""
        membership = self._membership
        return (
            returning.last_in_doubt(membership.group, membership.state, membership.index, channel) is not None
        )

    def note_approved(self, forward: Forward, turn: Turn) -> None:
        """Store enough for `may_have_approved`, before a verdict on a forward is sent."""
        if forward.incoming.expiry > self._last_expiry:
            self.store(ForwardsJudged(forward.incoming.expiry + _SPARE_BLOCKS), turn)

    def may_have_approved(self, forward: Forward) -> bool:
        """Return False if no verdict of this member on a forward can exist, not even one that it has forgotten."""
        membership = self._membership
        last = returning.last_return(membership.group, membership.state, membership.index)
        is_older = last is not None and forward.height <= last.height
        return forward.incoming.expiry <= self._last_expiry or is_older or membership.continuity.is_lost

    def has_paid(self, script: bytes) -> bool:
        """Return True if a signed spend pays this script."""
        return any(script in spend.payees for spend in self.signed.values())


def one_for_each_book(verdicts: Iterable[Approved]) -> list[Approved]:
    """Return one verdict for each book of a dealer, since a book serves once. The largest channel counts."""
    ordered = sorted(verdicts, key=lambda approved: (approved.proposal.sats, approved.at_ms))
    return list({(each.proposal.book.dealer, each.proposal.book.id): each for each in ordered}.values())

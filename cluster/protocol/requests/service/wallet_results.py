"""A wallet's balance, coins and history, as commands, programs and other devices get them."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct
from msgspec.structs import replace

from cluster.protocol.messages.spending.payee_facts import PayeeStatus
from cluster.protocol.messages.types import Code, Count, Note
from cluster.protocol.records.client.payment_terms import PaymentKind
from cluster.protocol.requests.service.bounds import (
    Address,
    HexText,
    Instant,
    Msat,
    PaymentId,
    Sats,
    Seconds,
    ShortText,
    SignedSats,
)
from cluster.protocol.requests.service.payment_results import OutputInfo
from cluster.protocol.wallets.charter import MAX_RECOVERY_LEAVES
from cluster.protocol.wallets.leaf_locks import LeafOpening
from cluster.protocol.wallets.leaf_warnings import LeafWarning

_Outpoint = Annotated[str, Meta(pattern=r"^[0-9a-f]{64}:[0-9]{1,10}\Z")]
_Use = Annotated[str, Meta(pattern=r"^(available|reserved|frozen|unconfirmed)\Z")]
_ChannelKind = Annotated[str, Meta(pattern=r"^(channel-open|channel-close|channel-fee|loop-out|)\Z")]


class Freshness(Struct, frozen=True):
    """How far a wallet is synced with the chain.

    Attributes:
        height: the height of the last scanned block, or None before the first sync.
        tip_time: the Unix time of the newest block, or None if the chain backend is unreachable.
        synced_time: the Unix time of the last scanned block, or None if it is unknown.
        trouble: the error message if the chain backend is unreachable, and otherwise "".
    """

    height: Count | None
    tip_time: Seconds | None
    synced_time: Seconds | None
    trouble: ShortText


class ChannelFunds(Struct, frozen=True):
    """What is ours in a wallet's channels, as their host last showed it at the Unix time `as_of_ms`.

    Attributes:
        opening_sats: in channels whose funding needs more confirmations.
        open_sats: in open channels, with the reserves that cannot be sent.
        in_flight_sats: in our payments that may still fail, and on the way back from a loop out.
        closing_sats: what has yet to return from channels that are closing, before the costs of their closes.
        total_sats: the sum of those four, which is `total_msat` rounded down.
    """

    opening_sats: Sats
    open_sats: Sats
    in_flight_sats: Sats
    closing_sats: Sats
    total_sats: Sats
    total_msat: Msat
    as_of_ms: Instant


class Balance(Struct, frozen=True):
    """A wallet's balance. Each coin counts in exactly one of the five sums from `available_sats` on.

    Attributes:
        ready_sats: the coins that are confirmed, or are our own change, whether or not they are reserved or frozen.
        waiting_sats: the other coins, which need more confirmations.
        available_sats: what a new payment can spend.
        reserved_sats: the inputs of payments that wait for their signature, and `channel_reserve_sats`.
        unconfirmed_sats: coins that need a confirmation before they can be spent.
        frozen_sats: coins that the user has frozen, or that the nodes are known to refuse.
        in_swaps_sats: sent for Lightning invoices that are neither paid nor refunded, confirmed or not.
        in_channels: what is ours in the wallet's channels, besides the coins; None if no channel is known.
        leaf_warnings: the recovery leaves that can spend coins now, or within 30 days.
        channel_reserve_sats: the coins that must stay in the wallet to close its channels by force.
    """

    wallet: ShortText
    ready_sats: Sats
    waiting_sats: Sats
    available_sats: Sats
    reserved_sats: Sats
    unconfirmed_sats: Sats
    frozen_sats: Sats
    in_swaps_sats: Sats
    in_channels: ChannelFunds | None = None
    leaf_warnings: Annotated[tuple[LeafWarning, ...], Meta(max_length=MAX_RECOVERY_LEAVES)] = ()
    channel_reserve_sats: Sats = 0


class Utxo(Struct, frozen=True):
    """One of a wallet's unspent outputs.

    `coin` is the outpoint. `ready` is True if it has enough confirmations to spend. `promised` is True if an
    unfinished payment is going to spend it. `leaves` says when each timelocked recovery leaf opens for it.
    `use` names the sum of the balance that has it: `available`, `reserved`, `frozen` or `unconfirmed`.
    """

    coin: _Outpoint
    sats: Sats
    address: Address
    label: ShortText
    frozen: bool
    confirmations: Count
    ready: bool
    promised: bool
    leaves: Annotated[tuple[LeafOpening, ...], Meta(max_length=MAX_RECOVERY_LEAVES)] = ()
    use: _Use = "available"


class HistoryEntry(Struct, frozen=True):
    """A transaction. `sats` is its net effect on the balance, and `height` is None while it is unconfirmed.

    `reverted` marks a deposit that a reorg took back. `payment` is the id of an outgoing transaction's payment.
    It pays `paid_sats` to this many `payees`, of which `payee` names the first: by its name, or else its address.
    `channel_kind` is `channel-open`, `channel-close`, `channel-fee`, `loop-out`, or "" if no channel is concerned.
    `unsent` marks a signed transaction that may never have been broadcast.
    `payee_status` is `ours`, `listed`, `removed` or `contact` if the client knows that payee today, and else None.
    `is_payee_claimed` means that only a link, a file or a program gave it the name in `payee`.
    """

    txid: HexText
    sats: SignedSats
    fee_sats: SignedSats | None
    height: Count | None
    time: Seconds
    label: ShortText
    reverted: bool
    payment: PaymentId | None
    payee: ShortText = ""
    payees: Count = 0
    paid_sats: Sats = 0
    note: Note = ""
    channel_kind: _ChannelKind = ""
    unsent: bool = False
    payee_status: PayeeStatus | None = None
    is_payee_claimed: bool = False

    def paying(self, kind: str, first: OutputInfo | None, count: int, note: str) -> HistoryEntry:
        """Return the entry with the facts of its payment, which has `count` payees, from `first` on."""
        paid_sats = -self.sats - (self.fee_sats or 0)
        if first is None or paid_sats <= 0:  # it cancels the payment, or the coins stay in the wallet
            return replace(self, note=note)
        payee = first.name or ("a Lightning invoice" if kind == PaymentKind.INVOICE else first.address)
        return replace(self, payee=payee or "a script", payees=count, paid_sats=paid_sats, note=note)


class UnfinishedPayment(Struct, frozen=True):
    """A payment that is not broadcast yet. `state` is `asked` while it awaits signatures, and then `signed`."""

    txid: HexText
    state: Code
    summary: ShortText = ""

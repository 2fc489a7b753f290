"""A wallet's balance, UTXOs and transaction history."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from assent._client.books.channels import ChannelFunds, channel_funds
from assent._client.payment_state.channel_history import LightningEntry, lightning_history
from assent._client.payment_state.labels import transaction_label, transaction_labels
from assent._client.payment_state.leaf_openings import LeafOpenings
from assent._client.payment_state.model import Payment
from assent._client.payment_state.swaps import unconfirmed_lockup_sats
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.drafting.coins import Use, classify
from assent._client.payments.results.output_info import OutputInfo
from assent._client.payments.wording import shown_txid, summarise
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ChainError
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.payments import PaymentKind, PaymentRecord
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.leaf_locks import LeafOpening
from cluster.protocol.wallets.leaf_warnings import LeafWarning
from taproot import script_to_address

__all__ = [
    "Balance",
    "ChannelChange",
    "Freshness",
    "History",
    "HistoryEntry",
    "UnfinishedPayment",
    "Utxo",
    "balance",
    "freshness",
    "history",
    "require_known",
    "resend",
    "utxos",
]


class Freshness(Struct, frozen=True):
    """How far a wallet is synced with the chain.

    Attributes:
        height: the height of the last scanned block, or None before the first sync.
        tip_time: the Unix time of the newest block, or None if the chain backend is unreachable.
        synced_time: the Unix time of the last scanned block, or None if it is unknown.
        trouble: the error message if the chain backend is unreachable, and otherwise "".
    """

    height: int | None
    tip_time: int | None
    synced_time: int | None
    trouble: str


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

    wallet: str
    ready_sats: int
    waiting_sats: int
    available_sats: int
    reserved_sats: int
    unconfirmed_sats: int
    frozen_sats: int
    in_swaps_sats: int
    in_channels: ChannelFunds | None = None
    leaf_warnings: tuple[LeafWarning, ...] = ()
    channel_reserve_sats: int = 0


class Utxo(Struct, frozen=True):
    """One of a wallet's unspent outputs.

    `coin` is the outpoint. `ready` is True if it has enough confirmations to spend. `promised` is True if an
    unfinished payment is going to spend it. `leaves` says when each timelocked recovery leaf opens for it.
    """

    coin: str
    sats: int
    address: str
    label: str
    frozen: bool
    confirmations: int
    ready: bool
    promised: bool
    leaves: tuple[LeafOpening, ...] = ()


class HistoryEntry(Struct, frozen=True):
    """A transaction. `sats` is its net effect on the balance, and `height` is None while it is unconfirmed.

    `reverted` marks a deposit that a reorg took back. `payment` is the id of an outgoing transaction's payment.
    It pays `paid_sats` to this many `payees`, of which `payee` names the first: by its name, or else its address.
    `channel_kind` is `channel-open`, `channel-close`, `channel-fee`, `loop-out`, or "" if no channel is concerned.
    """

    txid: str
    sats: int
    fee_sats: int | None
    height: int | None
    time: int
    label: str
    reverted: bool
    payment: str | None
    payee: str = ""
    payees: int = 0
    paid_sats: int = 0
    note: str = ""
    channel_kind: str = ""

    def paying(self, kind: str, first: OutputInfo | None, count: int, note: str) -> HistoryEntry:
        """Return the entry with the facts of its payment, which has `count` payees, from `first` on."""
        paid_sats = -self.sats - (self.fee_sats or 0)
        if first is None or paid_sats <= 0:  # it cancels the payment, or the coins stay in the wallet
            return replace(self, note=note)
        payee = first.name or ("a Lightning invoice" if kind == PaymentKind.INVOICE else first.address)
        return replace(self, payee=payee or "a script", payees=count, paid_sats=paid_sats, note=note)


class UnfinishedPayment(Struct, frozen=True):
    """A payment that is not broadcast yet. `state` is `asked` while it awaits signatures, and then `signed`."""

    txid: str
    state: str


class ChannelChange(Struct, frozen=True):
    """A change by `msat` of what is ours in channels, other than a payment or a transaction. `kind` is the export's."""

    time: int
    kind: str
    msat: int
    channel: str


class History(Struct, frozen=True):
    """A wallet's transactions (`entries`, oldest first) and its unfinished payments.

    `unsent` holds the txids of signed transactions that may never have been broadcast.
    """

    entries: tuple[HistoryEntry, ...]
    unfinished: tuple[UnfinishedPayment, ...]
    unsent: frozenset[str]
    summaries: dict[str, str]
    """The payee and amount of each unfinished payment, by txid."""
    lightning: tuple[LightningEntry, ...] = ()
    """What came and went through the wallet's channels, oldest first."""
    channel_changes: tuple[ChannelChange, ...] = ()


def freshness(wallet: SyncedWallet) -> Freshness:
    """Return how far the wallet is synced."""
    height, tip = wallet.book.height, None if wallet.source is None else wallet.tip
    return Freshness(
        height if height >= 0 else None,
        None if tip is None else tip.time_s,
        wallet.ledger.synced_s or None,
        wallet.trouble,
    )


def balance(wallet: SyncedWallet) -> Balance:
    """Return the wallet's balance as of the last sync. Raise ChainError if no sync has ever been completed."""
    require_known(wallet)
    state = wallet.ledger.state()
    with wallet.book.reading():
        coins, totals = classify(wallet, state), wallet.book.totals()
        in_channels = channel_funds(wallet.ledger)
        leaf_warnings = LeafOpenings.of(wallet.ledger, wallet.source).warnings()
    return Balance(
        wallet.known.wallet.charter.name,
        *totals,
        available_sats=coins.total_sats(Use.AVAILABLE) - coins.refused_sats,
        reserved_sats=coins.total_sats(Use.RESERVED),
        unconfirmed_sats=coins.total_sats(Use.UNCONFIRMED),
        frozen_sats=coins.total_sats(Use.FROZEN) + coins.refused_sats,
        in_swaps_sats=wallet.swaps.locked_sats() + unconfirmed_lockup_sats(wallet.book, wallet.swaps),
        in_channels=in_channels,
        leaf_warnings=leaf_warnings,
        channel_reserve_sats=coins.exit_reserve_sats,
    )


def require_known(wallet: SyncedWallet) -> None:
    """Raise ChainError if the wallet's coins are unknown, because no sync has ever reached the tip."""
    if wallet.source is None and wallet.ledger.synced_s is None:
        raise ChainError(
            f"the balance is unknown, because this wallet was never synced; cannot reach the chain backend: "
            f"{wallet.trouble}",
            code="never-synced",
        )


def resend(wallet: SyncedWallet) -> None:
    """Broadcast the open payments that the chain backend may lack, without waiting long."""
    # Imported late: a balance broadcasts nothing.
    from assent._client.payments.driving.broadcasting import Broadcaster

    Broadcaster(wallet, patient=False).resend_all()
    refresh(wallet.ledger)


def utxos(wallet: SyncedWallet) -> tuple[Utxo, ...]:
    """Return the wallet's UTXOs. A UTXO that has no label takes that of its address, or inherits one as change."""
    coins, frozen = classify(wallet, wallet.ledger.state()), wallet.labels.frozen()
    reserved, public = coins.state.reserved, wallet.known.wallet.public
    unspent = wallet.book.coins()
    labels = wallet.labels.of_coins([held.coin for held in unspent])
    openings = LeafOpenings.of(wallet.ledger, wallet.source)
    return tuple(
        Utxo(
            coin=(outpoint := str(held.coin.outpoint)),
            sats=held.coin.amount_sats,
            address=public.address(held.coin.path),
            label=label,
            frozen=outpoint in frozen or coins.is_refused(held.coin.outpoint),
            confirmations=held.confirmations,
            ready=held.ripe,
            promised=held.coin.outpoint in reserved,
            leaves=openings.of_coin(held),
        )
        for held, label in zip(unspent, labels, strict=True)
    )


def history(wallet: SyncedWallet, newest: int | None = None) -> History:
    """Return the wallet's transactions, and the payments that are not known to be on the network.

    With `newest`, return only that many transactions, and nothing that moved within channels.
    """
    state = wallet.ledger.state()
    transactions = wallet.book.history(newest)
    query = "SELECT a.txid, p.body FROM payment_attempt a CROSS JOIN payment_record p ON p.id = a.payment"
    if newest is None:
        labels = transaction_labels(wallet.ledger, wallet.labels)
        bodies = dict(wallet.book.rows(query))
    else:
        txids = [tx.txid for tx in transactions]
        labels = {shown: transaction_label(wallet.ledger, shown) for shown in map(shown_txid, txids)}
        bodies = dict(row for raw in txids for row in wallet.book.rows(f"{query} WHERE a.txid = ?", raw))
    entries = tuple(
        _with_payment(
            wallet,
            bodies.get(tx.txid),
            HistoryEntry(
                txid=(txid := shown_txid(tx.txid)),
                sats=tx.change_sats,
                fee_sats=tx.fee_sats,
                height=tx.height or None,
                time=tx.at_s,
                label=labels.get(txid, ""),
                reverted=tx.reverted,
                payment=None,
            ),
        )
        for tx in transactions
    )
    unsent: dict[UnfinishedPayment, Payment] = {}
    for payment in (payment for payment in state.holders() if payment.attempts):
        attempt = (state.wanted(payment) or payment.attempts)[-1]
        if not attempt.has_evidence:
            unsent[UnfinishedPayment(shown_txid(attempt.txid), "signed" if attempt.raw else "asked")] = (
                payment
            )
    result = History(
        entries,
        tuple(unsent),
        frozenset(entry.txid for entry in unsent if entry.state == "signed"),
        {entry.txid: summarise(payment, wallet.book.wallet.network) for entry, payment in unsent.items()},
    )
    if not is_channel_wallet(wallet.known.wallet.charter):
        return result
    return _with_channels(wallet, result, is_whole=newest is None)


def _with_channels(wallet: SyncedWallet, result: History, *, is_whole: bool) -> History:
    from assent._client.books.channel_rows import ChannelRows

    with wallet.book.reading():
        channels = ChannelRows(wallet.ledger)
        lightning = lightning_history(wallet.ledger) if is_whole else ()
        rows = channels.changes() + channels.unexplained() if is_whole else []
    transfers = {shown_txid(txid): transfer for txid, transfer in channels.transfers.items()}
    entries = (
        replace(
            entry,
            channel_kind=transfer.kind.value,
            fee_sats=transfer.fee_sats if transfer.payment else entry.fee_sats,
            payee="",
            payees=0,
            paid_sats=0,
        )
        if (transfer := transfers.get(entry.txid))
        else entry
        for entry in result.entries
    )
    changes = (ChannelChange(row.time_s or 0, row.kind, row.channel_change_msat, row.channel) for row in rows)
    return replace(result, entries=tuple(entries), lightning=lightning, channel_changes=tuple(changes))


def _with_payment(wallet: SyncedWallet, body: bytes | None, entry: HistoryEntry) -> HistoryEntry:
    if body is None:
        return entry
    # The record was checked when it was indexed, and checking thousands again would be slow.
    record, network = decode(body, PaymentRecord), wallet.book.wallet.network
    first = next(
        (OutputInfo(script_to_address(o.script, network), o.sats, o.name) for o in record.outputs), None
    )
    return replace(entry, payment=record.id.hex()).paying(
        record.kind, first, len(record.outputs), record.note
    )

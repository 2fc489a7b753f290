"""A wallet's balance, UTXOs and transaction history."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from assent._client.books.channels import channel_funds
from assent._client.payment_state.channel_history import LightningEntry, lightning_history
from assent._client.payment_state.leaf_openings import LeafOpenings
from assent._client.payment_state.nearest_labels import coin_labels, history_labels, payment_records
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.swaps import unconfirmed_lockup_sats
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.drafting.coins import Use, classify
from assent._client.payments.wording import shown_txid, summarise
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ChainError
from cluster.io.walletdb.database import Utxo as HeldCoin
from cluster.protocol.records.client.payments import PaymentKind, PaymentRecord
from cluster.protocol.requests.service.payment_results import OutputInfo
from cluster.protocol.requests.service.wallet_results import (
    Balance,
    Freshness,
    HistoryEntry,
    UnfinishedPayment,
    Utxo,
)
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from taproot import script_to_address

if TYPE_CHECKING:
    from assent._client.payees.knowing import KnownNames

__all__ = [
    "ChannelChange",
    "History",
    "balance",
    "freshness",
    "history",
    "require_known",
    "resend",
    "utxos",
]


class ChannelChange(Struct, frozen=True):
    """A change by `msat` of what is ours in channels, other than a payment or a transaction. `kind` is the export's."""

    time: int
    kind: str
    msat: int
    channel: str


class History(Struct, frozen=True):
    """A wallet's transactions (`entries`, oldest first) and its unfinished payments."""

    entries: tuple[HistoryEntry, ...]
    unfinished: tuple[UnfinishedPayment, ...]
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


def utxos(wallet: SyncedWallet, unspent: Sequence[HeldCoin] | None = None) -> tuple[Utxo, ...]:
    """Describe these UTXOs, or all."""
    coins, frozen = classify(wallet, wallet.ledger.state()), wallet.labels.frozen()
    reserved, public = coins.state.reserved, wallet.known.wallet.public
    unspent = wallet.book.coins() if unspent is None else unspent
    uses = {held.coin.outpoint: use for use, group in coins.by_use.items() for held in group}
    uses |= {point: Use.FROZEN for point in coins.available if coins.is_refused(point)}
    labels = coin_labels(wallet.ledger, [held.coin for held in unspent])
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
            use=uses.get(held.coin.outpoint, Use.UNCONFIRMED).value,
        )
        for held, label in zip(unspent, labels, strict=True)
    )


def history(wallet: SyncedWallet, newest: int | None = None) -> History:
    """Return the wallet's transactions, and the payments that are not known to be on the network.

    With `newest`, return only that many transactions, and nothing that moved within channels.
    """
    from assent._client.payees.knowing import KnownNames  # imported late: a balance names no payee

    unfinished = tuple(_unfinished(wallet, wallet.ledger.state()))
    unsent = {entry.txid for entry in unfinished if entry.state == "signed"}
    transactions = wallet.book.history(newest)
    txids = [tx.txid for tx in transactions]
    records = dict(payment_records(wallet.ledger, txids))
    labels = history_labels(wallet.ledger, txids, records)
    names = KnownNames(wallet)
    entries = tuple(
        _with_payment(
            wallet,
            names,
            records.get(tx.txid),
            HistoryEntry(
                txid=(txid := shown_txid(tx.txid)),
                sats=tx.change_sats,
                fee_sats=tx.fee_sats,
                height=tx.height or None,
                time=tx.at_s,
                label=labels.get(tx.txid, ""),
                reverted=tx.reverted,
                payment=None,
                unsent=txid in unsent,
            ),
        )
        for tx in transactions
    )
    result = History(entries, unfinished)
    if not is_channel_wallet(wallet.known.wallet.charter):
        return result
    return _with_channels(wallet, result, is_whole=newest is None)


def _unfinished(wallet: SyncedWallet, state: PaymentState) -> Iterator[UnfinishedPayment]:
    for payment in (payment for payment in state.holders() if payment.attempts):
        attempt = (state.wanted(payment) or payment.attempts)[-1]
        if not attempt.has_evidence:
            summary = summarise(payment, wallet.book.wallet.network)
            yield UnfinishedPayment(shown_txid(attempt.txid), "signed" if attempt.raw else "asked", summary)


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
            payee_status=None,
            is_payee_claimed=False,
            payees=0,
            paid_sats=0,
        )
        if (transfer := transfers.get(entry.txid))
        else entry
        for entry in result.entries
    )
    changes = (ChannelChange(row.time_s or 0, row.kind, row.channel_change_msat, row.channel) for row in rows)
    return replace(result, entries=tuple(entries), lightning=lightning, channel_changes=tuple(changes))


def _with_payment(
    wallet: SyncedWallet, names: KnownNames, record: PaymentRecord | None, entry: HistoryEntry
) -> HistoryEntry:
    if record is None:
        return entry
    network = wallet.book.wallet.network
    outputs = (OutputInfo(script_to_address(o.script, network), o.sats, o.name) for o in record.outputs)
    entry = replace(entry, payment=record.id.hex())
    entry = entry.paying(record.kind, next(outputs, None), len(record.outputs), record.note)
    if not entry.payee or record.kind is PaymentKind.INVOICE:
        return entry
    status, name = names.of(record.outputs[0].script)
    is_claimed = bool(record.outputs[0].name) and not name
    return replace(entry, payee=name or entry.payee, payee_status=status, is_payee_claimed=is_claimed)

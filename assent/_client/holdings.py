"""A wallet's balance, UTXOs and transaction history."""

from __future__ import annotations

from msgspec import Struct

from assent._client.broadcast import broadcast_leftovers
from assent._client.reservations import summarise
from assent._client.state import SyncedWallet

__all__ = [
    "Balance",
    "Freshness",
    "History",
    "HistoryEntry",
    "UnfinishedPayment",
    "Utxo",
    "balance",
    "freshness",
    "history",
    "utxos",
]


class Freshness(Struct, frozen=True):
    """How current a wallet's data is.

    Attributes:
        height: the last block that was scanned, or None before the first sync.
        tip_time: the Unix time of the newest block, or None if the backend is unreachable.
        trouble: why the backend is unreachable.
    """

    height: int | None
    tip_time: int | None
    trouble: str


class Balance(Struct, frozen=True):
    """A wallet's funds. `waiting_sats` need more confirmations before they can be spent."""

    wallet: str
    ready_sats: int
    waiting_sats: int


class Utxo(Struct, frozen=True):
    """An unspent output. `coin` is its outpoint, and `promised` is True while a pending payment reserves it."""

    coin: str
    sats: int
    address: str
    label: str
    frozen: bool
    confirmations: int
    ready: bool
    promised: bool


class HistoryEntry(Struct, frozen=True):
    """A transaction. `sats` is its net effect on the balance, and `height` is None while it is unconfirmed."""

    txid: str
    sats: int
    fee_sats: int | None
    height: int | None
    time: int
    label: str


class UnfinishedPayment(Struct, frozen=True):
    """A payment that has not reached the network. `state` is `asked` or `signed`."""

    txid: str
    state: str


class History(Struct, frozen=True):
    """A wallet's transactions, oldest first. `unsent` has the txids that are not known to have been broadcast."""

    entries: tuple[HistoryEntry, ...]
    unfinished: tuple[UnfinishedPayment, ...]
    unsent: frozenset[str]
    summaries: dict[str, str]
    """The payee and amount of each unfinished payment, by txid."""


def freshness(wallet: SyncedWallet) -> Freshness:
    """Return how far the wallet is synced."""
    height, tip = wallet.book.height, wallet.tip
    return Freshness(height if height >= 0 else None, None if tip is None else tip.time_s, wallet.trouble)


def balance(wallet: SyncedWallet) -> Balance:
    """Return the wallet's balance as of the last sync."""
    return Balance(wallet.known.wallet.charter.name, *wallet.book.totals())


def utxos(wallet: SyncedWallet) -> tuple[Utxo, ...]:
    """Return the wallet's UTXOs. A UTXO that has no label takes the label of its address."""
    reserved, frozen, public = wallet.payments.promised(), wallet.labels.frozen(), wallet.known.wallet.public
    labels = wallet.labels.of("addr") | wallet.labels.of("output")
    return tuple(
        Utxo(
            coin=(outpoint := str(held.coin.outpoint)),
            sats=held.coin.amount_sats,
            address=(address := public.address(held.coin.path)),
            label=labels.get(outpoint) or labels.get(address, ""),
            frozen=outpoint in frozen,
            confirmations=held.confirmations,
            ready=held.ripe,
            promised=held.coin.outpoint in reserved,
        )
        for held in wallet.book.coins()
    )


def history(wallet: SyncedWallet) -> History:
    """Broadcast any payment that an interrupted command left signed, then return the wallet's transactions."""
    broadcast_leftovers(wallet)
    labels = wallet.labels.of("tx")
    entries = tuple(
        HistoryEntry(
            txid=(txid := tx.txid[::-1].hex()),
            sats=tx.change_sats,
            fee_sats=tx.fee_sats,
            height=tx.height or None,
            time=tx.at_s,
            label=labels.get(txid, ""),
        )
        for tx in wallet.book.history()
    )
    payments = {pending.txid[::-1].hex(): pending for pending in wallet.payments.unfinished()}
    return History(
        entries,
        tuple(UnfinishedPayment(txid, pending.state.value) for txid, pending in payments.items()),
        frozenset(unsent[::-1].hex() for unsent in wallet.payments.unsent()),
        {txid: summarise(wallet, pending) for txid, pending in payments.items()},
    )

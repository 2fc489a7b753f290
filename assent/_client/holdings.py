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
    """How far a wallet is synced with the chain.

    Attributes:
        height: the height of the last scanned block, or None before the first sync.
        tip_time: the Unix time of the newest block, or None if the chain backend is unreachable.
        trouble: the error message if the chain backend is unreachable, and otherwise "".
    """

    height: int | None
    tip_time: int | None
    trouble: str


class Balance(Struct, frozen=True):
    """A wallet's balance, split into spendable funds (`ready_sats`) and funds that need more confirmations."""

    wallet: str
    ready_sats: int
    waiting_sats: int


class Utxo(Struct, frozen=True):
    """One of a wallet's unspent outputs.

    `coin` is the outpoint. `ready` is True if it has enough confirmations to spend. `promised` is True if an
    unfinished payment is going to spend it.
    """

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
    """A payment that is not broadcast yet. `state` is `asked` while it awaits signatures, and then `signed`."""

    txid: str
    state: str


class History(Struct, frozen=True):
    """A wallet's transactions (`entries`, oldest first) and its unfinished payments.

    `unsent` holds the txids of signed transactions that may never have been broadcast.
    """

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

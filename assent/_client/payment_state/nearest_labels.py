"""Gives each coin and each transaction its nearest label, for every list and for coin selection.

Each function makes a fixed number of queries, which read only the rows that it is asked about.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence

from assent._client.payment_state.labels import transaction_labels
from assent._client.payment_state.ledger import Ledger
from chain.source import ChainTx
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.payments import PaymentRecord
from taproot import CHANGE, Coin, OutPoint, WalletPath, script_to_address

__all__ = ["coin_labels", "history_labels", "payment_records"]

_MAX_JOINED = 3

_PAYMENTS = """
SELECT a.txid, p.body FROM payment_attempt a CROSS JOIN payment_record p ON p.id = a.payment WHERE a.txid IN ({})
"""

_SOURCES = """
SELECT s.txid, s.vout, c.txid, c.vout, sats, branch, place FROM coin_source s CROSS JOIN coin c
    ON c.txid = source_txid AND c.vout = source_vout WHERE s.txid IN ({})
"""

_COINS = "SELECT txid, vout, sats, branch, place FROM coin WHERE txid IN ({}) ORDER BY txid, vout"

_SPENDS = "SELECT txid, raw FROM tx WHERE txid IN ({}) AND EXISTS (SELECT 1 FROM spend WHERE by = tx.txid)"


def coin_labels(ledger: Ledger, coins: Sequence[Coin], *, with_notes: bool = True) -> list[str]:
    """Return each coin's label, or else its address's, or its transaction's, or its payment's note, or "".

    Change keeps the label of the coins that it comes from, and takes that of its payment only if they have none.
    Selection leaves the notes out: a service with a note on each payout could otherwise never join its change.
    """
    given = ledger.labels.of_coins(coins)
    unlabelled = [coin for coin, label in zip(coins, given, strict=True) if not label]
    sources = _sources(ledger, [coin for coin in unlabelled if coin.path.branch == CHANGE])
    of_source = dict(zip(sources, ledger.labels.of_coins(list(sources.values())), strict=True))
    txids = {coin.outpoint.txid for coin in (*unlabelled, *sources.values())}
    of_txid = _labels_or_notes(ledger, txids) if with_notes else transaction_labels(ledger, txids)

    def derived(point: OutPoint) -> str:
        source = sources.get(point)
        inherited = "" if source is None else of_source[point] or of_txid.get(source.outpoint.txid)
        return inherited or of_txid.get(point.txid, "")

    return [label or derived(coin.outpoint) for coin, label in zip(coins, given, strict=True)]


def history_labels(
    ledger: Ledger, txids: Collection[bytes], records: Mapping[bytes, PaymentRecord]
) -> dict[bytes, str]:
    """Return each transaction's label, or else those of what it pays: a deposit's coins, or a spend's only payee.

    `records` are the transactions' payments. A payee's name there is not repeated as a label.
    """
    if not ledger.labels.has_any():
        return {}
    labels = transaction_labels(ledger, txids)
    unlabelled = [txid for txid in txids if txid not in labels]
    spends = dict(ledger.book.rows_among(_SPENDS, unlabelled))
    deposited, change = list[Coin](), set[OutPoint]()
    for txid, vout, sats, branch, index in ledger.book.rows_among(_COINS, unlabelled):
        if txid not in spends:
            deposited.append(Coin(OutPoint(txid, vout), sats, WalletPath(branch, index)))
        elif branch == CHANGE:
            change.add(OutPoint(txid, vout))
    payees = dict(_only_payees(ledger, spends, change))
    points = [*(coin.outpoint for coin in deposited), *payees]
    texts = [*ledger.labels.of_coins(deposited), *ledger.labels.of_outputs(payees)]
    found = defaultdict[bytes, list[str]](list)
    for point, text in zip(points, texts, strict=True):
        outputs = records[point.txid].outputs if point.txid in records else ()
        if text and all(output.name != text for output in outputs):
            found[point.txid].append(text)
    return labels | {txid: _joined(texts) for txid, texts in found.items()}


def payment_records(ledger: Ledger, txids: Collection[bytes]) -> Iterator[tuple[bytes, PaymentRecord]]:
    """Yield each of these txids that belongs to a payment, with that payment's record."""
    for txid, body in ledger.book.rows_among(_PAYMENTS, txids):
        # The record was checked when it was indexed, and checking thousands again would be slow.
        yield txid, decode(body, PaymentRecord)


def _labels_or_notes(ledger: Ledger, txids: set[bytes]) -> dict[bytes, str]:
    labels = transaction_labels(ledger, txids)
    return labels | {txid: record.note for txid, record in payment_records(ledger, txids - labels.keys())}


def _sources(ledger: Ledger, change: Sequence[Coin]) -> dict[OutPoint, Coin]:
    """Return the coin whose label each of these change coins inherits."""
    rows = ledger.book.rows_among(_SOURCES, {coin.outpoint.txid for coin in change})
    return {
        OutPoint(heir_txid, heir_vout): Coin(OutPoint(txid, vout), sats, WalletPath(branch, index))
        for heir_txid, heir_vout, txid, vout, sats, branch, index in rows
    }


def _only_payees(
    ledger: Ledger, spends: dict[bytes, bytes], change: set[OutPoint]
) -> Iterator[tuple[OutPoint, str]]:
    """Yield the output and the address of each of these raw transactions that pays one output besides change."""
    for txid, raw in spends.items():
        outputs = enumerate(ChainTx.read(raw).pays if raw else ())
        paid = [(vout, script) for vout, (script, _) in outputs if OutPoint(txid, vout) not in change]
        if len(paid) == 1:
            [(vout, script)] = paid
            yield OutPoint(txid, vout), script_to_address(script, ledger.book.wallet.network) or ""


def _joined(texts: Sequence[str]) -> str:
    distinct = list(dict.fromkeys(texts))
    more = f" and {len(distinct) - _MAX_JOINED:,} more" if len(distinct) > _MAX_JOINED else ""
    return ", ".join(distinct[:_MAX_JOINED]) + more

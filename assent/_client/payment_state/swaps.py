"""Connects payments to the wallet's Lightning swaps: loads what is known of a swap, and restores a lost one."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from assent._client.payment_state.database.index import PaymentIndex
from assent._client.payment_state.database.tables import TABLES
from assent._client.payment_state.database.unrecorded import Fact, lay_out_facts, note_fact, recorded_provider
from assent._client.payment_state.rules.model import Lockup, Payment
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.swaps import StoredSwap, Swaps
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.wallets.wallet import Wallet
from taproot import Network, PsbtRefused, Spend, read_spend
from taproot.lightning.swap_fields import may_have_swap

__all__ = ["has_unfinished_swaps", "load_lockups", "restore_swaps", "take_swaps", "unconfirmed_lockup_sats"]


def load_lockups(swaps: Swaps, payment: Payment) -> tuple[Lockup, ...]:
    """Return what is known of each swap that a payment funds."""
    has_proof = any(may_have_swap(attempt.record.psbt) for attempt in payment.paying)
    if payment.record.kind is not PaymentKind.INVOICE and not has_proof:
        return ()
    offers = (offer for output in payment.record.outputs for offer in swaps.at(output.script))
    return tuple(_lockup(swaps, offer) for offer in offers)


def _lockup(swaps: Swaps, offer: StoredSwap) -> Lockup:
    # One preimage unlocks every swap of the invoice.
    siblings = swaps.of(offer.swap.invoice)
    return Lockup(
        swap_id=offer.id,
        timeout=offer.swap.timeout,
        expires_ms=offer.swap.invoice.expires_s * 1000,
        is_abandoned=swaps.report(offer).reports_failure,
        funded_by=frozenset(point.txid for sibling in siblings for point in swaps.lockups(sibling)),
        preimage=max(sibling.preimage for sibling in siblings),
        is_claimed=any(map(swaps.claims_without_receipt, siblings)),
        refunded_at=swaps.refunded_at(offer),
    )


def unconfirmed_lockup_sats(book: WalletDb, swaps: Swaps) -> int:
    """Return what the wallet's unconfirmed transactions pay to swaps that have no preimage yet."""
    if swaps.is_empty:
        return 0
    return sum(
        sats
        for tx in book.own_unconfirmed()
        for script, sats in tx.pays
        if any(not offer.preimage for offer in swaps.at(script))
    )


def has_unfinished_swaps(book: WalletDb, swaps: Swaps) -> bool:
    """Return True if a swap may need a refund some day, also one that the next sync will restore."""
    query = "SELECT 1 FROM swap_psbt UNION ALL SELECT 1 FROM unrestored_swap LIMIT 1"
    return swaps.may_need_refund() or bool(book.rows(query))


def take_swaps(book: WalletDb, encoded_terms: Iterable[bytes]) -> list[StoredSwap]:
    """Act as `Swaps.take`, and make the records of the new swaps due."""
    swaps = Swaps(book)
    book.lay_out(TABLES)
    lay_out_facts(book)
    with book.writing() as db:
        added = swaps.take(encoded_terms)
        for offer in added:
            note_fact(db, Fact.SWAP_TAKEN, offer.script, is_due=True)
    return added


def restore_swaps(
    book: WalletDb, index: PaymentIndex, swaps: Swaps, wallet: Wallet, *, is_synced: bool
) -> None:
    """Store the swaps that newly indexed records fund, refund or name, so that they survive the loss of the database.

    A regtest chain is often started again, so there this waits for a sync, and skips the swaps of other chains.
    """
    is_regtest = book.wallet.network is Network.REGTEST
    if is_regtest and not is_synced:
        return
    receive, change = wallet.next_indexes
    for height, psbt, is_own in book.rows("SELECT height, psbt, is_own FROM swap_psbt ORDER BY height"):
        with book.writing() as db:
            with suppress(PsbtRefused):
                spend = read_spend(psbt, book.wallet, next_receive=receive, next_change=change)
                if not is_regtest or _is_of_this_chain(book, swaps, spend):
                    _restore(book, index, swaps, spend, is_own=is_own)
            db.execute("DELETE FROM swap_psbt WHERE height = ?", (height,))
    for script, terms in book.rows("SELECT script, terms FROM unrestored_swap ORDER BY rowid"):
        with book.writing() as db:
            if not is_regtest or book.rows("SELECT 1 FROM tx WHERE instr(raw, ?) LIMIT 1", script):
                swaps.take([terms])
            db.execute("DELETE FROM unrestored_swap WHERE script = ?", (script,))


def _is_of_this_chain(book: WalletDb, swaps: Swaps, spend: Spend) -> bool:
    return book.raw(spend.txid) is not None or any(
        book.raw(coin.outpoint.txid) is not None
        or (coin.refund is not None and swaps.of(coin.refund.invoice))
        for coin in spend.inputs
    )


def _restore(book: WalletDb, index: PaymentIndex, swaps: Swaps, spend: Spend, *, is_own: bool) -> None:
    """Store the swaps of one PSBT. Only a PSBT that this client drafted is believed about the offer's height."""
    for coin in spend.inputs:
        if coin.refund is not None:
            swaps.keep(coin.refund, coin.amount_sats)
    if spend.is_refund:
        swaps.store_refund(spend.txid)
    payment = index.load(index.owner(spend.txid) or b"")
    for output, swap in spend.swaps:
        offer = swaps.keep(swap, output.amount_sats, offered_at=output.said_height if is_own else 0)
        url, provider_id = recorded_provider(book, offer.script)
        if is_own and url and not offer.provider:
            swaps.keep(swap, output.amount_sats, url, output.said_height, provider_id)
        if payment is not None and payment.settled is not None:
            swaps.store_preimage(offer, payment.settled.preimage)

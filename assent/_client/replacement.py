"""Raise the fee of an unconfirmed payment, or cancel it, with a replacement transaction (RBF)."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from assent._client.coin_selection import explaining_shortfall
from assent._client.fees import Fee, choose_rate, terms_of
from assent._client.payment import begin
from assent._client.reservations import reservation_advice
from assent._client.session import ClientSession
from assent._client.state import SyncedWallet
from chain.source import ChainTx
from cluster.errors import UsageError
from cluster.walletdb.database import HistoryEntry
from cluster.walletdb.payment_key import PaymentKey, Purpose
from cluster.walletdb.payments import PendingPayment
from policy.profile.wording import shown
from taproot import Coin, Payment
from taproot.choose import Draft, Terms, send_all, spend_with

__all__ = ["begin_bump", "begin_cancel"]

_RELAY_KVB = 1_000
"""The fee rate that a replacement pays for its own relay, on top of the original's fee (BIP 125, rule 4)."""


@dataclass(frozen=True, slots=True)
class _Original:
    """An unconfirmed payment of this wallet that is to be replaced. `outputs` leaves out the change."""

    txid: bytes
    coins: Sequence[Coin]
    outputs: Sequence[Payment]
    fee_sats: int
    vsize: int

    def pays_less_than(self, rate_kvb: int) -> bool:
        """Return True if this transaction's fee rate is below `rate_kvb`."""
        return rate_kvb * self.vsize > self.fee_sats * 1000


def begin_bump(client: ClientSession, wallet: SyncedWallet, txid_prefix: str, fee: Fee) -> PendingPayment:
    """Prepare an RBF transaction that raises the fee of an unconfirmed payment, and store it as a pending
    payment.

    The original is the newest unconfirmed payment whose txid starts with `txid_prefix`. If a fee bump of it is
    already stored, that is resumed. Call `settle` to sign and broadcast the result.
    """
    return _replacement(client, wallet, _find_original(wallet, txid_prefix), Purpose.BUMP, fee)


def begin_cancel(client: ClientSession, wallet: SyncedWallet, txid_prefix: str, fee: Fee) -> PendingPayment:
    """Prepare an RBF transaction that cancels an unconfirmed payment by sending its coins back to this wallet.

    The original is the newest unconfirmed payment whose txid starts with `txid_prefix`. The cancellation is
    stored, or resumed if it already exists. Call `settle` to sign and broadcast the result.
    """
    return _replacement(client, wallet, _find_original(wallet, txid_prefix), Purpose.CANCEL, fee)


def _replacement(
    client: ClientSession, wallet: SyncedWallet, original: _Original, purpose: Purpose, fee: Fee
) -> PendingPayment:
    earlier = wallet.payments.replacing(original.txid, cancels=purpose is Purpose.CANCEL)
    # If the original is itself a replacement that peers dropped, a higher explicit rate replaces it in turn.
    is_raised = fee.rate_kvb is not None and original.pays_less_than(fee.rate_kvb)
    if earlier is None or (earlier.txid == original.txid and is_raised):
        return _begin_new(client, wallet, original, purpose, fee)
    return earlier


def _begin_new(
    client: ClientSession, wallet: SyncedWallet, original: _Original, purpose: Purpose, fee: Fee
) -> PendingPayment:
    _check_no_dependent_payment(wallet, original)
    stored = wallet.payments.of(original.txid)
    leaf = "" if stored is None else stored.leaf
    offline = stored is not None and wallet.payments.is_offline(stored)
    terms = terms_of(wallet, choose_rate(wallet, fee), leaf, offline=offline)
    key = PaymentKey(purpose, (original.txid.hex(),), leaf)
    if stored is not None and purpose is Purpose.BUMP:
        key = stored.meant  # a bumped payment is still the same payment
    with explaining_shortfall(wallet, original.coins):
        if purpose is Purpose.BUMP:
            draft = _draft_bump(wallet, original, terms, everything=key.sweeps)
        else:
            draft = send_all(terms, original.coins, terms.wallet.script(terms.change))
    _check_fee_increase(original, terms, draft)
    pending = begin(client, wallet, str(key), draft, replaces=original.txid)
    if offline:
        wallet.payments.note_offline(pending)
    return pending


def _find_original(wallet: SyncedWallet, txid_prefix: str) -> _Original:
    unconfirmed = [
        entry for entry in wallet.book.history() if not entry.height and entry.fee_sats is not None
    ]
    matches = [entry for entry in unconfirmed if entry.txid[::-1].hex().startswith(txid_prefix.lower())]
    if not matches:
        which = f" whose txid starts with {shown(txid_prefix, 64)}" if txid_prefix else ""
        raise UsageError(
            f"this wallet has no unconfirmed payment{which}; see `assent history`{reservation_advice(wallet)}",
            code="no-unconfirmed-payment",
        )
    return _read_original(wallet, matches[-1])


def _read_original(wallet: SyncedWallet, entry: HistoryEntry) -> _Original:
    raw = wallet.book.raw(entry.txid)
    assert raw is not None  # every transaction of the history is stored
    assert entry.fee_sats is not None  # the fee of an outgoing transaction is known
    tx = ChainTx.read(raw)
    coins = [coin for outpoint in tx.spends if (coin := wallet.book.coin(outpoint)) is not None]
    change = wallet.book.own_change(tx.txid)
    outputs = [Payment(script, amount) for vout, (script, amount) in enumerate(tx.pays) if vout not in change]
    return _Original(tx.txid, coins, outputs, entry.fee_sats, tx.vsize)


def _draft_bump(wallet: SyncedWallet, original: _Original, terms: Terms, *, everything: bool) -> Draft:
    """Rebuild the `original` transaction with a higher fee, adding inputs only if its own cannot cover that fee."""
    if everything or not original.outputs:
        script = original.outputs[0].script if original.outputs else terms.wallet.script(terms.change)
        return send_all(terms, original.coins, script)
    descendants = wallet.book.with_descendants(original.txid)
    spare = [held.coin for held in wallet.spendable() if held.coin.outpoint.txid not in descendants]
    return spend_with(terms, original.coins, spare, original.outputs)


def _check_fee_increase(original: _Original, terms: Terms, draft: Draft) -> None:
    """Raise UsageError unless the replacement has a higher fee rate and pays the old fee plus its own relay fee."""
    min_sats = original.fee_sats + -(-draft.vsize * _RELAY_KVB // 1000)
    if draft.fee_sats < min_sats or not original.pays_less_than(terms.rate_kvb):
        min_kvb = max(-(-min_sats * 1000 // draft.vsize), original.fee_sats * 1000 // original.vsize) + 1
        raise UsageError(
            f"the fee is too low for a replacement; pay {-(-min_kvb // 100) / 10:.1f}sat/vB or more",
            code="replacement-fee-too-low",
        )


def _check_no_dependent_payment(wallet: SyncedWallet, original: _Original) -> None:
    """Raise UsageError if a later payment spends an output of the original, since a replacement would evict both."""
    descendants = wallet.book.with_descendants(original.txid) - {original.txid}
    for entry in wallet.book.history():
        if (
            entry.txid in descendants
            and entry.fee_sats is not None
            and entry.change_sats + entry.fee_sats < 0
        ):
            raise UsageError(
                "replacing this payment would undo a later payment that spends its change; "
                f"bump or cancel {entry.txid[::-1].hex()} instead",
                code="dependent-payment",
            )

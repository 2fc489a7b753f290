"""Take back the coins of a Lightning swap that the provider never claimed.

The nodes sign a transaction that spends the swap's timeout script path to a change address of the wallet.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from msgspec import Struct

from assent._client.events import Broadcast, report_payment
from assent._client.fees import Fee, choose_rate
from assent._client.lightning.status import next_step
from assent._client.payments.drafting import read_payment
from assent._client.session import ClientSession
from assent._client.signing import obtain_signature
from assent._client.state import SyncedWallet
from chain.source import ChainFault, ChainTx
from cluster.errors import ChainError, Refused, UsageError, Waiting
from cluster.walletdb.swaps import StoredSwap, locked_by
from taproot import CHANGE, OutPoint, SignedTransaction, WalletPath
from taproot.build import build_refund
from taproot.swap_fields import MOST_SWAPS

__all__ = ["Refund", "refund_coins", "refund_swap"]


class Refund(Struct, frozen=True):
    """A signed refund of the swap `id`. If `sent` is False, the user must broadcast `transaction` (hex)."""

    id: str
    txid: str
    refund_height: int
    sent: bool
    transaction: str


def refund_swap(
    client: ClientSession,
    wallet: SyncedWallet,
    swap_id: str,
    lockups: Sequence[ChainTx],
    fee: Fee,
    wait_s: float,
) -> Refund:
    """Return the coins of a Lightning swap to the wallet, after the provider failed to claim them.

    `lockups` are the transactions that paid into the swap. Pass an empty list to look them up on the chain. An
    explicit rate in `fee` builds a new refund transaction, which replaces any earlier refund.

    Raises Waiting if the swap has not timed out yet.
    """
    offer = wallet.sync_swap(wallet.swaps.named(swap_id))
    coins, height = _refundable(wallet, offer, lockups), offer.swap.timeout
    if wallet.source is not None and wallet.book.height < height:
        raise Waiting(
            f"the refund is valid from block {height:_}, and the newest block is {wallet.book.height:_}; "
            f"run `assent swap refund {offer.id}` again then",
            code="refund-locked",
        )
    if fee.rate_kvb is not None:
        offer = replace(offer, refund=b"")
    signed = refund_coins(client, wallet, offer, coins, fee, wait_s)
    return Refund(offer.id, signed.txid_hex, height, wallet.source is not None, signed.tx.hex())


def refund_coins(
    client: ClientSession,
    wallet: SyncedWallet,
    offer: StoredSwap,
    locked: Mapping[OutPoint, int],
    fee: Fee,
    wait_s: float,
) -> SignedTransaction:
    """Have the nodes sign a transaction that returns a swap's `locked` coins to the wallet.

    The transaction is broadcast if the chain backend is reachable. It is not added to the balance until it
    confirms, because until then the swap provider can still claim the coins.
    """
    psbt = _refund_psbt(client, wallet, offer, locked, fee)
    subject = read_payment(wallet, psbt, "")
    report_payment(client.progress, subject.spend)
    try:
        signed = obtain_signature(client, subject, timeout_s=max(1, int(wait_s)), life_s=24 * 3600).final
    except Refused:
        wallet.swaps.store_refund(offer, b"")
        raise
    assert signed is not None  # a FROST wallet has no external co-signer
    if wallet.source is not None:
        _broadcast(wallet, offer, signed)
    return signed


def _refund_psbt(
    client: ClientSession, wallet: SyncedWallet, offer: StoredSwap, locked: Mapping[OutPoint, int], fee: Fee
) -> bytes:
    """Return a PSBT that refunds a swap's `locked` coins.

    The stored PSBT is reused if it spends the same coins. Otherwise a new PSBT is built and stored.
    """
    coins = dict(sorted(locked.items(), key=lambda coin: -coin[1])[:MOST_SWAPS])
    if offer.refund:
        inputs = read_payment(wallet, offer.refund, "").spend.inputs
        if {coin.outpoint for coin in inputs} == coins.keys():
            return offer.refund
    change, rate_kvb = WalletPath(CHANGE, wallet.next_change(wallet.ledger.state())), choose_rate(wallet, fee)
    try:
        psbt = build_refund(wallet.known.wallet.public, offer.swap, coins, change, rate_kvb)
    except ValueError as error:
        raise UsageError(f"{error}; use a lower fee rate", code="refund-fee-too-high") from None
    wallet.swaps.store_refund(offer, psbt)
    return psbt


def _broadcast(wallet: SyncedWallet, offer: StoredSwap, signed: SignedTransaction) -> None:
    wallet.disconnect()  # the connection may have gone stale while the owners decided
    wallet.sync()
    try:
        wallet.online().send(signed.tx)
    except ChainFault as fault:
        raise ChainError(
            f"the refund is signed, but is not known to be on the network: {fault}; "
            f"run `assent swap refund {offer.id}` to retry, with a higher fee rate if needed",
            code="refund-not-broadcast",
        ) from None
    wallet.progress(Broadcast(signed.txid_hex))


def _refundable(wallet: SyncedWallet, offer: StoredSwap, lockups: Sequence[ChainTx]) -> dict[OutPoint, int]:
    """Return the unspent coins of the swap with their amounts. Raise if there are none."""
    if not all(locked_by(tx, offer) for tx in lockups):
        raise UsageError(
            f"the given transaction pays nothing to the address of swap {offer.id}", code="swap-not-funded"
        )
    spent = wallet.swaps.spent(offer)
    given = {coin: sats for tx in lockups for coin, sats in locked_by(tx, offer).items() if coin not in spent}
    if coins := given if lockups else wallet.swaps.refundable(offer):
        return coins
    if wallet.source is None and not lockups:
        raise ChainError(
            f"cannot reach the chain backend to find the swap's coins: {wallet.trouble}",
            code="lockup-unknown",
        )
    if wallet.swaps.claims_without_receipt(offer):
        raise ChainError(
            f"swap {offer.id} has nothing to refund: {next_step(wallet, offer)}",
            code="claimed-without-receipt",
        )
    raise ChainError(
        f"swap {offer.id} has no confirmed coins to refund; its state is {wallet.swaps.state(offer)}",
        code="nothing-to-refund",
    )

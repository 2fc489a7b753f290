"""The way back out of a swap: a quorum signs the refund leaf, to the wallet's own change."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from assent._client.events import Broadcast, SpendPrepared
from assent._client.payment import understood
from assent._client.session import ClientSession
from assent._client.signing import obtain_signature
from assent._client.state import SyncedWallet
from chain.source import ChainFault
from cluster.errors import ChainError, Refused, UsageError
from cluster.walletdb.payments import ASKED_FOR_S
from cluster.walletdb.swaps import Offered
from taproot import CHANGE, OutPoint, SignedTransaction, WalletPath
from taproot.build import build_refund
from taproot.swap_fields import MOST_SWAPS

__all__ = ["refunded"]


def refunded(
    client: ClientSession,
    found: SyncedWallet,
    one: Offered,
    locked: Mapping[OutPoint, int],
    rate: Callable[[], int],
    wait_s: float,
) -> SignedTransaction:
    """Have these coins' refund signed, and send it where the chain is reached; `rate` gives sat/kvB for a new one.

    It stays out of the wallet's book until a block has it: until then the provider may still claim.
    """
    coins = dict(sorted(locked.items(), key=lambda coin: -coin[1])[:MOST_SWAPS])
    psbt = one.refund
    if (
        not psbt
        or {coin.outpoint for coin in understood(client, found, psbt, "").spend.inputs} != coins.keys()
    ):
        try:
            psbt = build_refund(
                found.known.wallet.public, one.swap, coins, WalletPath(CHANGE, found.next_change()), rate()
            )
        except ValueError as wrong:
            raise UsageError(f"{wrong}: name a lower --fee") from None
        found.swaps.keep_refund(one, psbt)
    try:
        signed = _signed(client, found, psbt, wait_s)
    except Refused:
        found.swaps.keep_refund(one, b"")
        raise
    if found.source is not None:
        found.hang_up()  # owners may have taken long
        found.follow()
        try:
            found.online().send(signed.tx)
        except ChainFault as fault:
            raise ChainError(
                f"the refund is signed, but is not known to be on the network: {fault}; "
                f"repeat the command, or raise the fee with `assent swap refund {one.id} --fee RATE`"
            ) from None
        client.progress(Broadcast(signed.txid_hex))
    return signed


def _signed(client: ClientSession, found: SyncedWallet, psbt: bytes, wait_s: float) -> SignedTransaction:
    subject = understood(client, found, psbt, "")
    client.progress(SpendPrepared(subject.spend))
    final = obtain_signature(client, subject, timeout_s=max(1, int(wait_s)), life_s=ASKED_FOR_S).final
    assert final is not None  # a FROST wallet has no external co-signer
    return final

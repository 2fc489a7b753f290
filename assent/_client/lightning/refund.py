"""The way back out of a swap: a quorum signs the refund leaf, to the wallet's own change."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from assent._client.payment import understood
from assent._client.session import ClientSession
from assent._client.state import SyncedWallet
from assent.cli.sign import ask
from chain.source import ChainFault
from cluster.devices.asked import same_request
from cluster.errors import ChainError, Refused, UsageError
from cluster.process.device_connection import now
from cluster.walletdb.payments import ASKED_FOR_S
from cluster.walletdb.swaps import Offered
from policy.profile.spend_words import describe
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
        client.call.output.talk(f"broadcast: {signed.txid_hex}")
    return signed


def _signed(client: ClientSession, found: SyncedWallet, psbt: bytes, wait_s: float) -> SignedTransaction:
    subject = understood(client, found, psbt, "")
    for line in describe(subject.spend):
        client.call.output.talk(f"  {line}")
    earlier = same_request(client.asked_before(subject.spend), subject, now().wall_ms)
    if earlier is not None and earlier.signed is not None:
        return SignedTransaction(earlier.subject.finalise(earlier.signed), subject.spend.txid)
    view, _ = ask(client, subject, earlier, max(1, int(wait_s)), ASKED_FOR_S)
    assert view.final is not None  # a FROST wallet has no co-signer
    return view.final

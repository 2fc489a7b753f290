"""Earlier payments, found again after the wallet's file was lost."""

from __future__ import annotations

from assent._client.session import ClientSession
from assent._client.state import SyncedWallet
from cluster.requests.subject import Subject
from cluster.walletdb.payments import meant_by, paying
from taproot import Payment

__all__ = ["store"]


def store(client: ClientSession, found: SyncedWallet) -> None:
    """Where the wallet's file was lost, this client's records still tell what it asked for and may yet be mined."""
    if not found.payments.is_empty:
        return
    asked = client.requests_for({one.coin.outpoint.txid for one in found.book.coins()})
    subjects = [one.subject for one in asked if one.subject.wallet.wallet_id == found.known.wallet.wallet_id]
    for paid in (output for one in subjects for output in one.spend.outputs):
        if paid.swap is not None:
            found.swaps.keep(paid.swap, paid.amount_sats)
    found.payments.store(
        (_meant(one), one.psbt, one.spend.txid, [coin.outpoint for coin in one.spend.inputs])
        for one in subjects
    )


def _meant(subject: Subject) -> str:
    paid = [one for one in subject.spend.outputs if one.path is None or not one.path.branch]
    if len(paid) == 1 and paid[0].swap is not None:
        return meant_by(paid[0].swap.invoice)
    return paying([Payment(one.script_pubkey, one.amount_sats) for one in paid], leaf=subject.route.name)

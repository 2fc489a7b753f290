"""Rebuild the list of earlier payments after the wallet's database was lost."""

from __future__ import annotations

from assent._client.session import ClientSession
from assent._client.state import SyncedWallet
from cluster.requests.subject import Subject
from cluster.walletdb.payments import invoice_key, onchain_key
from taproot import Payment

__all__ = ["restore_payments"]


def restore_payments(client: ClientSession, wallet: SyncedWallet) -> None:
    """Rebuild the list of pending payments after the wallet's database was lost, so that a retry cannot pay
    twice.

    The payments that could still confirm are recovered from the signing requests that the client has logged.
    Nothing is done if the database already has payments.
    """
    if not wallet.payments.is_empty:
        return
    wallet_id = wallet.known.wallet.wallet_id
    requests = client.requests_for({held.coin.outpoint.txid for held in wallet.book.coins()})
    subjects = [request.subject for request in requests if request.subject.wallet.wallet_id == wallet_id]
    for output in (output for subject in subjects for output in subject.spend.outputs):
        if output.swap is not None:
            wallet.swaps.keep(output.swap, output.amount_sats)
    wallet.payments.store(
        (
            _payment_key(subject),
            subject.psbt,
            subject.spend.txid,
            [coin.outpoint for coin in subject.spend.inputs],
        )
        for subject in subjects
    )


def _payment_key(subject: Subject) -> str:
    paid = [output for output in subject.spend.outputs if output.path is None or not output.path.branch]
    if len(paid) == 1 and paid[0].swap is not None:
        return invoice_key(paid[0].swap.invoice)
    return onchain_key(
        [Payment(output.script_pubkey, output.amount_sats) for output in paid], leaf=subject.route.name
    )

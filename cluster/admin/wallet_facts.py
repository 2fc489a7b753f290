"""Summarize a wallet in the form that every role shares."""

from __future__ import annotations

from cluster.admin.replies import WalletShown
from cluster.messages.states import Stage
from cluster.wallets.wallet import Wallet


def wallet_facts(wallet: Wallet, stage: str) -> WalletShown:
    """Return a wallet's public data. The descriptor, which reveals addresses, is withheld until the wallet is
    complete.
    """
    charter = wallet.charter
    complete = stage == Stage.COMPLETE
    return WalletShown(
        name=charter.name,
        wallet_id=charter.wallet_id.hex(),
        network=charter.network,
        stage=stage,
        t=charter.t,
        n=charter.n,
        cosigners=len(charter.cosigners),
        leaves=tuple(leaf.name for leaf in charter.leaves),
        scheme=f"{charter.scheme} {charter.spec}",
        wallet_key=wallet.public.key.key.public_key.hex(),
        chain_code=wallet.public.key.key.chain_code.hex(),
        recovery_data=wallet.recovery_data.hex(),
        descriptor=wallet.public.descriptor() if complete else None,
        next_receive=wallet.next_receive,
        next_change=wallet.next_change,
    )

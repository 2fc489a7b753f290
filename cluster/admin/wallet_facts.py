"""Summarize a wallet's public data in one format for nodes, coordinators and clients."""

from __future__ import annotations

from cluster.admin.control.status_replies import WalletShown
from cluster.protocol.messages.states import Stage
from cluster.protocol.wallets.wallet import Wallet


def wallet_facts(wallet: Wallet, stage: str, *, is_moved: bool = False) -> WalletShown:
    """Return a wallet's public data. The descriptor is withheld until every owner has confirmed a backup copy."""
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
        share_epoch=1 if wallet.holders is None else wallet.holders.number,
        is_moved=is_moved,
    )

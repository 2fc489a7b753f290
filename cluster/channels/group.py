"""Describes a channel wallet to the pure channel code."""

from __future__ import annotations

from cluster.wallets.channel_wallet import channel_spec
from cluster.wallets.wallet import Wallet
from lightning.group import Group


def group_of(wallet: Wallet) -> Group:
    """Return the public facts of a channel wallet. Raise ValueError for any other wallet."""
    charter = wallet.charter
    spec = channel_spec(charter)
    if spec is None:
        raise ValueError(f"{charter.name} is not a channel wallet")
    xpub = wallet.public.key.key
    members = tuple(member.identity for member in charter.members)
    return Group(
        charter.network, charter.wallet_id, xpub.public_key, xpub.chain_code, charter.t, spec.f, members
    )

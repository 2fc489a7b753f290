"""Gives the wallets that a policy file names their ids, where no running node does that itself."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from assent.node import Node
from cluster.errors import StateError
from cluster.io.settings.files import profile_of_texts
from cluster.signer.judge.profiles import Texts
from cluster.signer.judge.wallet_ids import with_ids
from policy.profile.named_wallets import REFERENCE, NamedWallet

__all__ = ["require_wallet_ids", "wallets_in", "with_ids_at", "with_ids_of"]


def wallets_in(texts: Texts) -> tuple[NamedWallet, ...]:
    """Return the wallets that a valid profile names."""
    is_named = REFERENCE.search(texts.text + texts.base)
    return profile_of_texts(texts.text, texts.base).named_wallets if is_named else ()


def with_ids_of(wallets: Iterable[NamedWallet], texts: Texts) -> Texts:
    """Return a profile with the ids of these wallets. A name that two of them have stays as it is."""
    known = {wallet for wallet in wallets if wallet.has_id}
    counts = Counter(wallet.name for wallet in known)
    by_name = {wallet.name: wallet for wallet in known if counts[wallet.name] == 1}
    return Texts(with_ids(texts.text, by_name), with_ids(texts.base, by_name), texts.payees)


def with_ids_at(node: Node, texts: Texts) -> Texts:
    """Return a profile with the ids of a running node's wallets."""
    return with_ids_of(node.our_wallets(), texts) if wallets_in(texts) else texts


def require_wallet_ids(texts: Texts) -> None:
    """Raise StateError if a profile names a wallet without its id."""
    for wallet in (wallet for wallet in wallets_in(texts) if not wallet.has_id):
        raise StateError(
            f"the id of {wallet} is unknown here; use a running node that has this wallet, or write "
            f"{wallet}#ID as `assent policy show` prints it",
            code="invalid-policy",
        )

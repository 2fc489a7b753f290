"""Writes the id of each wallet that a new policy names into its text. It loads only for such a policy."""

from __future__ import annotations

import re
from collections.abc import Iterable

from cluster.protocol.payees.known_wallets import KnownWallets
from policy.profile.named_wallets import NamedWallet

__all__ = ["resolved", "with_ids"]


def resolved(
    named: Iterable[NamedWallet], known: KnownWallets, active: Iterable[NamedWallet]
) -> dict[str, NamedWallet]:
    """Return by name the wallets for a policy's references that lack an id. Raise ValueError if one is not ours.

    A wallet that an `active` policy names is not checked again, so that losing it holds up no tightening.
    """
    earlier, by_name = set(active), dict[str, NamedWallet]()
    for wallet in named:
        if wallet.has_id and any(wallet in {it, NamedWallet(it.id)} for it in earlier):
            continue
        same = [it for it in earlier if not wallet.has_id and it.name == wallet.name]
        others = set(known.called(wallet.name)) - earlier
        is_kept = len(same) == 1 and not any(known.name_of(other.id) for other in others)
        if not is_kept and known.roster is None:
            raise ValueError(
                f"only a running node that has {wallet.word} can add it to its policy; set it there"
            )
        result = same[0] if is_kept else known.resolve(wallet)
        if not wallet.has_id:
            by_name[wallet.name] = result
    return by_name


def with_ids(text: str, wallets: dict[str, NamedWallet]) -> str:
    """Return a profile's text with the ids of these wallets after their names."""
    return re.sub(
        r"(?<![\w-])wallet:([a-z0-9-]+)(?![\w#-])", lambda match: str(wallets.get(match[1], match[0])), text
    )

"""The destinations that a proposed change of a policy concerns, as every consent screen shows them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import groupby

from msgspec import Struct

from policy.profile.named_wallets import NamedWallet

__all__ = ["DestinationShown", "PayeeFileNeeded", "WalletNames", "destination_lines", "wallet_shown"]

WalletNames = Callable[[bytes], str]
"""Returns the name that this device itself knows for the wallet with an id, or "" if that is not one of ours."""


class DestinationShown(Struct, frozen=True, omit_defaults=True):
    """A destination that a policy change adds, removes or uses in another way.

    Attributes:
        to: an address, `node:KEY`, `script:HEX`, a descriptor with its indexes, a wallet, or a keyword like `anyone`.
        change: `added`, `removed`, or `moved` if both policies name it.
        now_in: the tiers, deny rules, rescue and lists that name it only in the new policy.
        no_longer_in: those that name it only in the old policy.
        unverified_name: the proposer's comment beside it or name for a wallet, which no digest covers.
    """

    to: str
    change: str
    now_in: list[str]
    no_longer_in: list[str]
    unverified_name: str | None = None


class PayeeFileNeeded(Struct, frozen=True):
    """A payee file that this device must be given before it consents, since only its digest is announced."""

    name: str
    digest: str

    def __str__(self) -> str:
        return f"the payee file {self.name} with the digest {self.digest[:16]}"


def wallet_shown(wallet_id: bytes, names: WalletNames) -> str:
    """Return a wallet's id in full, with the name that this device knows for it, or else with a warning."""
    wallet = NamedWallet(wallet_id, names(wallet_id))
    return str(wallet) if wallet.name else f"{wallet} (NOT one of our wallets, as far as this device knows)"


def destination_lines(destinations: Iterable[DestinationShown]) -> Iterator[str]:
    """Yield one line for each destination, under a heading that says which rules use it."""
    for heading, group in groupby(destinations, _heading):
        yield heading
        for destination in group:
            name = destination.unverified_name
            yield f"  {destination.to}" + (f'  (the proposer calls it "{name}")' if name else "")


def _heading(destination: DestinationShown) -> str:
    uses = (("now in", destination.now_in), ("no longer in", destination.no_longer_in))
    return (
        "; ".join([destination.change, *(f"{words} {', '.join(rules)}" for words, rules in uses if rules)])
        + ":"
    )

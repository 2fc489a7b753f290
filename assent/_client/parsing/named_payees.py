"""Finds the payee that a name means: the label of an address, or another wallet of the client."""

from __future__ import annotations

from typing import Protocol

from assent._client.payment_state.database.contacts import Contacts
from cluster.errors import UsageError
from cluster.protocol.inputs.destinations import Destination, read_destination
from cluster.protocol.inputs.likeness import name_looks
from policy.profile.named_wallets import WALLET
from policy.profile.wording import shown
from taproot import Network

__all__ = ["Wallets", "named_destination", "payee_or_wallet", "removed_name"]


class Wallets(Protocol):
    """The other wallets of a client."""

    @property
    def key(self) -> str | None:
        """The idempotency key of the payment, if it has one."""

    def names(self) -> list[str]:
        """Return their names."""

    def script(self, name: str, sats: int) -> bytes:
        """Return the script at which one gets this amount. Raise UsageError if it cannot be paid."""


def payee_or_wallet(text: str, network: Network, where: str) -> Destination:
    """Read an address, a link or `wallet:NAME`. A wallet has no script yet, and that text as its label."""
    if text.strip().startswith(WALLET):
        return Destination(b"", label=text.strip())
    return read_destination(text, network, where)


def named_destination(
    name: str, network: Network, labels: Contacts, wallets: Wallets | None
) -> Destination | None:
    """Return the payee with exactly this name, or None. Raise UsageError if another's name looks the same."""
    addresses, quoted = labels.addresses_named(name), shown(name, 100)
    is_own = bool(addresses) and labels.is_own(addresses[0])
    alike = [it for it in (wallets.names() if wallets else ()) if name_looks(it) == name_looks(name)]
    if name in alike:
        listing = labels.listing().items()
        listed_as = (to for to, it in listing if it and name_looks(it) == name_looks(name))
        addresses = [to for to in {*labels.addresses_like(name), *listed_as} if not to.startswith(WALLET)]
    elif is_own:  # a token or a phone can set such a label
        raise UsageError(
            f"`{quoted}` is the label of one of this wallet's own addresses; to pay yourself, give the address",
            code="unknown-payee",
        )
    elif not addresses:
        if labels.was_removed(name):
            raise removed_name(name)
        return None
    meanings = [*(WALLET + it for it in alike), *sorted(addresses)]
    if len(meanings) > 1:
        listed = " and ".join(shown(it, 100) for it in meanings[:3]) + (" and more" if meanings[3:] else "")
        raise UsageError(
            f"`{quoted}` can mean {listed}, whose names look the same; give the one to pay instead",
            code="ambiguous-payee",
        )
    if alike:
        return Destination(b"", label=meanings[0])
    return Destination(
        read_destination(meanings[0], network, f"the address labelled {quoted}").script, label=name
    )


def removed_name(name: str) -> UsageError:
    """Return the error for the name of a payee that the nodes have removed."""
    return UsageError(
        f"{shown(name, 100)} was removed as a payee, so it cannot be paid by name; "
        "propose it again with `assent policy allow`",
        code="unknown-payee",
    )

"""The control requests about proposals to all nodes, with their replies. `Decide` answers a proposal."""

from __future__ import annotations

from typing import Annotated

from msgspec import Struct, ValidationError, convert, to_builtins

from cluster.admin.control.pending import AmountsProposed, PayeeProposed, Proposed, RemovalProposed
from cluster.admin.control.request_fields import Json, Text
from cluster.admin.control.requests import Request
from cluster.errors import UsageError
from cluster.protocol.messages.changes.payees import ChangedPart, ChangedParts

__all__ = [
    "GetOurWallets",
    "GetPayeeNames",
    "ListPayees",
    "OurWallets",
    "PayeeList",
    "PayeeNames",
    "ProposePayee",
    "FindPayee",
    "PayeeFound",
    "ProposeAmounts",
    "RemovePayee",
]


class PayeeList(Struct, frozen=True):
    """The proposals that are pending at a node, or wait for its owner."""

    payees: list[Proposed]


class PayeeNames(Struct, frozen=True):
    """The name of each address that enough of a wallet's nodes have added by a proposal.

    `why_not` says why the proposal with the name that was asked about cannot be paid by it, if there is one.
    `removed` has the addresses that were removed, and are not listed again.
    """

    names: dict[str, str]
    why_not: str = ""
    removed: tuple[str, ...] = ()


class ListPayees(Request[PayeeList], frozen=True, tag="payees"):
    """List the open proposals to all nodes."""


class GetPayeeNames(Request[PayeeNames], frozen=True, tag="payee-names"):
    """Get the names of a wallet's added payees. `about` is a name that was not among them."""

    wallet: Text
    about: Text = ""


class OurWallets(Struct, frozen=True):
    """The name, by id, of each wallet that a node counts as ours."""

    names: dict[str, str]


class GetOurWallets(Request[OurWallets], frozen=True, tag="our-wallets"):
    """Get the wallets that a policy can name."""


class ProposePayee(Request[PayeeProposed], frozen=True, tag="propose-payee"):
    """Propose a payee to all nodes, and consent to it. `addresses` are separated by spaces."""

    needs_proof = True
    addresses: Text
    name: Text
    wallet: Text


class PayeeFound(Struct, frozen=True, omit_defaults=True):
    """The addresses that a removal would take away, and the payee's name if it has one."""

    addresses: list[str]
    name: str
    ends: dict[str, str] = {}  # the titles, by id, of the waiting changes and proposals that it would end


class FindPayee(Request[PayeeFound], frozen=True, tag="find-payee"):
    """Find the payee with this name, address, offer, node key or descriptor, to remove it."""

    payee: Text
    wallet: Text


class RemovePayee(Request[RemovalProposed], frozen=True, tag="remove-payee"):
    """Remove a payee that `FindPayee` has found from all nodes. `addresses` are separated by spaces."""

    needs_proof = True
    addresses: Text
    name: Text
    wallet: Text


def _parts(request: Json, key: str) -> tuple[ChangedPart, ...]:
    try:
        return convert(request.get(key), ChangedParts)
    except ValidationError:
        raise UsageError(f"{key} must be the parts in a reply to `amounts`", code="invalid-field") from None


class ProposeAmounts(Request[AmountsProposed], frozen=True, tag="propose-amounts"):
    """Propose to all nodes the `parts` that `GetAmounts` has returned for this wallet, and consent to them."""

    needs_proof = True
    parts: Annotated[tuple[ChangedPart, ...], _parts]
    wallet: Text

    def to_json(self) -> dict[str, object]:
        """Return the JSON object to send."""
        return super().to_json() | {"parts": to_builtins(self.parts)}

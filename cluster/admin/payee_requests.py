"""The control requests about proposed payees, with their replies. `Decide` answers a proposal."""

from __future__ import annotations

from msgspec import Struct

from cluster.admin.pending import PayeeProposed
from cluster.admin.request_fields import Text
from cluster.admin.requests import Request

__all__ = ["GetPayeeNames", "ListPayees", "PayeeList", "PayeeNames", "ProposePayee"]


class PayeeList(Struct, frozen=True):
    """The proposals of payees that are pending at a node, or wait for its owner."""

    payees: list[PayeeProposed]


class PayeeNames(Struct, frozen=True):
    """The name of each address that enough of a wallet's nodes have added by a proposal.

    `why_not` says why the proposal with the name that was asked about cannot be paid by it, if there is one.
    """

    names: dict[str, str]
    why_not: str = ""


class ListPayees(Request[PayeeList], frozen=True, tag="payees"):
    """List the open proposals of payees."""


class GetPayeeNames(Request[PayeeNames], frozen=True, tag="payee-names"):
    """Get the names of a wallet's added payees. `about` is a name that was not among them."""

    wallet: Text
    about: Text = ""


class ProposePayee(Request[PayeeProposed], frozen=True, tag="propose-payee"):
    """Propose a payee to all nodes, and consent to it. `addresses` are separated by spaces."""

    needs_proof = True
    addresses: Text
    name: Text
    wallet: Text

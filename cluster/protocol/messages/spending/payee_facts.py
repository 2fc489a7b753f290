"""What a request claims about the payee of an output, and what a device knows about that payee."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Count

MAX_CLAIM_CHARS = 255
MAX_OUTPUTS_NAMED = 3_200
MAX_PAYEE_BYTES = 520

NAME_LISTED = "payee-name-listed"
"""The code with which a node refuses a listed payee's name on another address."""

_Text = Annotated[str, Meta(max_length=MAX_CLAIM_CHARS)]
_Payee = Annotated[bytes, Meta(max_length=MAX_PAYEE_BYTES)]


class ClaimedName(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """What the requester calls the payee of an output. With `has_moved`, it says that the address has changed."""

    output: Count
    name: _Text
    has_moved: bool = False


ClaimedNames = Annotated[tuple[ClaimedName, ...], Meta(max_length=MAX_OUTPUTS_NAMED)]


class PayeeStatus(StrEnum):
    """What a payee is to one device. The values appear in output that scripts parse."""

    OURS = "ours"
    REMOVED = "removed"
    LISTED = "listed"
    CONTACT = "contact"  # the owner has named it on this device; no node reports that
    PAID = "paid"
    LOOK_ALIKE = "look-alike"
    NEW = "new"
    UNCONFIRMED = "unconfirmed"  # an approver's device lacks the verdicts of two nodes
    REPLACED = "replaced"  # only of an `OtherPayee`: its approved payment was then replaced or stopped


class OtherPayee(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A known payee that an output could be mistaken for. `payee` is empty for a wallet, or if it is unconfirmed."""

    status: PayeeStatus
    payee: _Payee
    name: _Text


class Recognition(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """What one device knows about the payee of an output.

    Attributes:
        times: how many earlier payments count, the last of which was at the Unix time `last_s`.
        name: that of the wallet, the listed payee or the contact. It never comes from the request.
        is_unusual: the payee gets far more or less than the last times. It last got `last_sats`, unless that is 0.
        namesake: the known payee that has the claimed name, if that is another one.
        resembles: the known payee whose address this one imitates.
    """

    status: PayeeStatus
    times: Count = 0
    last_s: Annotated[int, Meta(ge=0, lt=10**10)] = 0
    name: _Text = ""
    is_unusual: bool = False
    last_sats: Annotated[int, Meta(ge=0, le=2**53)] = 0
    namesake: OtherPayee | None = None
    resembles: OtherPayee | None = None


Recognitions = Annotated[tuple[Recognition, ...], Meta(max_length=MAX_OUTPUTS_NAMED)]

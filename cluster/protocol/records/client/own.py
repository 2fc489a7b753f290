"""A client's records of its owner's labels, and of whether programs and other devices may use it."""

from __future__ import annotations

from enum import StrEnum

from cluster.protocol.messages.types import Bytes16, Bytes32
from cluster.protocol.records.log import Body


class LabelRecord(Body, frozen=True):
    """The label and the flag that `ref`, of the BIP 329 type `kind`, has from now on. With neither, it is removed."""

    kind: str
    ref: str
    label: str
    spendable: bool | None


class PayeeForgotten(Body, frozen=True):
    """The payments so far no longer make this payee known."""

    script: bytes


class ProgramsHeld(Body, frozen=True):
    """This client was recovered, newly enabled or replaces another, so it knows no earlier keys or unpaid addresses."""


class ProgramsResumed(Body, frozen=True):
    """The owner has set the next address of this record's wallet, and accepts that earlier keys are forgotten."""


class BehindSign(StrEnum):
    """What has shown that a client may run from an old copy of its log."""

    SPEND = "unrecorded-spend"
    REQUEST = "unrecorded-request"
    STOP = "unrecorded-stop"
    QUARANTINE = "node-quarantined"
    STOLEN = "key-stolen"
    STORE_LEFT = "store-left"
    SET_ASIDE = "records-set-aside"


class ClientBehind(Body, frozen=True):
    """This client seems to be an old copy. In all its wallets, programs and the payments that are open now are held."""

    sign: BehindSign


class ClientSucceeded(Body, frozen=True):
    """This client is taking a new key. The log so far is that of the identity key `predecessor`."""

    predecessor: Bytes32


class WithdrawalsSigned(Body, frozen=True):
    """The key `identity` has signed a statement for each recent withdrawal of a request in the log so far."""

    identity: Bytes32


class MissedSpend(Body, frozen=True):
    """Another copy of this client has requested a transaction. `outputs` omits change, and `payments` are held."""

    txid: Bytes32
    outputs: tuple[tuple[bytes, int], ...]
    payments: tuple[Bytes16, ...]


class PaymentReleased(Body, frozen=True):
    """A payment is no longer held. `imported` is the id of the imported payment whose spend has paid it, or empty."""

    payment: Bytes16
    imported: bytes


class DevicesAllowed(Body, frozen=True):
    """Whether devices may do more than read at the wallet service, and the nodes that may pay, or None for all.

    `is_chosen` is True if the owner said so, and False if it follows from the coordinator on the client's device.
    The last record of each sort counts: a payer must be in both, and the owner's `may_act` wins.
    """

    may_act: bool
    payers: tuple[str, ...] | None
    is_chosen: bool


OWN_KINDS: dict[str, type[Body]] = {
    "label": LabelRecord,
    "payee-forgotten": PayeeForgotten,
    "programs-held": ProgramsHeld,
    "programs-resumed": ProgramsResumed,
    "client-behind": ClientBehind,
    "client-succeeded": ClientSucceeded,
    "withdrawals-signed": WithdrawalsSigned,
    "missed-spend": MissedSpend,
    "payment-released": PaymentReleased,
    "devices-allowed": DevicesAllowed,
}

"""What nodes and coordinators sign while a key is dealt to new holders.

Each statement has a `topic`: the id of the resharing proposal, or for a `WalletCopy` that of the target.
"""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Ack, Bytes32, Bytes64, Count, Millis
from cluster.protocol.wallets.origin import MAX_HOLDERS

StatementIds = Annotated[tuple[Bytes32, ...], Meta(min_length=1, max_length=MAX_HOLDERS)]


class Contributed(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=4):
    """An old holder's contribution, which deals its share to the new holders."""

    topic: Bytes32
    contribution: Annotated[bytes, Meta(max_length=4096)]


class DealersChosen(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=5):
    """A coordinator's choice of t `Contributed` statements, so that all new holders sign the same transcript."""

    topic: Bytes32
    contributions: StatementIds


class Certified(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=6):
    """A new holder has checked its share from these `Contributed` statements, and signs their transcript."""

    topic: Bytes32
    contributions: StatementIds
    transcript: Bytes32
    certificate: Bytes64


class Accused(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=7):
    """A new holder's proof that the `Contributed` statement with the id `contribution` gave it a wrong share."""

    topic: Bytes32
    contribution: Bytes32
    accusation: Annotated[bytes, Meta(min_length=98, max_length=98)]


class Declined(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=8):
    """A new holder's reason for not signing: it has lost records, or has another wallet of that name or index."""

    topic: Bytes32
    reason: Literal["forgot", "conflict"]


class WalletCopy(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=9):
    """A dealer's copy of the wallet as it was made, for a newcomer, with the address use that the dealer knows."""

    topic: Bytes32
    charter: bytes
    recovery_data: bytes
    acks: Annotated[tuple[Ack, ...], Meta(max_length=MAX_HOLDERS)]
    next_receive: Count
    next_change: Count
    made_ms: Millis


Dealing = Contributed | DealersChosen | Certified | Accused | Declined | WalletCopy

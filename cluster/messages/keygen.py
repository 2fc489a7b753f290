"""Messages of key generation: the proposal, the owners' consents, the ChillDKG messages and the result."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.messages.types import MAX_NODES, Ack, Bytes32, Code, Count, SignedMessage


class KeygenRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's proposal for a new wallet, as the exact bytes of its charter."""

    charter: Annotated[bytes, Meta(max_length=32 * 1024)]


class KeygenPropose(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's KeygenRequest, relayed by the coordinator."""

    request: SignedMessage


class KeygenConsent(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's statement that its owner compared the charter's fingerprint and approved it."""

    charter_digest: Bytes32


class KeygenStart(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's signal to start key generation, with every owner's signed consent in charter order."""

    consents: Annotated[tuple[SignedMessage, ...], Meta(min_length=1, max_length=MAX_NODES)]


class KeygenMessage(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """One serialised ChillDKG message: a participant's first or second, the coordinator's first, or blame data."""

    message: Annotated[bytes, Meta(max_length=64 * 1024)]


class KeygenCertificate(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """ChillDKG's second coordinator message, plus the recovery data for a node that has lost its session state."""

    message: Annotated[bytes, Meta(max_length=64 * 1024)]
    recovery_data: Annotated[bytes, Meta(max_length=64 * 1024)]


class KeygenFault(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A failed ChillDKG step: the reason, and the member indexes of any suspects.

    A suspicion is only the sender's claim. A code ending in `-or-coordinator` means that the coordinator may be
    at fault instead.
    """

    code: Code
    culprits: Annotated[tuple[Count, ...], Meta(max_length=MAX_NODES)]


class RecoveryAck(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's signature on a new wallet and its first addresses, confirming that its owner has verified a backup."""

    ack: Ack


class KeygenFinal(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The recovery data and every member's acknowledgement. Addresses may be shown only after this message."""

    recovery_data: Annotated[bytes, Meta(max_length=64 * 1024)]
    acks: Annotated[tuple[Ack, ...], Meta(min_length=1, max_length=MAX_NODES)]

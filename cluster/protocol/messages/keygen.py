"""Messages of key generation: the proposal, the owners' consents, the ChillDKG messages and the result."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import MAX_NODES, Ack, Bytes32, Code, Count, SignedMessage


class KeygenRequest(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's proposal for a new wallet, as the exact bytes of its charter, and the id of any that it succeeds."""

    charter: Annotated[bytes, Meta(max_length=32 * 1024)]
    succeeds: Bytes32 | None = None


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
    """A message of the key generation protocol (ChillDKG), as opaque bytes. The header's kind names the step."""

    message: Annotated[bytes, Meta(max_length=64 * 1024)]


class KeygenCertificate(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The coordinator's final key generation (ChillDKG) message. `recovery_data` lets a node that lost state finish."""

    message: Annotated[bytes, Meta(max_length=64 * 1024)]
    recovery_data: Annotated[bytes, Meta(max_length=64 * 1024)]


class KeygenFault(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A report that key generation failed. `code` is the reason, and `culprits` are the suspected members'
    indexes.

    The accusation is unproven. If `code` ends in `-or-coordinator`, the coordinator may be at fault instead.
    """

    code: Code
    culprits: Annotated[tuple[Count, ...], Meta(max_length=MAX_NODES)]


class RecoveryAck(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's receipt that its owner verified the wallet backup. It signs the new wallet and its first addresses."""

    ack: Ack


class KeygenFinal(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The end of wallet creation, with all members' receipts for verified backups. Only now may addresses be shown."""

    recovery_data: Annotated[bytes, Meta(max_length=64 * 1024)]
    acks: Annotated[tuple[Ack, ...], Meta(min_length=1, max_length=MAX_NODES)]

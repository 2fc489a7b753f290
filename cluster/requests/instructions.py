"""Signing and verification of instructions, with which a client authorises its own wallet service to act.

An instruction has the form of a message so that an unlocked terminal can have it signed. No role may send it.
"""

from __future__ import annotations

from cluster.messages.codec import BadMessage, Identity, open_inner, seal_message
from cluster.messages.instructions import Instruction
from cluster.messages.kinds import NO_ID, PROTOCOL_VERSION, Header, Kind, SignedMessage

__all__ = ["is_instruction", "sign_instruction"]


def sign_instruction(identity: Identity, cluster_id: bytes, wallet_id: bytes, digest: bytes) -> SignedMessage:
    """Sign `digest` as a client's instruction for one wallet. Raise ValueError unless each value has 32 bytes."""
    if not len(cluster_id) == len(wallet_id) == len(digest) == 32:
        raise ValueError("an instruction's cluster id, wallet id and digest must have 32 bytes each")
    return seal_message(_header(identity.public, cluster_id, wallet_id), Instruction(digest), identity)


def is_instruction(
    signed: SignedMessage, client: bytes, cluster_id: bytes, wallet_id: bytes, digest: bytes
) -> bool:
    """Return True if the identity key `client` signed `digest` as an instruction for this wallet, at any time."""
    try:
        message = open_inner(signed, Kind.INSTRUCTION)
    except BadMessage:
        return False
    return (message.header, message.body) == (_header(client, cluster_id, wallet_id), Instruction(digest))


def _header(client: bytes, cluster_id: bytes, wallet_id: bytes) -> Header:
    return Header(
        version=PROTOCOL_VERSION,
        kind=Kind.INSTRUCTION,
        cluster_id=cluster_id,
        wallet_id=wallet_id,
        request_id=NO_ID,
        session_id=NO_ID,
        sender=client,
        addressee=NO_ID,
        boot_id=bytes(16),
        sequence=0,
        expires_at_ms=0,
    )

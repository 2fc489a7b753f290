"""Signing and verification of instructions, with which a client authorises its own wallet service to act.

An instruction has the form of a message so that an unlocked terminal can have it signed. No role may send it.
"""

from __future__ import annotations

from cluster.protocol.messages.codec import BadMessage, Identity, open_inner, seal_message
from cluster.protocol.messages.kinds import NO_ID, PROTOCOL_VERSION, Header, Kind, SignedMessage
from cluster.protocol.messages.spending.intent import Instruction

__all__ = ["is_instruction", "sign_instruction"]

_NEVER_MS = 2**48 - 1
"""The expiry of a lasting instruction. A node signs nothing for an unlocked terminal that expires so late."""


def sign_instruction(
    identity: Identity, cluster_id: bytes, wallet_id: bytes, digest: bytes, *, lasting: bool = False
) -> SignedMessage:
    """Sign `digest` as a client's instruction for one wallet. Raise ValueError unless each value has 32 bytes.

    A `lasting` instruction authorises future payments, so it needs the key itself and not just an unlocked terminal.
    """
    if not len(cluster_id) == len(wallet_id) == len(digest) == 32:
        raise ValueError("an instruction's cluster id, wallet id and digest must have 32 bytes each")
    return seal_message(
        _header(identity.public, cluster_id, wallet_id, lasting=lasting), Instruction(digest), identity
    )


def is_instruction(
    signed: SignedMessage,
    client: bytes,
    cluster_id: bytes,
    wallet_id: bytes,
    digest: bytes,
    *,
    lasting: bool = False,
) -> bool:
    """Return True if the identity key `client` signed `digest` as an instruction for this wallet, at any time."""
    try:
        message = open_inner(signed, Kind.INSTRUCTION)
    except BadMessage:
        return False
    header = _header(client, cluster_id, wallet_id, lasting=lasting)
    return (message.header, message.body) == (header, Instruction(digest))


def _header(client: bytes, cluster_id: bytes, wallet_id: bytes, *, lasting: bool) -> Header:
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
        expires_at_ms=_NEVER_MS if lasting else 0,
    )

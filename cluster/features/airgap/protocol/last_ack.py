"""Lets an air-gapped signer that confirms its backup last complete the wallet in the same run.

Both marks are session ids, which no release reads in these two kinds of message.
"""

from __future__ import annotations

from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind

OTHERS_ACKS = b"others-acks".ljust(32, b"\0")
"""Marks a `KeygenFinal` that has every acknowledgement but its addressee's."""

HAS_ALL_ACKS = b"has-all-acks".ljust(32, b"\0")
"""Marks the `RecoveryAck` of a signer that needs no further bundle."""


def has_others_acks(message: Message) -> bool:
    """Return True for the message that brings the other members' acknowledgements."""
    return (message.header.kind, message.header.session_id) == (Kind.KEYGEN_FINAL, OTHERS_ACKS)

"""The encoding for data that crosses the air gap: `assent-bundle` | release (1) | kind (1) | content | checksum (4).

No release may change anything but the content, or give an even kind to what a signer writes, since the refusal of
another release is read from the rest.

The checksum only distinguishes damage from forgery. The content is authenticated by signatures or by the
fingerprint that the users compare.
"""

from __future__ import annotations

from hashlib import sha256
from typing import get_args

from msgspec import Struct

from cluster.errors import UsageError
from cluster.features.airgap.encodings.limits import MAGIC
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.release import RELEASE, mismatch_text
from cluster.protocol.messages.types import Bytes32, SignedMessage

_CHECK_BYTES = 4


class BundleEnvelope(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The wrapper in which a coordinator's signed messages (a `Bundle`) travel to an air-gapped signer."""

    bundle: SignedMessage


class AnswerEnvelope(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The wrapper in which an air-gapped signer's signed reply travels back to the coordinator."""

    answer: SignedMessage


class ServerEnvelope(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The wrapper in which a reply from the pairing (cluster setup) server travels to an air-gapped device."""

    meeting: Bytes32
    heard: bytes


class ParticipantEnvelope(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An air-gapped participant's message to the pairing server."""

    said: bytes


class InvitationEnvelope(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An inviter's message to an air-gapped device that joins a running cluster. `meeting` is the invitation's id."""

    meeting: Bytes32
    heard: bytes


class NewcomerEnvelope(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An air-gapped newcomer's message to its inviter."""

    said: bytes


Content = (
    BundleEnvelope
    | AnswerEnvelope
    | ServerEnvelope
    | ParticipantEnvelope
    | InvitationEnvelope
    | NewcomerEnvelope
)
_KINDS: tuple[type[Content], ...] = get_args(Content)
"""The position of a kind is its byte in the encoding."""


def wrap(content: Content) -> bytes:
    """Encode an envelope, for a file or a series of QR codes."""
    body = MAGIC + bytes([RELEASE, _KINDS.index(type(content))]) + encode(content)
    return body + sha256(body).digest()[:_CHECK_BYTES]


def unwrap(data: bytes) -> Content:
    """Decode an envelope. Raise UsageError if it is damaged, malformed or of another release."""
    body, check = data[:-_CHECK_BYTES], data[-_CHECK_BYTES:]
    if not data.startswith(MAGIC):
        raise UsageError("this is not a bundle; create one with `assent offline export`", code="not-a-bundle")
    if len(body) < len(MAGIC) + 2 or sha256(body).digest()[:_CHECK_BYTES] != check:
        raise UsageError("this bundle is damaged or truncated; transfer it again", code="bundle-damaged")
    release, kind = body[len(MAGIC) : len(MAGIC) + 2]
    if release != RELEASE:
        writer = "the air-gapped signer" if kind % 2 else "the online device"
        advice = ", and export a new bundle" if release > RELEASE else " or, if it is upgraded, export again"
        raise UsageError(mismatch_text(writer, release, "this device") + advice, code="other-release")
    try:
        return decode(body[len(MAGIC) + 2 :], _KINDS[kind])
    except (ValueError, IndexError):
        raise UsageError("this bundle was altered; export it again", code="invalid-bundle") from None

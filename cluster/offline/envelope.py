"""A bundle as it crosses the gap: `assent-bundle` | version (1) | what it is (1) | content | checksum (4).

The checksum only tells damage from forgery: what counts in the content is signed, or covered by compared words.
"""

from __future__ import annotations

from hashlib import sha256

from msgspec import Struct

from cluster.airgap.limits import MAGIC
from cluster.errors import UsageError
from cluster.messages.codec import decode, encode
from cluster.messages.types import Bytes32, SignedMessage

BUNDLE_VERSION = 1
_CHECK_BYTES = 4


class There(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A Bundle, on its way to an offline node."""

    bundle: SignedMessage


class Back(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """Its BundleAnswer."""

    answer: SignedMessage


class ServerEnvelope(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What the table of a meeting answers to a device that joins (`cluster.joining.messages.Heard`)."""

    meeting: Bytes32
    heard: bytes


class ParticipantEnvelope(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What that device says to the table."""

    said: bytes


Content = There | Back | ServerEnvelope | ParticipantEnvelope
_KINDS: tuple[type[Content], ...] = (There, Back, ServerEnvelope, ParticipantEnvelope)


def wrap(content: Content) -> bytes:
    """The bytes of a file, or of a series of QR codes."""
    body = MAGIC + bytes([BUNDLE_VERSION, _KINDS.index(type(content))]) + encode(content)
    return body + sha256(body).digest()[:_CHECK_BYTES]


def unwrap(data: bytes) -> Content:
    """What they hold; UsageError in one sentence."""
    body, check = data[:-_CHECK_BYTES], data[-_CHECK_BYTES:]
    if not data.startswith(MAGIC):
        raise UsageError("this is not a bundle: `assent offline export` makes one")
    if len(body) < len(MAGIC) + 2 or sha256(body).digest()[:_CHECK_BYTES] != check:
        raise UsageError("this bundle is damaged or cut short: carry it over again")
    version, kind = body[len(MAGIC) : len(MAGIC) + 2]
    if version != BUNDLE_VERSION or kind >= len(_KINDS):
        raise UsageError("this bundle is of a newer version of Assent: install that one here")
    try:
        return decode(body[len(MAGIC) + 2 :], _KINDS[kind])
    except ValueError:
        raise UsageError("this bundle was altered: export it again") from None

"""What a phone leaves with the first device, so that its passkey or its words bring all of it back."""

from __future__ import annotations

from msgspec import Struct

from cluster.errors import ConfigError, StateError
from cluster.keys.sealed import NONCE_BYTES, seal_with_key, unseal_with_key
from cluster.keys.seed import Seed
from cluster.messages.codec import decode, encode
from cluster.messages.types import Bytes32, Count
from cluster.phone.device import DEVICE_VERSION, DeviceRecord
from curve import tagged_hash

__all__ = ["Papers", "Parcel", "packed", "read_parcel", "unpacked"]

_CONTEXT = b"a phone's papers"


class Papers(Struct, array_like=True, frozen=True):
    """The roster's exact bytes, the backup files, and the policies in force: wallet id, text and base.

    `used` has each wallet's next receive and change index: a node knows its coins only within a gap behind these.
    """

    roster: bytes
    backups: tuple[str, ...] = ()
    policies: tuple[tuple[Bytes32, str, str], ...] = ()
    used: tuple[tuple[Bytes32, Count, Count], ...] = ()


class Parcel(Struct, array_like=True, frozen=True):
    """The device with its seed, sealed under the passkey, and its papers, sealed under the seed."""

    device: DeviceRecord
    papers: bytes


def packed(device: DeviceRecord, papers: Papers, key: bytes) -> bytes:
    """The parcel; the same bytes for the same content, as the nonce comes from key and content."""
    plain = encode(papers)
    nonce = tagged_hash("assent/phone/papers", key, plain)[:NONCE_BYTES]
    return encode(Parcel(device, seal_with_key(key, plain, context=_CONTEXT, nonce=nonce)))


def read_parcel(data: bytes) -> Parcel:
    """Nothing in it is proven before it is unsealed; ConfigError when it makes no sense."""
    try:
        found = decode(data, Parcel)
    except ValueError:
        found = None
    if found is None or found.device.version != DEVICE_VERSION:
        raise ConfigError(
            "what the first device keeps of this phone is damaged: use the 24 words and a backup"
        )
    return found


def unpacked(parcel: Parcel, seed: Seed) -> Papers:
    """The papers; ConfigError when this seed did not seal them."""
    try:
        key = seed.keys(parcel.device.network).sealing_key()
        return decode(unseal_with_key(key, parcel.papers, context=_CONTEXT), Papers)
    except (StateError, ValueError):
        raise ConfigError(
            f"these are not the words of {parcel.device.name}, or what is kept of it was altered"
        ) from None

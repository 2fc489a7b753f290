"""The encrypted backup that a phone stores at the coordinator's gateway. Its passkey or seed phrase restores it."""

from __future__ import annotations

from msgspec import Struct

from cluster.errors import ConfigError, StateError
from cluster.keys.sealed import NONCE_BYTES, seal_with_key, unseal_with_key
from cluster.keys.seed import Seed
from cluster.messages.codec import decode, encode
from cluster.messages.types import Bytes32, Count
from cluster.phone.device import DEVICE_VERSION, DeviceRecord
from curve import tagged_hash

__all__ = ["Papers", "PhoneBackup", "packed", "read_parcel", "unpacked"]

_CONTEXT = b"a phone's papers"


class Papers(Struct, array_like=True, frozen=True):
    """The data needed to restore a phone, except its seed: the roster, wallet backups and active policies.

    Each policy is (wallet id, text, base policy text). `used` has each wallet's next receive and change index,
    because a node recognises its coins only within a gap limit of those indexes.
    """

    roster: bytes
    backups: tuple[str, ...] = ()
    policies: tuple[tuple[Bytes32, str, str], ...] = ()
    used: tuple[tuple[Bytes32, Count, Count], ...] = ()


class PhoneBackup(Struct, array_like=True, frozen=True):
    """An encrypted phone backup: the seed encrypted under the passkey, and `Papers` encrypted under the seed."""

    device: DeviceRecord
    papers: bytes


def packed(device: DeviceRecord, papers: Papers, key: bytes) -> bytes:
    """Encode a phone's backup. Equal content gives equal bytes, because the nonce is derived from key and content."""
    plain = encode(papers)
    nonce = tagged_hash("assent/phone/papers", key, plain)[:NONCE_BYTES]
    return encode(PhoneBackup(device, seal_with_key(key, plain, context=_CONTEXT, nonce=nonce)))


def read_parcel(data: bytes) -> PhoneBackup:
    """Decode a phone's backup, which is unauthenticated until it is decrypted. Raise ConfigError if it is malformed."""
    try:
        parcel = decode(data, PhoneBackup)
    except ValueError:
        parcel = None
    if parcel is None or parcel.device.version != DEVICE_VERSION:
        raise ConfigError(
            "this phone's backup on the first device is damaged; restore from the seed phrase and a backup file",
            code="damaged-phone-backup",
        )
    return parcel


def unpacked(parcel: PhoneBackup, seed: Seed) -> Papers:
    """Decrypt the roster, wallets and policies in a phone's backup. Raise ConfigError if `seed` is the wrong one."""
    try:
        key = seed.keys(parcel.device.network).sealing_key()
        return decode(unseal_with_key(key, parcel.papers, context=_CONTEXT), Papers)
    except (StateError, ValueError):
        raise ConfigError(
            f"this is not the seed phrase of {parcel.device.name}, or its backup was altered",
            code="wrong-seed",
        ) from None

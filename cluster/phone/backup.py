"""A phone's encrypted backup, kept on the coordinator's machine. The passkey or the seed phrase decrypts it."""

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
    """The contents of a phone's backup, apart from its seed: the roster, wallet backups and active policies.

    `policies` holds (wallet id, policy text, parent policy text). `used` holds (wallet id, next receive index,
    next change index), without which a restored node would miss coins beyond its gap limit.
    """

    roster: bytes
    backups: tuple[str, ...] = ()
    policies: tuple[tuple[Bytes32, str, str], ...] = ()
    used: tuple[tuple[Bytes32, Count, Count], ...] = ()


class PhoneBackup(Struct, array_like=True, frozen=True):
    """A phone's encrypted backup. The passkey decrypts the seed in `device`, and the seed decrypts `papers`."""

    device: DeviceRecord
    papers: bytes


def packed(device: DeviceRecord, papers: Papers, key: bytes) -> bytes:
    """Encrypt and encode a phone's backup. The result is deterministic, so an unchanged backup can be recognised."""
    plain = encode(papers)
    nonce = tagged_hash("assent/phone/papers", key, plain)[:NONCE_BYTES]
    return encode(PhoneBackup(device, seal_with_key(key, plain, context=_CONTEXT, nonce=nonce)))


def read_parcel(data: bytes) -> PhoneBackup:
    """Decode a phone's encrypted backup without verifying or decrypting it. Raise ConfigError if it is malformed."""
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

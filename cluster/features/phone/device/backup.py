"""A phone's encrypted backup, kept on the coordinator's machine. The passkey or the seed phrase decrypts it.

A malicious gateway can lose it or return an older policy, so a restored phone shows its limits and their date until
its owner confirms them.
"""

from __future__ import annotations

from contextlib import suppress

from msgspec import Raw, Struct, msgpack

from cluster.errors import ConfigError, StateError
from cluster.features.phone.device.device import DEVICE_VERSION, DeviceRecord
from cluster.protocol.keys.sealed import NONCE_BYTES, seal_with_key, unseal_with_key
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.copies import copied_links
from cluster.protocol.members.history import History
from cluster.protocol.messages.changes.members import Link
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.release import RELEASE, UNNUMBERED, newer_data_text
from cluster.protocol.messages.types import Bytes32, Count
from cluster.protocol.wallets.backup import Links, without_links
from curve import tagged_hash

__all__ = ["Papers", "PhoneBackup", "packed", "read_parcel", "unpacked"]

_CONTEXT = b"a phone's papers"

MAX_LINK_BYTES = 512 * 1024
"""The most bytes of roster links in a phone's backup, which is half of what the gateway stores."""


class Papers(Struct, array_like=True, frozen=True):
    """The contents of a phone's backup, apart from its seed: the roster, wallet backups and active policies.

    `policies` holds (wallet id, policy text, parent policy text). `used` holds (wallet id, next receive index,
    next change index), without which a restored node would miss coins beyond its gap limit.
    """

    roster: bytes
    backups: tuple[str, ...] = ()
    policies: tuple[tuple[Bytes32, str, str], ...] = ()
    used: tuple[tuple[Bytes32, Count, Count], ...] = ()

    @property
    def links(self) -> tuple[Link, ...]:
        """The roster links, parents first."""
        return ()

    def in_epoch(self, history: History) -> Papers:
        """Return these papers with the roster links. They are kept once, and not in each wallet's backup."""
        if not history.links:
            return self
        backups = tuple(without_links(file.encode()).decode() for file in self.backups)
        links = copied_links(history, MAX_LINK_BYTES)
        return _LinkedPapers(self.roster, backups, self.policies, self.used, links)


class _LinkedPapers(Papers, frozen=True):
    links: Links = ()


class PhoneBackup(Struct, array_like=True, frozen=True):
    """A phone's encrypted backup. The passkey decrypts the seed in `device`, and the seed decrypts `papers`."""

    device: DeviceRecord
    papers: bytes
    release: int = UNNUMBERED


class _AnyBackup(Struct, array_like=True, frozen=True):
    """The fields that keep their place in every release."""

    device: Raw
    papers: Raw
    release: int = UNNUMBERED


def packed(device: DeviceRecord, papers: Papers, key: bytes) -> bytes:
    """Encrypt and encode a phone's backup. The result is deterministic, so an unchanged backup can be recognised."""
    plain = encode(papers)
    nonce = tagged_hash("assent/phone/papers", key, plain)[:NONCE_BYTES]
    return encode(PhoneBackup(device, seal_with_key(key, plain, context=_CONTEXT, nonce=nonce), RELEASE))


def read_parcel(data: bytes) -> PhoneBackup:
    """Decode a phone's encrypted backup without verifying or decrypting it. Raise ConfigError if it is malformed."""
    try:
        if (release := msgpack.decode(data, type=_AnyBackup).release) > RELEASE:
            raise ConfigError(
                newer_data_text("this phone's backup", release, "this app"), code="newer-version"
            )
        parcel = decode(data, PhoneBackup)
    except (ValueError, RecursionError):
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
        plain = unseal_with_key(key, parcel.papers, context=_CONTEXT)
        with suppress(ValueError):
            return decode(plain, _LinkedPapers)
        return decode(plain, Papers)
    except (StateError, ValueError):
        raise ConfigError(
            f"this is not the seed phrase of {parcel.device.name}, or its backup was altered",
            code="wrong-seed",
        ) from None

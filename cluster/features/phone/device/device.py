"""The phone's name, role and seed. The seed is encrypted under the owner's passkey."""

from __future__ import annotations

from hmac import compare_digest
from typing import Literal

from msgspec import Struct

from cluster.errors import ConfigError, StateError, WrongPassphrase
from cluster.features.pairing.protocol.participant import OwnIdentity
from cluster.features.pairing.protocol.party import part_of
from cluster.features.pairing.protocol.planning import TREASURER
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.protocol.keys.sealed import NONCE_BYTES, seal_with_key, unseal_with_key
from cluster.protocol.keys.seed import Seed
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.table import read
from cluster.protocol.roster.public_part import write_public_part
from cluster.protocol.roster.roster import Name, NameOrNone, Roster
from curve import tagged_hash

__all__ = [
    "ADMISSION",
    "COORDINATOR",
    "OTHER_GATEWAY",
    "OtherGateway",
    "DEVICE_VERSION",
    "SECRET_BYTES",
    "DeviceRecord",
    "check_own_seed",
    "coordinator_of",
    "other_gateway",
    "device_of",
    "keep_device",
    "keep_seed_hash",
    "me_of",
    "need_device",
    "sealed",
    "stored_roster",
    "unsealed",
]

DEVICE_VERSION = 1
SECRET_BYTES = 32
"""The length of a passkey's PRF output."""

ADMISSION = "admission"
"""The storage key of an agreed change of members that will add this phone."""

COORDINATOR = "coordinator"
"""The storage key of the identity key of the coordinator at `door`. Without it, that is the first of the set-up."""

OTHER_GATEWAY = "other-gateway"
"""The storage key of the `OtherGateway`."""

_DEVICE = "device"
_SEED_HASH = "seed-hash"
_CONTEXT = b"phone seed under a passkey"


class OtherGateway(Struct, array_like=True, frozen=True):
    """The gateway of a second coordinator. It carries only messages."""

    coordinator: bytes
    where: str


class DeviceRecord(Struct, array_like=True, frozen=True):
    """A phone's stored identity: its name, role, encrypted seed (`sealed`) and coordinator gateway address (`door`)."""

    version: int
    role: Literal["node", "person"]
    name: Name
    sealed: bytes
    passkey: bytes
    network: NameOrNone = ""
    door: str = ""


def device_of(journal: Journal) -> DeviceRecord | None:
    """Return the stored identity, or None on a new phone. Raise StateError if it is unreadable."""
    journal.check_release()
    raw = journal.things.get(_DEVICE)
    if not raw:
        return None
    try:
        device = decode(raw, DeviceRecord)
    except ValueError:
        device = None
    if device is None or device.version != DEVICE_VERSION:
        raise StateError(
            "this phone's storage is damaged or from another version; update the app",
            code="unreadable-storage",
        )
    return device


def need_device(journal: Journal) -> DeviceRecord:
    """Return the stored identity. Raise StateError on a new phone."""
    device = device_of(journal)
    if device is None:
        raise StateError("this phone has no key yet", code="no-key")
    return device


def stored_roster(journal: Journal) -> bytes:
    """Return the exact bytes of the first roster, or b"" if this phone is not a member yet."""
    record = next((record for record in journal.records if record.kind == "roster"), None)
    if record is None:
        return b""
    entry = read(record)
    assert isinstance(entry, RosterRecord)
    return entry.roster


def coordinator_of(journal: Journal, roster: Roster) -> bytes:
    """Return the identity key of the coordinator whose gateway this phone uses, or b"" if that has been removed."""
    key = journal.things.get(COORDINATOR) or roster.first.coordinators[0].identity
    return key if roster.coordinator(key) else b""


def other_gateway(journal: Journal, roster: Roster) -> OtherGateway | None:
    """Return the second gateway that this phone connects to, or None if it has none or that has been removed."""
    stored = journal.things.get(OTHER_GATEWAY)
    other = decode(stored, OtherGateway) if stored else None
    return other if other is not None and roster.coordinator(other.coordinator) else None


def keep_device(device: DeviceRecord) -> dict[str, bytes]:
    """Return `device` encoded as a one-entry dict, ready to be written to the phone's key-value storage."""
    return {_DEVICE: encode(device)}


def keep_seed_hash(seed: Seed) -> dict[str, bytes]:
    """Return the storage entry by which `check_own_seed` knows the seed once nothing can decrypt it."""
    return {_SEED_HASH: tagged_hash("assent/phone/seed-hash", seed.expose())}


def check_own_seed(journal: Journal, seed: Seed) -> None:
    """Raise ClusterError unless `seed` is the one that wrote this phone's records.

    The roster cannot tell, because a phone's predecessor and successor have its name.
    """
    stored = journal.things.get(_SEED_HASH)
    if not stored:
        raise StateError(
            "this phone has stored no hash of its seed, so the phrase cannot be checked; restore it on another phone",
            code="key-exists",
        )
    if not compare_digest(stored, keep_seed_hash(seed)[_SEED_HASH]):
        raise ConfigError("this is not the seed phrase of this phone; check the paper", code="wrong-seed")


def sealed(seed: Seed, secret: bytes, world: PhoneHost) -> bytes:
    """Encrypt the seed under the passkey's secret, for storage."""
    return seal_with_key(_key(secret), seed.expose(), context=_CONTEXT, nonce=world.random(NONCE_BYTES))


def unsealed(device: DeviceRecord, secret: bytes) -> Seed:
    """Decrypt the seed, which the caller must wipe. Raise WrongPassphrase if `secret` is from another passkey."""
    try:
        return Seed(unseal_with_key(_key(secret), device.sealed, context=_CONTEXT))
    except StateError:
        raise WrongPassphrase(
            "this secret does not unlock this phone's key; use the one that it was created with",
            code="wrong-passkey",
        ) from None


def me_of(device: DeviceRecord, seed: Seed) -> OwnIdentity:
    """Return the identity with which this phone takes part in a pairing."""
    roles = (TREASURER,) if device.role == "person" else ()
    part = part_of(seed, device.role, device.name, device.network, roles=roles)
    identity = seed.keys(device.network).identity()
    return OwnIdentity(part, write_public_part(part, identity), identity)


def _key(secret: bytes) -> bytes:
    if len(secret) != SECRET_BYTES:
        raise WrongPassphrase(
            f"the secret for this phone's key has {len(secret)} bytes, expected {SECRET_BYTES}"
        )
    return tagged_hash("assent/phone/passkey", secret)

"""Who this phone is: its name and role, and its seed, which only the owner's passkey unseals."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from cluster.errors import StateError, WrongPassphrase
from cluster.joining.participant import Me
from cluster.joining.party import part_of
from cluster.joining.planning import TREASURER
from cluster.keys.sealed import NONCE_BYTES, seal_with_key, unseal_with_key
from cluster.keys.seed import Seed
from cluster.messages.codec import decode, encode
from cluster.phone.world import Journal, World
from cluster.roster.public_part import write_public_part
from cluster.roster.roster import Name, NameOrNone
from curve import tagged_hash

__all__ = [
    "DEVICE_VERSION",
    "SECRET_BYTES",
    "DeviceRecord",
    "device_of",
    "keep_device",
    "me_of",
    "sealed",
    "unsealed",
]

DEVICE_VERSION = 1
SECRET_BYTES = 32
"""What a passkey gives (its PRF output)."""

_DEVICE = "device"
_CONTEXT = b"phone seed under a passkey"


class DeviceRecord(Struct, array_like=True, frozen=True):
    """What a phone is, as it lies in its storage; `door` is where its cluster is reached."""

    version: int
    role: Literal["node", "person"]
    name: Name
    sealed: bytes
    passkey: bytes
    network: NameOrNone = ""
    door: str = ""


def device_of(journal: Journal) -> DeviceRecord | None:
    """Who this is; None on a new phone, StateError where that makes no sense."""
    raw = journal.things.get(_DEVICE)
    if not raw:
        return None
    try:
        found = decode(raw, DeviceRecord)
    except ValueError:
        found = None
    if found is None or found.version != DEVICE_VERSION:
        raise StateError(
            "this phone's storage is of another release, or damaged: take the newest release of the app"
        )
    return found


def keep_device(device: DeviceRecord) -> dict[str, bytes]:
    """What is to be committed of it."""
    return {_DEVICE: encode(device)}


def sealed(seed: Seed, secret: bytes, world: World) -> bytes:
    """The seed as it lies in the phone's storage."""
    return seal_with_key(_key(secret), seed.expose(), context=_CONTEXT, nonce=world.random(NONCE_BYTES))


def unsealed(device: DeviceRecord, secret: bytes) -> Seed:
    """The seed, to be wiped by the caller; WrongPassphrase when this is another passkey's answer."""
    try:
        return Seed(unseal_with_key(_key(secret), device.sealed, context=_CONTEXT))
    except StateError:
        raise WrongPassphrase(
            "this passkey does not open this phone's key: use the one it was made with"
        ) from None


def me_of(device: DeviceRecord, seed: Seed) -> Me:
    """Who sits at the table."""
    roles = (TREASURER,) if device.role == "person" else ()
    part = part_of(seed, device.role, device.name, device.network, roles=roles)
    identity = seed.keys(device.network).identity()
    return Me(part, write_public_part(part, identity), identity)


def _key(secret: bytes) -> bytes:
    if len(secret) != SECRET_BYTES:
        raise WrongPassphrase("a passkey's answer has 32 bytes")
    return tagged_hash("assent/phone/passkey", secret)

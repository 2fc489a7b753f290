"""Reads and writes a member's public key file (its "public part"), from which the roster is built.

The file is self-signed, which detects corruption but not impersonation. To rule out impersonation, owners
compare the finished roster's fingerprint.
"""

from __future__ import annotations

from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct
from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from cluster.protocol.messages.codec import Identity, decode, encode
from cluster.protocol.messages.kinds import Bytes32, Bytes33
from cluster.protocol.messages.types import LISTED_KEYS
from cluster.protocol.roster.roster import (
    MAX_ROLES,
    ROSTER_VERSION,
    ClientEntry,
    CoordinatorEntry,
    Entry,
    Name,
    NameOrNone,
    NodeEntry,
    PersonEntry,
    Reachable,
    Roster,
    RosterError,
    check_roster,
)

__all__ = [
    "FORMAT",
    "HOST_KEYS",
    "PublicPart",
    "entry_of",
    "own_entry",
    "read_public_part",
    "roster_of",
    "write_public_part",
]

FORMAT = "assent-public"
"""The value of the file's `format` field."""

HOST_KEYS = LISTED_KEYS
"""The number of ChillDKG host keys, and of signing keys, that a node publishes. Each wallet uses one of each."""

_DOMAIN = b"assent/public-part/v1\x00"

Role = Literal["node", "coordinator", "client", "person", "viewer"]


class PublicPart(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The name, role and public keys that one member adds to the roster. Fields unused by its role are empty."""

    version: int
    network: Name
    role: Role
    name: Name
    identity: Bytes32
    transport: bytes
    host_pubkeys: Annotated[tuple[Bytes33, ...], Meta(max_length=HOST_KEYS)]
    signing_pubkeys: Annotated[tuple[Bytes33, ...], Meta(max_length=HOST_KEYS)]
    roles: Annotated[tuple[Name, ...], Meta(max_length=MAX_ROLES)]
    endpoint: Annotated[str, Meta(max_length=255)]
    person: NameOrNone


class _File(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The JSON form of a member's name and public keys, with keys in hex."""

    format: str
    version: int
    network: Name
    role: Role
    name: Name
    identity: str
    signature: str
    transport: str = ""
    endpoint: str = ""
    person: NameOrNone = ""
    roles: tuple[Name, ...] = ()
    host_pubkeys: tuple[str, ...] = ()
    signing_pubkeys: tuple[str, ...] = ()


def write_public_part(part: PublicPart, identity: Identity) -> bytes:
    """Serialize a member's name and public keys as a JSON file, signed with the member's identity key."""
    file = _File(
        format=FORMAT,
        version=part.version,
        network=part.network,
        role=part.role,
        name=part.name,
        identity=part.identity.hex(),
        signature=identity.sign(_DOMAIN + encode(part)).hex(),
        transport=part.transport.hex(),
        endpoint=part.endpoint,
        person=part.person,
        roles=part.roles,
        host_pubkeys=tuple(key.hex() for key in part.host_pubkeys),
        signing_pubkeys=tuple(key.hex() for key in part.signing_pubkeys),
    )
    return msgspec.json.format(msgspec.json.encode(file), indent=2) + b"\n"


def read_public_part(data: bytes) -> PublicPart:
    """Parse a member's signed public key file. Raise RosterError if it is corrupt, altered or of another version."""
    try:
        file = msgspec.json.decode(data, type=_File)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise RosterError(f"not a public part file ({error})") from None
    if (file.format, file.version) != (FORMAT, ROSTER_VERSION):
        raise RosterError(
            f"unsupported format {file.format} {file.version}; this program reads {FORMAT} {ROSTER_VERSION}"
        )
    try:
        part = PublicPart(
            version=file.version,
            network=file.network,
            role=file.role,
            name=file.name,
            identity=bytes.fromhex(file.identity),
            transport=bytes.fromhex(file.transport),
            host_pubkeys=tuple(map(bytes.fromhex, file.host_pubkeys)),
            signing_pubkeys=tuple(map(bytes.fromhex, file.signing_pubkeys)),
            roles=file.roles,
            endpoint=file.endpoint,
            person=file.person,
        )
        decode(encode(part), PublicPart)
        entry_of(part)
        VerifyKey(part.identity).verify(_DOMAIN + encode(part), bytes.fromhex(file.signature))
    except BadSignatureError:
        raise RosterError(
            "invalid signature: the public part was altered or copied incorrectly; copy it again"
        ) from None
    except ValueError as error:
        raise RosterError(f"invalid public part ({error})") from None
    return part


def entry_of(part: PublicPart) -> Reachable:
    """Return the roster entry for a member's public keys. Raise ValueError if they are invalid for its role."""
    match part.role:
        case "node":
            if len(part.roles) != 1:
                raise RosterError("a node must have exactly one quorum role")
            return _checked(
                NodeEntry(
                    part.name,
                    part.identity,
                    part.transport,
                    part.host_pubkeys,
                    part.signing_pubkeys,
                    part.roles[0],
                ),
                NodeEntry,
            )
        case "coordinator":
            return _checked(
                CoordinatorEntry(part.name, part.identity, part.transport, part.endpoint), CoordinatorEntry
            )
        case "client":
            return _checked(ClientEntry(part.name, part.identity, part.transport, part.person), ClientEntry)
        case "person":
            return _checked(PersonEntry(part.name, part.identity, part.transport, part.roles), PersonEntry)
        case "viewer":
            return _checked(Reachable(part.name, part.identity, part.transport), Reachable)


def roster_of(parts: tuple[PublicPart, ...], cluster_id: bytes, epoch: int = 1) -> Roster:
    """Build the roster of these parties, sorted by name within each role. Raise RosterError if it is invalid."""
    networks = sorted({part.network for part in parts})
    if len(networks) != 1:
        raise RosterError(
            f"the public parts must be for one network, but are for {len(networks)} networks: {', '.join(networks)}"
        )
    if any(part.role == "viewer" for part in parts):
        raise RosterError("a first roster has no viewers; add them with `assent member add`")
    entries = [entry_of(part) for part in sorted(parts, key=lambda part: part.name)]
    roster = Roster(
        version=ROSTER_VERSION,
        network=networks[0],
        cluster_id=cluster_id,
        epoch=epoch,
        nodes=tuple(entry for entry in entries if isinstance(entry, NodeEntry)),
        coordinators=tuple(entry for entry in entries if isinstance(entry, CoordinatorEntry)),
        clients=tuple(entry for entry in entries if isinstance(entry, ClientEntry)),
        people=tuple(entry for entry in entries if isinstance(entry, PersonEntry)),
    )
    check_roster(roster)
    if not roster.nodes or not roster.coordinators:
        raise RosterError("a roster needs at least one node and one coordinator")
    try:
        return decode(encode(roster), Roster)
    except ValueError as error:
        raise RosterError(f"the roster exceeds a limit ({error})") from None


def own_entry(roster: Roster, part: PublicPart) -> Reachable:
    """Return a member's roster entry. Raise RosterError unless the entry matches the member's public data exactly."""
    if roster.network != part.network:
        raise RosterError(
            f"the roster is for {roster.network}, but this data directory is for {part.network}"
        )
    entry = entry_of(part)
    if entry in roster.everyone:
        return entry
    receiver = roster.receiver(part.identity)
    if receiver and entry == Reachable(receiver.name, receiver.identity, receiver.transport):
        return receiver
    if any(other.identity == part.identity for other in roster.everyone):
        raise RosterError(
            f"the roster's entry for {part.name} differs from its public part; rebuild the roster"
        )
    raise RosterError(f"{part.name} is not in the roster: no entry has its identity key")


def _checked[E: Entry](entry: E, kind: type[E]) -> E:
    """Validate an entry by encoding and decoding it, since only the decoder checks sizes and patterns."""
    return decode(encode(entry), kind)

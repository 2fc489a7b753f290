"""The roster, and the twelve-word fingerprints that people compare to confirm a roster or charter.

A fingerprint is 128 bits of a deliberately slow hash of the canonical MessagePack encoding. It must be that
strong because any collision would let an attacker show different rosters to different people.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import Enum
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Annotated

from mnemonic import Mnemonic
from msgspec import Meta, Struct
from nacl.pwhash import argon2id

from cluster.protocol.messages.types import LISTED_KEYS, MAX_NODES, NO_ID, Bytes32, Bytes33, Count
from curve import Point, lone_child, tagged_hash

if TYPE_CHECKING:
    from frost import ThresholdKey
else:
    ThresholdKey = object  # a command that only reads the roster need not load `frost`

ROSTER_VERSION = 1
"""The format version of the roster and of members' public key files."""

PAIRED_VERSION = 2
"""The version of a roster from `assent start`. Only its first client is in use; the others wait to be enabled."""

WORDS_MEMORY_BYTES = 256 * 1024 * 1024
"""The Argon2id memory cost of a fingerprint. The time cost is 3."""

MAX_ROLES = 8
"""The maximum number of roles of one approver."""

MAX_WALLET_INDEX = 1_000
"""The highest wallet index. A wallet's index selects which of each node's keys the wallet uses."""

NAME = re.compile(r"[a-z0-9][a-z0-9-]{0,30}")
"""The pattern for the name of a party or a wallet."""

Name = Annotated[str, Meta(min_length=1, max_length=31, pattern=r"^[a-z0-9][a-z0-9-]{0,30}\Z")]

NameOrNone = Annotated[str, Meta(max_length=31, pattern=r"^([a-z0-9][a-z0-9-]{0,30})?\Z")]
"""A name, or "" for none."""


class RosterError(ValueError):
    """A roster or charter is invalid."""


class Entry(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A party in the roster: its name and the 32-byte Ed25519 identity key that signs its messages."""

    name: Name
    identity: Bytes32


class Reachable(Entry, frozen=True):
    """A party that connects over the network, with its 32-byte CURVE transport key."""

    transport: Bytes32


class NodeEntry(Reachable, frozen=True):
    """A node in the roster. For each wallet it has one key for key generation (host key) and one MuSig2 signing key."""

    host_pubkeys: Annotated[tuple[Bytes33, ...], Meta(min_length=1, max_length=16)]
    signing_pubkeys: Annotated[tuple[Bytes33, ...], Meta(min_length=1, max_length=16)]
    role: Name


@lru_cache(maxsize=4096)
def _derived_key(last: bytes, index: int) -> bytes:
    return lone_child(Point.from_bytes(last), index)[1].to_bytes()


def wallet_keys(node: NodeEntry, index: int) -> tuple[bytes, bytes]:
    """Return a node's public host key and signing key for a wallet index. Raise ValueError if it has none."""
    if 0 <= index < len(node.host_pubkeys):
        return node.host_pubkeys[index], node.signing_pubkeys[index]
    if len(node.host_pubkeys) < LISTED_KEYS or not 0 <= index <= MAX_WALLET_INDEX:
        raise ValueError(f"{node.name} has no host key for wallet index {index}")
    return _derived_key(node.host_pubkeys[-1], index), _derived_key(node.signing_pubkeys[-1], index)


@dataclass(frozen=True, slots=True)
class Holders:
    """The nodes that hold a wallet's key after resharing, in the order of their shares, and their threshold.

    `id` identifies the share epoch, and `number` counts the sharings from 1. `link` is the encoded resharing link,
    from which a holder derives its share. `earlier` has the t and n of each earlier sharing, with the link that
    ended it. `parent` has the holders before, unless they are the first.
    """

    id: bytes
    wallet_id: bytes
    key_id: bytes
    number: int
    t: int
    nodes: tuple[NodeEntry, ...]
    key: ThresholdKey = field(compare=False, repr=False)
    link: bytes = field(compare=False, repr=False)
    earlier: tuple[tuple[int, int, bytes], ...] = field(default=(), compare=False, repr=False)
    parent: Holders | None = field(default=None, compare=False, repr=False)


class CoordinatorEntry(Reachable, frozen=True):
    """A coordinator and the endpoint at which it is reached."""

    endpoint: Annotated[str, Meta(max_length=255, pattern=r"^tcp://[][0-9A-Za-z.:-]+:[0-9]{1,5}\Z")]


class ClientEntry(Reachable, frozen=True):
    """A device that may request signatures and propose wallets.

    `person` names the approver who owns the device, or is "". An approver can never approve a request from
    their own device.
    """

    person: NameOrNone = ""


class PersonEntry(Reachable, frozen=True):
    """An approver: a person who signs approvals and rejections on their own device. Policies refer to their `roles`."""

    roles: Annotated[tuple[Name, ...], Meta(max_length=MAX_ROLES)]


class ReceiverEntry(Reachable, frozen=True):
    """A viewer that sees one channel wallet, and may ask its host for unstored invoices.

    `wallet` and `charter_digest` are from its link. `wallet_id` is None unless this device has that wallet, and the
    receiver counts in it.
    """

    wallet: Name
    charter_digest: Bytes32
    wallet_id: Bytes32 | None = None


ROLES: dict[type, str] = {
    NodeEntry: "node",
    CoordinatorEntry: "coordinator",
    ClientEntry: "client",
    PersonEntry: "person",
    ReceiverEntry: "receiver",
    Reachable: "viewer",
}


class Standing(Enum):
    """A key's place in a wallet or in the cluster, and what it may do there within its role."""

    # may_connect, may_act, may_consent, is_gone
    MEMBER = True, True, True, False
    RETIRING = True, True, False, False  # a replaced node, which signs until its successor has a share
    LEAVING = True, False, False, True  # a removed node, which still deals its share
    REMOVED = False, False, False, True
    STRANGER = False, False, False, False

    def __init__(self, may_connect: bool, may_act: bool, may_consent: bool, is_gone: bool) -> None:
        self.may_connect = may_connect
        self.may_act = may_act
        self.may_consent = may_consent
        self.is_gone = is_gone


def _find_entry[E: Entry](entries: tuple[E, ...], identity: bytes) -> E | None:
    for entry in entries:
        if entry.identity == identity:
            return entry
    return None


class Roster(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, dict=True):
    """The members of one cluster and their public keys. `epoch` is the version number of this member list."""

    version: Count
    network: Name
    cluster_id: Bytes32
    epoch: Count
    nodes: Annotated[tuple[NodeEntry, ...], Meta(min_length=1, max_length=MAX_NODES)]
    coordinators: Annotated[tuple[CoordinatorEntry, ...], Meta(min_length=1, max_length=8)]
    clients: Annotated[tuple[ClientEntry, ...], Meta(max_length=64)]
    people: Annotated[tuple[PersonEntry, ...], Meta(max_length=64)]

    @cached_property
    def _present(self) -> dict[bytes, Entry]:
        return {entry.identity: entry for entry in reversed(self.everyone)}

    def entry(self, identity: bytes) -> Entry | None:
        """Return the present or removed party with this identity key, or None. It may no longer count."""
        return self._present.get(identity) or _find_entry(self.former, identity)

    def name_of(self, identity: bytes) -> str:
        """Return the name of an identity key's holder, or a short hex label if the key is not in the roster."""
        entry = self.entry(identity)
        return f"unknown peer {identity.hex()[:8]}" if entry is None else entry.name

    @property
    def first(self) -> Roster:
        """The roster of the first epoch. Only that one is ever encoded, in records, backups and greetings."""
        return self

    @property
    def viewers(self) -> tuple[Reachable, ...]:
        """The parties that may read balance and history, and cannot pay. The receivers are among them."""
        return ()

    @property
    def former(self) -> tuple[Entry, ...]:
        """The parties that have been removed. Nodes, approvers and clients keep their kind of entry."""
        return ()

    @property
    def leaving(self) -> tuple[NodeEntry, ...]:
        """The removed nodes that may still connect, only to deal their shares and to acknowledge the new ones."""
        return ()

    @property
    def shares(self) -> tuple[Holders, ...]:
        """The holders of each wallet that has been reshared."""
        return ()

    @property
    def newest_shares(self) -> tuple[Holders, ...]:
        """The holders that count, of each channel wallet whose `shares` follow its log instead."""
        return ()

    @property
    def final_shares(self) -> tuple[Holders, ...]:
        """The holders in the last final epoch of each such wallet."""
        return ()

    @property
    def later_roles(self) -> frozenset[str]:
        """The roles of the nodes that were added after set-up, and of their successors."""
        return frozenset(node.role for node in self.nodes).difference(node.role for node in self.first.nodes)

    @property
    def has_changed_nodes(self) -> bool:
        """True if honest machines can disagree about a wallet's members, because nodes or shares have changed."""
        return bool(self.shares) or self.nodes != self.first.nodes

    @property
    def has_had_several_clients(self) -> bool:
        """True if a client can meet another's payments. Those of a removed client can still be mined."""
        former = (entry for entry in self.former if isinstance(entry, ClientEntry))
        return len({entry.identity for entry in (*self.clients, *former)}) > 1

    def standing(self, identity: bytes, wallet_id: bytes | None = None) -> Standing:
        """Return a key's standing in a wallet, its worst in any if the id is zeros, or else that in the cluster."""
        return Standing.MEMBER if identity in self._present else Standing.STRANGER

    def acting(self, identities: Iterable[bytes], wallet_id: bytes | None = None) -> list[bytes]:
        """Return those of these keys whose standing lets them act, in the same order."""
        return [key for key in identities if self.standing(key, wallet_id).may_act]

    @property
    def everyone(self) -> tuple[Reachable, ...]:
        """All entries: nodes, coordinators, clients, approvers, then viewers."""
        return (*self.nodes, *self.coordinators, *self.clients, *self.people, *self.viewers)

    @property
    def reachable(self) -> tuple[Reachable, ...]:
        """All parties that may connect: the entries, and then the nodes that are leaving."""
        return (*self.everyone, *self.leaving)

    def node(self, identity: bytes) -> NodeEntry | None:
        """Return the node with this identity key, or None."""
        return _find_entry(self.nodes, identity)

    def node_ever(self, identity: bytes) -> NodeEntry | None:
        """Return the present or removed node with this identity key, or None. Its word may no longer count."""
        entry = self.node(identity) or _find_entry(self.former, identity)
        return entry if isinstance(entry, NodeEntry) else None

    def client(self, identity: bytes) -> ClientEntry | None:
        """Return the client with this identity key, or None."""
        return _find_entry(self.clients, identity)

    def person(self, identity: bytes) -> PersonEntry | None:
        """Return the approver with this identity key, or None."""
        return _find_entry(self.people, identity)

    def person_of(self, client: bytes) -> PersonEntry | None:
        """Return the approver who owns the client with this identity key, or None."""
        entry = self.client(client)
        owner_name = entry.person if entry is not None else ""
        return next((person for person in self.people if person.name == owner_name), None)

    def coordinator(self, identity: bytes) -> CoordinatorEntry | None:
        """Return the coordinator with this identity key, or None."""
        return _find_entry(self.coordinators, identity)

    def receiver(self, identity: bytes) -> ReceiverEntry | None:
        """Return the receiver with this identity key, or None."""
        entry = _find_entry(self.viewers, identity)
        return entry if isinstance(entry, ReceiverEntry) else None

    def issuers(self, wallet_id: bytes) -> tuple[Reachable, ...]:
        """Return the parties that may have invoices of a channel wallet: the clients, and its receivers."""
        own = (it for it in self.viewers if isinstance(it, ReceiverEntry) and it.wallet_id == wallet_id)
        return (*self.clients, *own)

    def role_of(self, identity: bytes) -> str:
        """Return `node`, `coordinator`, `client`, `person`, `receiver` or `viewer`, or "" for a stranger's key."""
        return ROLES.get(type(self._present.get(identity)), "")


class LaterRoster(Roster, frozen=True):
    """The roster that one device obeys after roster links (`cluster.protocol.members.effective`).

    `excluded` has a (wallet id, identity key) for each party that is listed, but is no member for that wallet.
    `retiring` has such a pair for each replaced node that still signs, and `only_signing` those that no wallet
    keeps for another reason. Ask `standing` instead of these.
    """

    first: Roster
    viewers: tuple[Reachable, ...]
    former: tuple[Entry, ...]
    excluded: frozenset[tuple[bytes, bytes]]
    leaving: tuple[NodeEntry, ...] = ()
    shares: tuple[Holders, ...] = ()
    newest_shares: tuple[Holders, ...] = ()
    final_shares: tuple[Holders, ...] = ()
    retiring: frozenset[tuple[bytes, bytes]] = frozenset()
    only_signing: frozenset[bytes] = frozenset()

    def standing(self, identity: bytes, wallet_id: bytes | None = None) -> Standing:
        """Return a key's standing. A removed party is a member wherever a wallet still keeps it."""
        if identity not in self._present or (wallet_id is not None and self._excludes(identity, wallet_id)):
            if _find_entry(self.leaving, identity):
                return Standing.LEAVING
            return Standing.REMOVED if _find_entry(self.former, identity) else Standing.STRANGER
        if wallet_id is None:
            return Standing.RETIRING if identity in self.only_signing else Standing.MEMBER
        return Standing.RETIRING if _is_listed(self.retiring, identity, wallet_id) else Standing.MEMBER

    def _excludes(self, identity: bytes, wallet_id: bytes) -> bool:
        if receiver := self.receiver(identity):
            return receiver.wallet_id != wallet_id
        return _is_listed(self.excluded, identity, wallet_id)


def _is_listed(pairs: frozenset[tuple[bytes, bytes]], identity: bytes, wallet_id: bytes) -> bool:
    return any(key == identity for _, key in pairs) if wallet_id == NO_ID else (wallet_id, identity) in pairs


def check_roster(roster: Roster, *, is_nodes_checked: bool = False) -> None:
    """Raise RosterError unless the version is supported, names and keys are unique, and all entries are consistent."""
    if roster.version not in (ROSTER_VERSION, PAIRED_VERSION):
        raise RosterError(
            f"unsupported roster version {roster.version}; this program reads up to version {PAIRED_VERSION}"
        )
    distinct("name", (entry.name for entry in roster.everyone))
    distinct("identity key", (entry.identity for entry in roster.everyone))
    distinct("transport key", (entry.transport for entry in roster.reachable))
    distinct("host key or signing key", (key for node in roster.nodes for key in _keys(node)))
    for node in () if is_nodes_checked else roster.nodes:
        if len(node.host_pubkeys) != len(node.signing_pubkeys):
            raise RosterError(f"{node.name} must have the same number of signing keys and host keys")
        for key in _keys(node):
            _check_point(node, key)
    people = {person.name for person in roster.people}
    for client in roster.clients:
        if client.person and client.person not in people:
            raise RosterError(
                f"client {client.name} belongs to {client.person}, but the roster has no approver of that name"
            )
    for person in roster.people:
        distinct(f"role of {person.name}", person.roles)


def _keys(node: NodeEntry) -> tuple[bytes, ...]:
    return node.host_pubkeys + node.signing_pubkeys


def _check_point(node: NodeEntry, key: bytes) -> None:
    """Reject an invalid public key now, rather than in key generation after every owner has approved."""
    try:
        Point.from_bytes(key)
    except ValueError:
        raise RosterError(f"a host key or signing key of {node.name} is not a valid public key") from None


def distinct(what: str, values: Iterable[object]) -> None:
    """Raise RosterError if `values` contains a duplicate. `what` names the kind of value in the message."""
    seen = set()
    for value in values:
        if value in seen:
            shown = value.hex() if isinstance(value, bytes) else value
            raise RosterError(f"duplicate {what} {shown}")
        seen.add(value)


def digest(exact: bytes) -> bytes:
    """Return the 32-byte hash that identifies an encoded roster or charter in messages between machines."""
    return tagged_hash("assent/roster", exact)


def match_words(purpose: str, exact: bytes) -> tuple[str, ...]:
    """Return the fingerprint: twelve BIP 39 words from 128 bits of Argon2id (256 MiB, t=3). Takes about a second.

    Args:
        purpose: `roster`, `charter`, `wallet`, `member` or `epoch`, for domain separation.
        exact: the canonical bytes.
    """
    salt = tagged_hash("assent/match-words", purpose.encode())[:16]
    entropy = argon2id.kdf(16, exact, salt, opslimit=3, memlimit=WORDS_MEMORY_BYTES)
    return tuple(Mnemonic("english").to_mnemonic(entropy).split())

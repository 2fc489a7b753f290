"""Spreads the members' addresses, and tells the process whom to connect to and whom to admit.

It does nothing until the process has said whether this node listens.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from enum import StrEnum
from typing import NamedTuple

from msgspec.structs import replace

from cluster.features.channels.protocol.members.addresses import (
    MAX_FELLOWS,
    Address,
    Addresses,
    SignedAddress,
    Standing,
    addresses_in,
    newer_addresses,
    sign_address,
    standing,
)
from cluster.features.channels.signer.fellows import Fellow, Fellows
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.records.channel.channels import ChannelAddressRecord
from lightning.values import decode, encode

NEEDS_HOST = "channel-needs-host"
"""The code of the alarm for a wallet that cannot do without its host."""

REPEAT_MS = 15_000
"""How often linked members get the addresses again. That also shows a listener who is still connected."""

WARN_AFTER_MS = 30_000
"""How long a lack must last before the owner is told, since the addresses need a moment to spread."""

STORE_EVERY_MS, STORED_AT_ONCE = 60_000, 16
"""How fast one sender can have statements of one member stored, so that a hostile member cannot fill the disk.

Each sender has its own allowance. Otherwise the host could use it up with old statements, and hide a new one.
"""


class Listening(NamedTuple):
    """This node's settings. `endpoint` is "" if it does not listen, and `trouble` says why its port is not open."""

    endpoint: str = ""
    broadcasts: bool = False
    trouble: str = ""


class LinkState(StrEnum):
    """How this node stands with another member."""

    CONNECTED = "connected"
    CONNECTING = "connecting"
    """The other listens, and does not answer."""
    REFUSED = "refused"
    """The other does not admit this node's key."""
    AWAITED = "awaited"
    """Only this node listens, and the other has not connected."""
    NONE = "none"
    """Neither listens."""


class Link(NamedTuple):
    """The link to the member with this identity key. `endpoint` is "" unless that member listens."""

    member: bytes
    endpoint: str
    state: LinkState


class AddressHandler:
    """The addresses of all the node's channel wallets. `readers` has the coordinators that have greeted."""

    def __init__(self, me: bytes, readers: Collection[bytes], fellows: Fellows) -> None:
        self._me, self._readers, self._fellows = me, readers, fellows
        self.own: Listening | None = None
        self._directories: dict[bytes, Directory] = {}
        self._states: Mapping[bytes, LinkState] = {}
        self._reached: dict[bytes, str] = {}
        self._owed: set[bytes] = set()
        """The coordinators and members that get the addresses at the end of this turn."""
        self._has_news, self._repeat_at_ms, self._remind_at_ms = False, 0, 0
        self._lacks: dict[bytes, tuple[str, int | None]] = {}
        """By wallet, what it lacks, and when its owner is to be told."""
        fellows.on(Addresses, self._hear, from_guests=True)
        fellows.on_link.append(self.greeted)

    def join(self, membership: Membership) -> None:
        """Keep the addresses of a wallet."""
        self._directories[membership.wallet_id] = Directory(membership, self._me, self._fellows)
        self._has_news = True

    def apply(self, record: ChannelAddressRecord, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        if wallet_id in self._directories:
            self._directories[wallet_id].apply(record)

    def needs(self, record: ChannelAddressRecord, wallet_id: bytes) -> bool:
        """Return False for a record that a snapshot may archive."""
        return wallet_id not in self._directories or self._directories[wallet_id].needs(record)

    # For the owner.

    def standing(self, wallet_id: bytes) -> Standing:
        """Judge by the stored statements whether a wallet can do without its host."""
        return self._directories[wallet_id].standing()

    def links(self, wallet_id: bytes) -> tuple[Link, ...]:
        """Return the link to each other member of a wallet."""
        endpoints = self.endpoints()
        idle = LinkState.AWAITED if self.own is not None and self.own.endpoint else LinkState.NONE
        return tuple(
            Link(key, endpoints[key], self._states.get(key, LinkState.CONNECTING if endpoints[key] else idle))
            for key in self._directories[wallet_id].fellows
        )

    # For the process.

    def listen(self, own: Listening, turn: Turn) -> None:
        """Take this node's settings, and tell the owner if its port cannot be opened."""
        if own.trouble and (self.own is None or own.trouble != self.own.trouble):
            turn.notify(Notice(NO_ID, "", own.trouble, "cannot-listen"))
        self.own, self._has_news = own, True

    def endpoints(self) -> dict[bytes, str]:
        """Return the newest endpoint, or "", of every node that shares a channel wallet with this one."""
        stated = (each.address(key) for each in self._directories.values() for key in each.fellows)
        return {each.member: each.endpoint for each in sorted(stated, key=lambda each: each.number)}

    def see_links(
        self, states: Mapping[bytes, LinkState], reached: Mapping[bytes, str], new: Iterable[bytes]
    ) -> None:
        """Take the states of the links, the endpoints that have answered, and the listeners with a new connection."""
        before, now = _connected(self._states), _connected(states)
        self._states, self._has_news = states, True
        self._reached |= reached
        for key in sorted(before - now):
            self._fellows.unlink(key)
        for key in sorted(now - before | now.intersection(new)):
            self._fellows.link(key)

    # For the node.

    def receive(self, message: Message, turn: Turn) -> None:
        """Take the statements in a coordinator's message. Raise BadMessage if it is malformed."""
        header = message.header
        self._hear(Fellow(header.wallet_id, header.sender), Addresses(addresses_in(message)), turn)

    def _hear(self, sender: Fellow, shown: Addresses, turn: Turn) -> None:
        directory = self._directories.get(sender.wallet_id)
        if directory is not None and directory.take(sender.identity, shown.signed, turn):
            self._has_news = True
            self._owed.update(self._states.keys() - {sender.identity})

    def greeted(self, identity: bytes) -> None:
        """Make the addresses due for a coordinator or a member, since it may have restarted."""
        self._owed.add(identity)

    def repeat(self, turn: Turn) -> None:
        """Send the coordinators the addresses again: now and then, and each time while one is missing."""
        now_ms = turn.now.monotonic_ms
        lacks_one = self.own is not None and any(
            each.standing().silent for each in self._directories.values()
        )
        if now_ms >= self._remind_at_ms or lacks_one:
            self._remind_at_ms = now_ms + REPEAT_MS
            self._owed.update(self._readers)
            self.tick(turn)

    def tick(self, turn: Turn) -> None:
        """State what has changed, and send what is due."""
        now_ms, own = turn.now.monotonic_ms, self.own
        if own is None:
            return
        if now_ms >= self._repeat_at_ms:
            self._repeat_at_ms, self._has_news = now_ms + REPEAT_MS, True
            self._owed.update(self._states)
        address = Address(self._me, 0, own.endpoint, bool(own.trouble), own.broadcasts)
        for directory in self._directories.values() if self._has_news else ():
            if directory.state(address, self._reached.items(), turn):
                self._owed.update(self._readers, self._states)
                self._remind_at_ms = 0
            self._warn(directory, turn)
        owed, self._owed, self._has_news = sorted(self._owed), set(), False
        for directory in self._directories.values() if owed else ():
            self._send(directory, owed, turn)

    def _send(self, directory: Directory, owed: Iterable[bytes], turn: Turn) -> None:
        wallet_id, known = directory.membership.wallet_id, Addresses(directory.signed())
        linked = _connected(self._states).intersection(directory.fellows)
        for key in owed:
            if key in linked:
                self._fellows.send(Fellow(wallet_id, key), turn, known)
            elif key in self._readers:
                turn.send(Kind.CHANNEL_ADDRESSES, key, ChannelPayload(encode(known)), wallet_id=wallet_id)

    def _warn(self, directory: Directory, turn: Turn) -> None:
        membership, now_ms = directory.membership, turn.now.monotonic_ms
        text = directory.standing().advice(membership.roster.name_of)
        before, due_ms = self._lacks.get(membership.wallet_id, ("", None))
        if text and text != before and due_ms is None:
            due_ms = now_ms + WARN_AFTER_MS
        if text and due_ms is not None and now_ms >= due_ms:
            turn.notify(Notice(membership.wallet_id, membership.wallet.charter.name, text, NEEDS_HOST))
            due_ms = None
        self._lacks[membership.wallet_id] = text, due_ms if text else None


def _connected(states: Mapping[bytes, LinkState]) -> set[bytes]:
    return {key for key, state in states.items() if state is LinkState.CONNECTED}


# The addresses that one member of a channel wallet has stored, its own among them.


class Directory:
    """The newest statement of each member. Only records change them."""

    def __init__(self, membership: Membership, me: bytes, fellows: Fellows) -> None:
        self.membership, self._me, self._fellows = membership, me, fellows
        self._signed: dict[bytes, SignedAddress] = {}
        self._records: dict[bytes, ChannelAddressRecord] = {}
        self._paid_until_ms: dict[tuple[bytes, bytes], int] = {}

    @property
    def fellows(self) -> tuple[bytes, ...]:
        """The identity keys of the other members, and of those that join or retire. All connections follow this."""
        wallet_id = self.membership.wallet_id
        keys = (
            *(each.identity for each in self._fellows.of(wallet_id)),
            *sorted(self._fellows.guests_of(wallet_id)),
        )
        return tuple(key for key in dict.fromkeys(keys) if key != self._me)[: MAX_FELLOWS - 1]

    def signed(self) -> tuple[SignedAddress, ...]:
        """Return the statements of this member and its fellows."""
        return tuple(self._signed[key] for key in (self._me, *self.fellows) if key in self._signed)

    def address(self, member: bytes) -> Address:
        """Return a member's statement, or one without an endpoint if none is known."""
        return self._signed[member].address if member in self._signed else Address(member, 0)

    def standing(self) -> Standing:
        """Judge whether the wallet can do without its host."""
        return standing(self.membership.group, {each.address.member: each.address for each in self.signed()})

    def take(self, sender: bytes, shown: Iterable[SignedAddress], turn: Turn) -> bool:
        """Store the newer statements, and return True if there were any.

        This member's own is among them after a restore, so that its next one gets a higher number.
        """
        newer = newer_addresses(self.membership.wallet_id, (self._me, *self.fellows), self._signed, shown)
        allowed = [each for key, each in newer.items() if self._admits((sender, key), turn.now.monotonic_ms)]
        for signed in allowed:
            self._store(signed, turn)
        return bool(allowed)

    def state(self, own: Address, reached: Collection[tuple[bytes, str]], turn: Turn) -> bool:
        """Sign `own` with the listeners that this member knows, unless it has said just that. Return True if it does.

        `reached` has the identity key and endpoint of each listener to which it has connected since its start.
        """
        last = self.address(self._me)
        listeners = (address for address in map(self.address, self.fellows) if address.endpoint)
        knows = [a.mark for a in listeners if (a.member, a.endpoint) in reached or a.mark in last.knows]
        own = replace(own, number=last.number, knows=tuple(sorted(knows)))
        if self._me in self._signed and own == last:
            return False
        # The time puts the number above those that a restored member has forgotten.
        own = replace(own, number=max(last.number + 1, turn.now.wall_ms))
        self._store(sign_address(self.membership.wallet_id, own, self.membership.sign), turn)
        return True

    def apply(self, record: ChannelAddressRecord) -> None:
        """Take a new or replayed record. Raise ValueError if it is malformed."""
        signed = decode(record.payload, SignedAddress)
        self._signed[signed.address.member], self._records[signed.address.member] = signed, record

    def needs(self, record: ChannelAddressRecord) -> bool:
        """Return False for a statement that a newer one has replaced."""
        return record in self._records.values()

    def _store(self, signed: SignedAddress, turn: Turn) -> None:
        turn.store(ChannelAddressRecord(turn.now.wall_ms, encode(signed)), self.membership.wallet_id)

    def _admits(self, source: tuple[bytes, bytes], now_ms: int) -> bool:
        until_ms = max(self._paid_until_ms.get(source, now_ms), now_ms) + STORE_EVERY_MS
        if until_ms - now_ms > STORED_AT_ONCE * STORE_EVERY_MS:
            return False
        self._paid_until_ms[source] = until_ms
        return True

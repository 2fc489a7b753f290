"""The addresses that one member of a channel wallet has stored, its own among them."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from msgspec.structs import replace

from cluster.features.channels.protocol.addresses import (
    MAX_FELLOWS,
    Address,
    SignedAddress,
    Standing,
    newer_addresses,
    sign_address,
    standing,
)
from cluster.features.channels.signer.fellows import Fellows
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.channels import ChannelAddressRecord
from lightning.values import decode, encode

STORE_EVERY_MS, STORED_AT_ONCE = 60_000, 16
"""How fast one sender can have statements of one member stored, so that a hostile member cannot fill the disk.

Each sender has its own allowance. Otherwise the host could use it up with old statements, and hide a new one.
"""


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

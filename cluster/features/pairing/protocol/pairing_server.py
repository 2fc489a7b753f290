"""The pairing server, which collects each device's messages and replies with the state of the pairing.

The server runs in its own process on the device that ran `assent start`, and is untrusted. If it sends one
device different data, that device's confirmation codes change and the owners notice. If it stays silent, it
only prevents the wallet from being made.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from msgspec import Struct

from cluster.features.pairing.protocol.messages import (
    DeviceMessage,
    ServerReply,
    Trouble,
    introduced_client,
    is_approval,
    offered_coordinator,
    read_device_message,
)
from cluster.features.pairing.protocol.participant import UNOPENED
from cluster.features.pairing.protocol.plan import (
    Plan,
    client_name,
    commitment,
    could_be_words,
    devices_of,
    plan_digest,
)
from cluster.features.pairing.protocol.releases import PROBE, other_release
from cluster.protocol.members.device_members import coordinator_name
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.messages.types import Bytes32
from cluster.protocol.roster.public_part import PublicPart, read_public_part, roster_of
from cluster.protocol.roster.roster import Roster, RosterError

__all__ = ["DeviceState", "PairingServer", "PairingServerRecord", "ExpectedDevices"]

PlanOf = Callable[[Sequence[PublicPart], Sequence[bytes]], Plan]
"""Builds the plan from the devices (by arrival), their clients and coordinators, and the commitments (by roster)."""


@dataclass(frozen=True, slots=True)
class ExpectedDevices:
    """How many nodes and approvers the server expects, and until when it admits new devices."""

    host: bytes
    """The identity key of the device that ran `assent start`. That device must join before any other."""
    beside: tuple[PublicPart, ...]
    """The coordinator and client of the device that ran `assent start`. They are in the roster but do not pair."""
    nodes: int
    people: int
    ends_at_ms: int

    @property
    def devices(self) -> int:
        """The number of devices that take part."""
        return self.nodes + self.people


class DeviceState(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """Everything that one device has sent to the pairing server. `file` is its encoded public keys, name and role."""

    file: bytes
    commitment: Bytes32
    opening: bytes = b""
    yes: bytes = b""
    kept: bool = False


class PairingServerRecord(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The pairing server's saved state, with which it can resume after a restart once any owner has approved."""

    plan: bytes
    sitting: tuple[DeviceState, ...]


@dataclass(slots=True)
class PairingServer:
    """The server through which devices agree on a new wallet. `make` builds its roster, charter and policies."""

    meeting: bytes
    wanted: ExpectedDevices
    make: PlanOf
    plan: bytes = b""
    trouble: Trouble = ""
    who: str = ""
    refused_release: int | None = None
    """The release of the first device that was refused for running another one."""
    _parts: dict[bytes, PublicPart] = field(default_factory=dict)
    _devices: dict[bytes, DeviceState] = field(default_factory=dict)
    _clients: dict[bytes, PublicPart] = field(default_factory=dict)
    _coordinators: dict[bytes, PublicPart | None] = field(default_factory=dict)
    _order: tuple[bytes, ...] = ()

    @classmethod
    def again(
        cls, pairing: bytes, wanted: ExpectedDevices, make: PlanOf, kept: PairingServerRecord
    ) -> PairingServer:
        """Restore the server from its stored record."""
        server = cls(pairing, wanted, make, kept.plan)
        for device in kept.sitting:
            part = read_public_part(device.file)
            server._parts[part.identity], server._devices[part.identity] = part, device
        server._order = _order_of(kept.plan)
        return server

    @property
    def to_keep(self) -> PairingServerRecord | None:
        """The server state to store before the next reply is sent, or None if no owner has approved yet."""
        has_approval = any(device.yes for device in self._devices.values())
        return PairingServerRecord(self.plan, tuple(self._devices.values())) if has_approval else None

    @property
    def is_agreed(self) -> bool:
        """True if every owner has approved the pairing plan, after which the pairing cannot be aborted."""
        return bool(self.plan) and all(device.yes for device in self._devices.values())

    @property
    def is_done(self) -> bool:
        """True if every device has stored the roster and its policy."""
        return bool(self.plan) and all(device.kept for device in self._devices.values())

    def receive(self, message: bytes, now_ms: int) -> bytes:
        """Process a device's message and return the reply. An invalid message changes nothing and gets an error code.

        `PROBE` only asks which devices are present.
        """
        if message == PROBE:
            return self._reply(self._admission_error(now_ms))
        self.refused_release = self.refused_release or other_release(message)
        try:
            said, part = read_device_message(message)
            client = introduced_client(message)
            coordinator = offered_coordinator(message)
        except ValueError:
            return self._reply("unreadable")
        error = self._process(said, part, client, now_ms)
        if not error and not self.plan:
            self._coordinators[part.identity] = coordinator
            self._make_plan_if_complete()
        return self._reply(error, part.name, part.identity)

    def _admission_error(self, now_ms: int) -> Trouble:
        """Return the error code ("full" or "expired") if no new device can be admitted, or else ""."""
        if self.plan or len(self._parts) == self.wanted.devices:
            return "full"
        return "expired" if now_ms >= self.wanted.ends_at_ms else ""

    def _process(
        self, said: DeviceMessage, part: PublicPart, client: PublicPart | None, now_ms: int
    ) -> Trouble:
        known = self._devices.get(part.identity)
        if said.meeting != self.meeting:
            return "unreadable"
        if not self.plan:
            return "other-plan" if said.plan else self._admit(known, said, part, client, now_ms)
        if known is None:
            return "full"
        if (self._parts[part.identity], known.commitment) != (part, said.commitment):
            return self._abort("began-anew", part)
        if said.plan and said.plan != plan_digest(self.plan):
            return "other-plan"
        return self._abort("words-differ", part) if said.refuses else self._merge(known, said, part)

    def _admit(
        self,
        known: DeviceState | None,
        said: DeviceMessage,
        part: PublicPart,
        client: PublicPart | None,
        now_ms: int,
    ) -> Trouble:
        """Register a joining device. Return an error code, or "" on success."""
        error = self._admission_error(now_ms) if known is None else ""
        if not error and (
            known is None or known.file != said.part or self._clients.get(part.identity) != client
        ):
            error = self._conflict(part, client)
        if error:
            return error
        self._parts[part.identity] = part
        self._devices[part.identity] = DeviceState(said.part, said.commitment)
        self._clients.pop(part.identity, None)
        if client is not None:
            self._clients[part.identity] = client
        return ""

    def _make_plan_if_complete(self) -> None:
        if len(self._parts) != self.wanted.devices:
            return
        parts = (*self._parts.values(), *self._clients.values())
        everyone = (*parts, *self.wanted.beside)
        offers = [
            offer
            for owner, offer in self._coordinators.items()
            if offer is not None and _is_usable_offer(offer, self._parts[owner], everyone)
        ]
        roster = roster_of(everyone, bytes(32))
        commitments = [self._devices[seat.identity].commitment for seat in devices_of(roster)]
        self.plan = encode(self.make((*parts, *offers), commitments))
        self._order = _order_of(self.plan)

    def _conflict(self, part: PublicPart, client: PublicPart | None) -> Trouble:
        """Return an error code if the device `part` cannot join (say, its name is taken), or "" if it can."""
        if part.identity != self.wanted.host and self.wanted.host not in self._parts:
            return "early"
        joined = [other for other in self._parts.values() if other.identity != part.identity]
        capacity = {"node": self.wanted.nodes, "person": self.wanted.people}.get(part.role, 0)
        if sum(other.role == part.role for other in joined) >= capacity:
            return "full"
        clients = [other for owner, other in self._clients.items() if owner != part.identity]
        others = (*joined, *clients, *self.wanted.beside)
        taken = {other.name for other in others} | {client_name(other.name) for other in joined}
        if part.name in taken or (part.identity != self.wanted.host and client_name(part.name) in taken):
            return "name"
        if client is not None and not _is_client_of(client, part):
            return "unfit"
        if could_be_words(part.name) or (part.role == "node" and part.roles != (part.name,)):
            return "unfit"  # every device would reject a plan that includes it
        try:
            roster_of((*others, part) if client is None else (*others, part, client), bytes(32))
        except RosterError:
            return "unfit"
        return ""

    def _merge(self, known: DeviceState, said: DeviceMessage, part: PublicPart) -> Trouble:
        """Record the progress that a device reports, never undoing earlier progress. Return an error code or ""."""
        if said.opening and commitment(part.identity, said.opening) != known.commitment:
            return "unreadable"
        if said.yes and not is_approval(part.identity, plan_digest(self.plan), said.yes):
            return "unreadable"
        self._devices[part.identity] = DeviceState(
            known.file,
            known.commitment,
            said.opening or known.opening,
            said.yes or known.yes,
            said.kept or known.kept,
        )
        return ""

    def _abort(self, trouble: Trouble, part: PublicPart) -> Trouble:
        """Abort the pairing on all devices. Do nothing once all owners have approved, as the wallet may be in use."""
        if not self.is_agreed and not self.trouble:
            self.trouble, self.who = trouble, part.name
        return trouble

    def _reply(self, error: Trouble, who: str = "", recipient: bytes = b"") -> bytes:
        trouble = self.trouble or error
        sends_plan = bool(recipient) and not trouble and bool(self.plan)
        devices = [self._devices[identity] for identity in self._order] if sends_plan else []
        return encode(
            ServerReply(
                RELEASE,
                trouble,
                self.who if self.trouble else who,
                self.wanted.beside[0].network,
                self.wanted.devices,
                tuple(part.name for part in self._parts.values()),
                self.plan if sends_plan else b"",
                self._openings_for(recipient) if sends_plan else (),
                tuple(device.yes for device in devices),
                tuple(device.kept for device in devices),
            )
        )

    def _openings_for(self, recipient: bytes) -> tuple[bytes, ...]:
        """Return all openings, or none. The last device to open gets the others' early, so it can show its code."""
        openings = {identity: self._devices[identity].opening for identity in self._order}
        openings[recipient] = openings[recipient] or UNOPENED
        return tuple(openings.values()) if all(openings.values()) else ()


def _is_client_of(client: PublicPart, node: PublicPart) -> bool:
    expected = ("node", "client", client_name(node.name), "")
    return (node.role, client.role, client.name, client.person) == expected and client.name != node.name


def _is_usable_offer(offer: PublicPart, node: PublicPart, everyone: Sequence[PublicPart]) -> bool:
    """Return True if a node's coordinator has its name, and shares no name, key or address with another party."""
    if (node.role, offer.role, offer.name) != ("node", "coordinator", coordinator_name(node.name)):
        return False
    try:
        roster_of((*everyone, offer), bytes(32))
    except RosterError:
        return False
    return all(offer.endpoint != other.endpoint for other in everyone)


def _order_of(plan: bytes) -> tuple[bytes, ...]:
    """Return the identity keys of the devices in an encoded pairing plan: the nodes, then the approvers."""
    return tuple(seat.identity for seat in devices_of(decode(decode(plan, Plan).roster, Roster)))

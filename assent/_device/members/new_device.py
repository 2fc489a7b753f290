"""Creates the data directories of a device that joins a running cluster, and stores what it has agreed."""

from __future__ import annotations

import dataclasses
import os
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from assent._device.directory.anchors import anchor_beside, anchored
from assent._device.directory.datadir import clear_half_made, kdf_cost, make_datadir, make_part
from assent._device.joining.owner import Owner
from cluster.errors import Refused, StateError, UsageError
from cluster.features.pairing.process.pending import load_pending, store_pending
from cluster.features.pairing.protocol.admission.invitation import MemberInvitation
from cluster.features.pairing.protocol.admission.messages import Seat, Welcome, seat_keys, showable
from cluster.features.pairing.protocol.admission.newcomer import Newcomer
from cluster.features.pairing.protocol.admission.plan import Pending
from cluster.features.pairing.protocol.mainnet import MAINNET
from cluster.features.pairing.signer import adopt_first
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.io.transport import listening_at
from cluster.io.transport.profile import loopback_of
from cluster.process.party import opened
from cluster.process.settings.config import Config, read_config, write_config
from cluster.process.settings.gateway_config import GatewayConfig
from cluster.protocol.keys.seed import Seed
from cluster.protocol.roster.public_part import PublicPart

__all__ = ["EnterOptions", "NewDevice"]

_COMBINATIONS = (
    ["client", "coordinator"],
    ["node", "client"],
    ["node", "coordinator"],
    ["node", "client", "coordinator"],
)
"""The parties that can share a device."""


@dataclass(frozen=True, slots=True)
class EnterOptions:
    """The arguments of `assent join`. `bind` is where a new coordinator listens, if not at its public address."""

    root: Path | None = None
    network: str | None = None
    socks: str = ""
    bind: str = ""
    kdf_memory_mib: int | None = None
    gateway: Callable[[str], GatewayConfig | None] | None = None
    """Returns a new coordinator's gateway for phones on a network, if the owner wants one."""


class NewDevice:
    """The data directories of a newcomer: the first seat's, and beside it the others', with derived seeds.

    As in the ready set-ups, a node's client gets a directory only on the device of a coordinator. Any other
    gets one from `assent client enable`.
    """

    def __init__(self, datadir: DataDir, seats: Sequence[Seat], options: EnterOptions) -> None:
        if len(seats) > 1 and [seat.kind for seat in seats] not in _COMBINATIONS:
            raise Refused("this release cannot run these parties on one device", code="pairing-conflict")
        self._datadir, self._options = datadir, options
        self._seats = ((seats[0], datadir), *((seat, datadir.beside(seat.kind)) for seat in seats[1:]))
        has_coordinator = seats[-1].kind == "coordinator"
        self._places = self._seats if has_coordinator else self._seats[:1]
        if options.gateway is not None and not has_coordinator:
            raise UsageError(
                "--phone and --app set up a coordinator's gateway, and this invitation has none; leave them out",
                code="conflicting-options",
            )
        self._gateway = None if options.gateway is None else options.gateway(datadir.network)
        if self._gateway is not None:
            from assent._device.phone.gateway import gateway_address

            gateway_address(self._gateway, datadir.network)  # the gateway starts only once the change counts
        self._words: tuple[str, ...] = ()

    def open(self, owner: Owner) -> tuple[bytes, Seed]:
        """Create the device, or unlock the one of an earlier invitation. Return its passphrase and seed."""
        datadir, cost = self._datadir, kdf_cost(self._options.kdf_memory_mib)
        if exists(datadir.seed_file):
            passphrase, seed = owner.unlock(datadir)
            self._check_same(seed)
        else:
            if load_pending(datadir) is not None:
                raise StateError(
                    f"{datadir.seed_file} is missing; choose another --datadir", code="seed-missing"
                )
            passphrase, seed = owner.new_passphrase(), Seed(os.urandom(32))
            owner.record_seed_phrase(showable(self._places[0][0].name, "this device"), seed.words())
            store_pending(datadir, None)  # first, so that files left by an interruption are recognised
        for place, config, own_seed, part in self._parties(seed, self._places):
            if not exists(place.seed_file):
                clear_half_made(place)
                place.create()
                store_pending(place, None)
                anchor = anchor_beside(place) if config.role == "node" else ""
                with anchored(own := dataclasses.replace(config, anchor=anchor), own_seed):
                    make_datadir(place, own, own_seed, part, passphrase, cost)
        return passphrase, seed

    def newcomer(self, welcome: Welcome, invitation: MemberInvitation, seed: Seed) -> Newcomer:
        """Return the state machine that answers the invitation with this device's keys."""
        keys = tuple(seat_keys(part) for *_, part in self._parties(seed, self._seats))
        identity = seed.keys(self._datadir.network).identity()
        return Newcomer(welcome, keys, identity, invitation.invitation.meeting, os.urandom(32), adopt_first)

    def store(self, pending: Pending, invitation: MemberInvitation) -> None:
        """Store what was agreed, and how this device reaches the coordinator."""
        self._words = self._words or pending.fingerprint()
        moved = self._moved(pending, invitation)
        for seat, place in self._places:
            config = dataclasses.replace(read_config(place), socks=self._options.socks)
            if seat.kind == "coordinator":
                config = dataclasses.replace(
                    config, bind=self._options.bind, door=self._gateway or config.door
                )
            else:
                config = dataclasses.replace(config, coordinators=moved)
            write_private(place.config_file, write_config(config))
            store_pending(place, replace(pending, words=self._words))

    def _moved(self, pending: Pending, invitation: MemberInvitation) -> dict[str, str]:
        endpoint = invitation.invitation.endpoint
        if invitation.is_to_coordinator:
            local = loopback_of(self._options.bind or listening_at(endpoint))
            return {seat.name: local for seat, _ in self._places if seat.endpoint not in {"", local}}
        entries = pending.plan.roster_store(b"").roster.coordinators
        return {
            e.name: endpoint
            for e in entries
            if e.transport == invitation.server_key and e.endpoint != endpoint
        }

    def _parties(
        self, seed: Seed, seats: Sequence[tuple[Seat, DataDir]]
    ) -> Iterator[tuple[DataDir, Config, Seed, PublicPart]]:
        for seat, place in seats:
            own_seed = seed if place is self._datadir else seed.beside(seat.kind)
            config = Config(seat.kind, seat.name, place.network, allow_mainnet=place.network == MAINNET)
            yield place, config, own_seed, make_part(config, own_seed, seat.endpoint, seat.roles, seat.person)

    def _check_same(self, seed: Seed) -> None:
        """Raise StateError unless this device was made for the same seats, and is in no roster yet."""
        for place, _, _, part in self._parties(seed, self._places):
            if not exists(place.seed_file):
                continue
            with opened(place) as party:
                is_free = party.roster is None and party.part == part
            if not is_free:
                raise StateError(
                    f"{place.path} was set up for another invitation, so nothing was changed; choose another --datadir",
                    code="datadir-exists",
                )

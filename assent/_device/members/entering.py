"""The workflow of `assent join` with an invitation to a running cluster."""

from __future__ import annotations

import dataclasses
import os
import time
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from msgspec.structs import replace

from assent._device.datadir import kdf_cost, make_datadir, make_part
from assent._device.joining.device import clear_half_made
from assent._device.joining.owner import Owner
from assent._device.joining.prepare import begin_setup, setup_datadir
from assent._device.members.codes import CodeReader, compare
from assent._device.members.line import Line, listening, relayed
from assent._device.processes import in_background
from assent.events import Event, Progress
from cluster.errors import PeerError, Refused, StateError
from cluster.joining.admission.invitation import CoordinatorAddress, MemberInvitation, guest_key
from cluster.joining.admission.messages import Seat, SeatKeys, Welcome, read_welcome, showable
from cluster.joining.admission.newcomer import Done, Newcomer
from cluster.joining.admission.plan import Pending
from cluster.joining.admission.steps import Compare
from cluster.joining.mainnet import MAINNET
from cluster.joining.pairing import Abort, Send, check_network
from cluster.keys.seed import Seed
from cluster.members.describing import lines
from cluster.process.config import Config, read_config, write_config
from cluster.process.party import opened
from cluster.process.pending import load_pending, store_pending
from cluster.process.relay import IDLE_S
from cluster.roster.public_part import PublicPart
from cluster.storage.datadir import DataDir
from cluster.storage.files import write_private
from cluster.transport import is_onion, listening_at
from cluster.transport.profile import loopback_of

__all__ = ["Applicant", "EnterOptions", "NewcomerOwner", "applicant_at", "enter_cluster"]

FIRST_REPLY_S = 20.0
ONION_S = 120.0


class NewcomerOwner(Owner, CodeReader, Protocol):
    """The prompts of a newcomer. A front end implements them."""


class Offered(Event, frozen=True):
    """An inviter has offered this device a place. Its names are unverified, and cannot pass for a code."""

    inviter: str
    network: str
    seats: tuple[str, ...]

    def describe(self) -> str:
        """Return who invites this device, and as what."""
        return (
            f"{self.inviter} invites this device to a wallet on {self.network}, as {' and '.join(self.seats)}"
        )


@dataclass(frozen=True, slots=True)
class EnterOptions:
    """The arguments of `assent join`. `bind` is where a new coordinator listens, if not at its public address."""

    root: Path | None = None
    network: str | None = None
    socks: str = ""
    bind: str = ""
    kdf_memory_mib: int | None = None


@dataclass(frozen=True, slots=True)
class Applicant:
    """A newcomer's device and the change that adds it. `address` is its coordinator's, or "" if it has none."""

    datadir: DataDir
    name: str
    kind: str
    change_id: str
    lines: tuple[str, ...]
    fingerprint: tuple[str, ...]
    is_proposed: bool
    address: str


def applicant_at(datadir: DataDir) -> Applicant | None:
    """Describe the change that a newcomer's device waits for, or return None if it has agreed to none."""
    pending = load_pending(datadir)
    if pending is None:
        return None
    plan = pending.plan
    added, board = plan.proposal.edits.added, plan.board(plan.proposal.edits.added[0].identity)
    address = next((str(CoordinatorAddress(m.endpoint, m.transport)) for m in added if m.endpoint), "")
    return Applicant(
        datadir,
        added[0].name,
        added[0].kind,
        plan.proposal_id.hex(),
        tuple(lines(plan.proposal.edits, board)),
        pending.fingerprint(),
        pending.proposal is not None,
        address,
    )


def enter_cluster(
    invitation: MemberInvitation, options: EnterOptions, owner: NewcomerOwner, report: Progress
) -> Applicant:
    """Create this device's keys, compare codes with the inviter, and store the proposal that adds it.

    The inviter is contacted before anything is created, so a bad invitation leaves no files. A new coordinator is
    started, because it may have to carry the change.
    """
    with _line(invitation, options) as line:
        welcome = _await_welcome(line, invitation)
        check_network(welcome.network, options.network)
        report(_offered(welcome))
        datadir = DataDir.locate(options.root, welcome.network)
        if not datadir.pending_file.exists():
            setup_datadir(options.root, welcome.network)
        with begin_setup(datadir, "join", owner):
            device = _Device(datadir, welcome.seats, options)
            passphrase, seed = device.open(owner)
            _drive(device.newcomer(welcome, invitation, seed), line, device, owner, invitation)
            seed.wipe()
    applicant = applicant_at(datadir)
    assert applicant is not None  # `_drive` has stored it
    if applicant.address:
        in_background(report, datadir, passphrase)
    return applicant


def _line(invitation: MemberInvitation, options: EnterOptions) -> AbstractContextManager[Line]:
    plain = invitation.invitation
    if invitation.is_to_coordinator:
        return listening(plain, options.bind or listening_at(plain.endpoint))
    return relayed(plain.endpoint, invitation.server_key, guest_key(plain.secret).secret, options.socks)


def _await_welcome(line: Line, invitation: MemberInvitation) -> Welcome:
    where = invitation.invitation.where
    deadline = time.monotonic() + (ONION_S if is_onion(invitation.invitation.endpoint) else FIRST_REPLY_S)
    while not (reply := line.ask(b"")):
        if line.is_refused():
            raise Refused(
                "this invitation has expired or been used, or the inviter's command has ended; ask for a new one",
                code="invitation-expired",
            )
        if time.monotonic() > deadline:
            raise PeerError(
                f"the inviter does not answer at {where}; check that their command is still running, and that both "
                "devices can reach that address",
                code="inviter-unreachable",
            )
    return read_welcome(reply)


def _offered(welcome: Welcome) -> Offered:
    seats = tuple(f"{seat.kind} {showable(seat.name, '')}".strip() for seat in welcome.seats)
    return Offered(showable(welcome.inviter, "a member"), welcome.network, seats)


def _drive(
    newcomer: Newcomer, line: Line, device: _Device, owner: NewcomerOwner, invitation: MemberInvitation
) -> None:
    patience_s = ONION_S if is_onion(invitation.invitation.endpoint) else IDLE_S
    while True:
        step = newcomer.step()
        if step.store is not None:
            device.store(step.store, invitation)
        match step.action:
            case Send(message):
                newcomer.receive(line.ask(message))
                if line.silent_s > patience_s:
                    raise PeerError(
                        "the inviter has stopped answering; if `assent member list` there shows no change that adds "
                        "this device, ask for a new invitation",
                        code="inviter-unreachable",
                    )
            case Compare() as comparison:
                compare(newcomer, comparison, owner)
            case Abort(error):
                line.deliver(newcomer.message)
                raise error
            case Done(_, message):
                line.deliver(message)
                return


class _Device:
    """The data directories of a newcomer: the first seat's, and beside it a coordinator's, with a derived seed."""

    def __init__(self, datadir: DataDir, seats: Sequence[Seat], options: EnterOptions) -> None:
        if [seat.kind for seat in seats[1:]] not in ([], ["coordinator"]) or (
            seats[1:] and seats[0].kind != "client"
        ):
            raise Refused("this release cannot run these parties on one device", code="pairing-conflict")
        self._datadir, self._options = datadir, options
        self._places = tuple(zip(seats, (datadir, datadir.beside("coordinator")), strict=False))
        self._words: tuple[str, ...] = ()

    def open(self, owner: Owner) -> tuple[bytes, Seed]:
        """Create the device, or unlock the one of an earlier invitation. Return its passphrase and seed."""
        datadir, cost = self._datadir, kdf_cost(self._options.kdf_memory_mib)
        if datadir.seed_file.exists():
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
        for place, config, own_seed, part in self._parties(seed):
            if not place.seed_file.exists():
                clear_half_made(place)
                place.create()
                store_pending(place, None)
                make_datadir(place, config, own_seed, part, passphrase, cost)
        return passphrase, seed

    def newcomer(self, welcome: Welcome, invitation: MemberInvitation, seed: Seed) -> Newcomer:
        """Return the state machine that answers the invitation with this device's keys."""
        keys = tuple(SeatKeys(part.identity, part.transport) for *_, part in self._parties(seed))
        identity = seed.keys(self._datadir.network).identity()
        return Newcomer(welcome, keys, identity, invitation.invitation.meeting, os.urandom(32))

    def store(self, pending: Pending, invitation: MemberInvitation) -> None:
        """Store what was agreed, and how this device reaches the coordinator."""
        self._words = self._words or pending.fingerprint()
        moved = self._moved(pending, invitation)
        for seat, place in self._places:
            config = dataclasses.replace(read_config(place), socks=self._options.socks)
            if seat.kind == "coordinator":
                config = dataclasses.replace(config, bind=self._options.bind)
            else:
                config = dataclasses.replace(config, coordinators=moved)
            write_private(place.config_file, write_config(config))
            store_pending(place, replace(pending, words=self._words))

    def _moved(self, pending: Pending, invitation: MemberInvitation) -> dict[str, str]:
        endpoint = invitation.invitation.endpoint
        if invitation.is_to_coordinator:
            local = loopback_of(self._options.bind or listening_at(endpoint))
            return {seat.name: local for seat, _ in self._places if seat.endpoint not in {"", local}}
        entries = pending.plan.board(b"").roster.coordinators
        return {
            e.name: endpoint
            for e in entries
            if e.transport == invitation.server_key and e.endpoint != endpoint
        }

    def _parties(self, seed: Seed) -> Iterator[tuple[DataDir, Config, Seed, PublicPart]]:
        for seat, place in self._places:
            own_seed = seed if place is self._datadir else seed.beside("coordinator")
            config = Config(seat.kind, seat.name, place.network, allow_mainnet=place.network == MAINNET)
            yield place, config, own_seed, make_part(config, own_seed, seat.endpoint, seat.roles, seat.person)

    def _check_same(self, seed: Seed) -> None:
        """Raise StateError unless this device was made for the same seats, and is in no roster yet."""
        for place, _, _, part in self._parties(seed):
            if not place.seed_file.exists():
                continue
            with opened(place) as party:
                is_free = party.roster is None and party.part == part
            if not is_free:
                raise StateError(
                    f"{place.path} was set up for another invitation, so nothing was changed; choose another --datadir",
                    code="datadir-exists",
                )

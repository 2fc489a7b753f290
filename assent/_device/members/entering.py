"""The workflow of `assent join` with an invitation to a running cluster."""

from __future__ import annotations

import time
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Protocol

from assent._device.joining.owner import Owner
from assent._device.joining.prepare import begin_setup, setup_datadir
from assent._device.members.codes import CodeReader, compare
from assent._device.members.line import Line, listening, relayed
from assent._device.members.new_device import EnterOptions, NewDevice
from assent._device.members.sent_policies import profile_in
from assent._device.processes.processes import in_background, stop_device
from assent.events import Event, Progress
from cluster.errors import PeerError, Refused
from cluster.features.pairing.process.pending import load_pending
from cluster.features.pairing.process.relay import IDLE_S
from cluster.features.pairing.protocol.admission.invitation import (
    CoordinatorAddress,
    MemberInvitation,
    guest_key,
)
from cluster.features.pairing.protocol.admission.messages import Welcome, read_welcome, showable
from cluster.features.pairing.protocol.admission.newcomer import Done, Newcomer
from cluster.features.pairing.protocol.admission.plan import NodePlan
from cluster.features.pairing.protocol.admission.steps import Compare, Review
from cluster.features.pairing.protocol.pairing import Abort, Send, check_network
from cluster.features.pairing.protocol.releases import PROBE
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import is_onion, listening_at
from cluster.process.control_socket import process_at
from cluster.process.party import own_identity_beside
from cluster.process.settings.config import read_config
from cluster.protocol.members.describing import lines
from cluster.protocol.members.roster_store import RosterStore

__all__ = ["Applicant", "EnterOptions", "NewcomerOwner", "applicant_at", "enter_cluster", "offered"]

FIRST_REPLY_S = 30.0
ONION_S = 120.0


class NewcomerOwner(Owner, CodeReader, Protocol):
    """The prompts of a newcomer. A front end implements them."""

    def accepts(self, plan: NodePlan, roster_store: RosterStore) -> bool:
        """Show a new node's terms (see `Review`), and return True if the owner accepts them."""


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
    has_channel_policy: bool = False


def applicant_at(datadir: DataDir) -> Applicant | None:
    """Describe the change that a newcomer's device waits for, or return None if it has agreed to none."""
    pending = load_pending(datadir)
    if pending is None:
        return None
    plan = pending.plan
    config, edits = read_config(datadir), plan.proposal.edits
    own = own_identity_beside(
        (datadir if config.role == "coordinator" else datadir.beside("coordinator")).database
    )
    roster_store = plan.roster_store(own_identity_beside(datadir.database))
    role = next((member.role for member in edits.added if member.identity == roster_store.me), config.role)
    address = next(
        (str(CoordinatorAddress(m.endpoint, m.transport)) for m in edits.added if m.identity == own), ""
    )
    return Applicant(
        datadir,
        config.name,
        role,
        pending.proposal_id.hex(),
        tuple(lines(plan.proposal.edits, roster_store)),
        pending.fingerprint(),
        pending.proposal is not None,
        address,
        isinstance(plan, NodePlan) and any(profile_in(policy).channel_rules for policy in plan.policies),
    )


def enter_cluster(
    invitation: MemberInvitation, options: EnterOptions, owner: NewcomerOwner, report: Progress
) -> Applicant:
    """Create this device's keys, compare codes with the inviter, and store the proposal that adds it.

    The inviter is contacted before anything is created, so a bad invitation leaves no files. A new coordinator is
    started, because it may have to carry the change, and a new node, because everybody waits for it afterwards.
    """
    with _line(invitation, options) as line:
        welcome = _await_welcome(line, invitation)
        check_network(welcome.network, options.network)
        report(offered(welcome))
        datadir = DataDir.locate(options.root, welcome.network)
        if not exists(datadir.pending_file):
            setup_datadir(options.root, welcome.network)
        device = NewDevice(datadir, welcome.seats, options)
        with begin_setup(datadir, "join", owner):
            _stop_waiting(datadir)
            passphrase, seed = device.open(owner)
            _drive(device.newcomer(welcome, invitation, seed), line, device, owner, invitation)
            seed.wipe()
    applicant = applicant_at(datadir)
    assert applicant is not None  # `_drive` has stored it
    if applicant.address or applicant.kind == "node":
        in_background(report, datadir, passphrase)
    return applicant


def _stop_waiting(datadir: DataDir) -> None:
    """Stop the node of an earlier invitation, which holds the data directory."""
    if (
        exists(datadir.pending_file)
        and process_at(datadir.control_socket)
        and read_config(datadir).role == "node"
    ):
        stop_device(datadir)


def _line(invitation: MemberInvitation, options: EnterOptions) -> AbstractContextManager[Line]:
    plain = invitation.invitation
    if invitation.is_to_coordinator:
        return listening(plain, options.bind or listening_at(plain.endpoint))
    return relayed(
        plain.endpoint, invitation.server_key, guest_key(plain.secret).secret, options.socks, PROBE
    )


def _await_welcome(line: Line, invitation: MemberInvitation) -> Welcome:
    where = invitation.invitation.where
    deadline = time.monotonic() + (ONION_S if is_onion(invitation.invitation.endpoint) else FIRST_REPLY_S)
    while not (reply := line.ask(PROBE)):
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


def offered(welcome: Welcome) -> Offered:
    """Return the event that shows an offer."""
    seats = tuple(f"{seat.role} {showable(seat.name, '')}".strip() for seat in welcome.seats)
    return Offered(showable(welcome.inviter, "a member"), welcome.network, seats)


def _drive(
    newcomer: Newcomer, line: Line, device: NewDevice, owner: NewcomerOwner, invitation: MemberInvitation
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
            case Review(plan):
                line.outgoing = newcomer.message
                (newcomer.accept if owner.accepts(plan, plan.roster_store(b"")) else newcomer.reject)()
            case Abort(error):
                line.deliver(newcomer.message)
                raise error
            case Done(_, message):
                line.deliver(message)
                return

"""The workflow of `assent member add` and `replace`: invite newcomers, compare codes, and propose the change."""

from __future__ import annotations

import os
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from msgspec.structs import replace

from assent._device.members.carried import carried
from assent._device.members.codes import CodeReader, compare
from assent._device.members.line import Line, calling, relayed
from assent._device.members.voters import Voter
from assent._device.phone.access import stored_gateway
from assent._device.phone.link import link_of
from assent.node import Node
from cluster.errors import ClusterError, ConfigError, PeerError, UsageError
from cluster.features.pairing.process.carrier import name_carrier
from cluster.features.pairing.process.relay import IDLE_S
from cluster.features.pairing.protocol.admission.invitation import CoordinatorAddress, MemberInvitation
from cluster.features.pairing.protocol.admission.inviter import Inviter, Propose, Proposed
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.pairing.protocol.admission.plan import Plan
from cluster.features.pairing.protocol.admission.steps import Compare
from cluster.features.pairing.protocol.admission.vacancies import NodeVacancy, Vacancy
from cluster.features.pairing.protocol.gateway import GatewayLink
from cluster.features.pairing.protocol.invitation import SECRET_BYTES, Invitation
from cluster.features.pairing.protocol.pairing import Abort, Send
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import NodeEndpoint, is_onion
from cluster.process.device_connection import now
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Seed, TransportKey
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.release import mismatch_text
from cluster.protocol.messages.unsigned import UNSIGNED, Invite
from cluster.protocol.roster.roster import CoordinatorEntry

__all__ = ["Host", "Inviting", "phone_gateway"]

CONNECT_S = 10.0
ONION_CONNECT_S = 120.0

SLOW_CONNECT_S = 30.0
"""The extra time for a coordinator that is there. It refuses the line until the invitation has reached it."""

ASK_AGAIN_S = 3.0

STORED_S = 15.0
"""How long to wait for the newcomer to store the proposal. It has already stored all that it needs."""


class Host(CodeReader, Protocol):
    """The prompts of an inviter. A front end implements them."""

    def show_invitation(self, invitation: MemberInvitation, seats: Sequence[Seat]) -> None:
        """Show how the newcomer for these seats joins."""

    def show_bundles(self, seats: Sequence[Seat]) -> None:
        """Show how the air-gapped newcomer for these seats joins."""

    def show_arrival(self, seats: Sequence[Seat], awaited: int) -> None:
        """Show that a newcomer has answered, and how many have not. The codes come when all have."""

    def show_refusal(self, text: str) -> None:
        """Show that a device of another release has answered. The invitation stays open."""


def phone_gateway(datadir: DataDir, link: str, *, for_app: bool = False) -> GatewayLink:
    """Return the addresses for a phone, from a link or else from this device's coordinator.

    Another device's coordinator is not asked, because it could name a page that steals the newcomer's key.
    """
    if link:
        given = GatewayLink.read(link)
        if for_app and not given.is_pinned:
            raise UsageError(
                "--phone-link is for the web page; with --app, give the one that `assent phone link --app` shows",
                code="conflicting-options",
            )
        return given
    coordinator = datadir.beside("coordinator")
    if (gateway := stored_gateway(coordinator)) is None:
        raise ConfigError(
            "this device runs no gateway for phones; give --phone-link with the link that "
            f"`assent phone link{' --app' * for_app}` shows on the coordinator's device",
            code="no-gateway",
        )
    return link_of(gateway, coordinator, for_app=for_app)


@dataclass(frozen=True, slots=True)
class _Meeting:
    """One newcomer's invitation, and a function that reopens its line after a coordinator's restart."""

    inviter: Inviter
    line: Line
    invitation: MemberInvitation | None
    """None for an air-gapped newcomer."""
    keep_open: Callable[[], None]


@dataclass(frozen=True, slots=True)
class Inviting:
    """The invitations of one change by the node or approver in `datadir`, checked against `roster_store`.

    The voter is opened only to propose, so that an approver's device stays free while the newcomers are awaited.
    """

    datadir: DataDir
    roster_store: RosterStore
    vacancy: Vacancy | NodeVacancy
    older_coordinators: tuple[str, ...]
    open_voter: Callable[[], AbstractContextManager[Voter]]
    unlock: Callable[[DataDir], Seed]
    accepts_unreviewed: bool = False
    is_air_gapped: bool = False

    def run(self, host: Host) -> Plan:
        """Agree on the proposal with every newcomer, sign it, and return a plan. Until then nothing is stored."""
        with ExitStack() as stack:
            meetings = [stack.enter_context(self._meeting(*pair)) for pair in self._inviters()]
            try:
                for meeting in meetings:
                    if meeting.invitation is None:
                        host.show_bundles(meeting.inviter.seats)
                    else:
                        host.show_invitation(meeting.invitation, meeting.inviter.seats)
                self._drive(meetings, host)
            except BaseException:
                meetings[0].inviter.cancel()
                for meeting in meetings:
                    meeting.line.deliver(meeting.inviter.message)
                raise
        plan = meetings[0].inviter.plan
        assert plan is not None  # `_drive` returns only after proposing
        return plan

    def _inviters(self) -> list[tuple[Inviter, bytes]]:
        """Return each place's state machine, with the secret of its invitation."""
        pairs: list[tuple[Inviter, bytes]] = []
        inviter = None
        for _ in self.vacancy.places:
            invitation = Invitation("", os.urandom(SECRET_BYTES))
            try:
                inviter = Inviter(
                    self.roster_store,
                    self.vacancy,
                    invitation.meeting,
                    os.urandom(32),
                    now().wall_ms,
                    after=inviter,
                )
            except ValueError as error:
                raise UsageError(str(error), code="invalid-member-change") from None
            pairs.append((inviter, invitation.secret))
        return pairs

    def _drive(self, meetings: Sequence[_Meeting], host: Host) -> None:
        deadline, waiting, arrived = float("inf"), deque(meetings), set()
        while waiting and time.monotonic() < deadline:
            for meeting in meetings:
                meeting.line.outgoing = meeting.inviter.message
            meeting = waiting.popleft()
            inviter = meeting.inviter
            match inviter.step(now().wall_ms):
                case Send(message):
                    _exchange(meeting, message, host)
                    meeting.keep_open()
                case Compare() as comparison:
                    compare(inviter, comparison, host)
                case Propose(edits):
                    self._propose(inviter, edits)
                    deadline = time.monotonic() + (0 if self.is_air_gapped else STORED_S)
                case Abort(error):
                    raise error
                case Proposed():
                    continue
            waiting.append(meeting)
            if inviter.has_newcomer and inviter not in arrived:
                arrived.add(inviter)
                host.show_arrival(inviter.seats, len(meetings) - len(arrived))

    def _propose(self, inviter: Inviter, edits: Edits) -> None:
        with self.open_voter() as voter:
            roster_store = voter.roster_store()
            inviter.check_unchanged(roster_store)
            voter.accepts_unreviewed = self.accepts_unreviewed
            hosts = {seat.name for seat in self.vacancy.seats if seat.kind == "coordinator"}
            coordinator = next((member for member in edits.added if member.name in hosts), None)
            voter.propose(
                edits, wait=coordinator is None
            )  # a new coordinator starts only once it has the proposal
            if coordinator is not None:
                name_carrier(self.datadir, CoordinatorAddress(coordinator.endpoint, coordinator.transport))
            inviter.proposed(voter.roster_store().proposals[roster_store.me].statement)

    @contextmanager
    def _meeting(self, inviter: Inviter, secret: bytes) -> Iterator[_Meeting]:
        config, message = read_config(self.datadir), inviter.message
        if self.is_air_gapped:
            with carried(
                self.datadir, inviter.seats[0].name, Invitation("", secret).meeting, message
            ) as line:
                yield _Meeting(inviter, line, None, lambda: None)
            return
        if endpoint := next((seat.endpoint for seat in inviter.seats if seat.endpoint), ""):
            invitation = Invitation(endpoint.removeprefix("tcp://"), secret)
            with calling(invitation, config.socks, message) as line:
                yield _Meeting(inviter, line, MemberInvitation.to_coordinator(invitation), lambda: None)
            return
        for listed in self.roster_store.roster.coordinators:
            if listed.name in self.older_coordinators:
                continue
            entry = replace(listed, endpoint=config.coordinators.get(listed.name, listed.endpoint))
            key = TransportKey(os.urandom(32))
            invite = Invite(secret, key.public, is_further=isinstance(self.vacancy, NodeVacancy))
            ask = partial(self._ask_to_relay, entry, invite, config.socks)
            ask()
            with relayed(entry.endpoint, entry.transport, key.secret, config.socks, message) as line:
                keep_open = _keeping_open(line, ask)
                if _connects(line, entry, keep_open):
                    invitation = Invitation(_public_address(listed, entry), secret)
                    yield _Meeting(inviter, line, MemberInvitation(invitation, entry.transport), keep_open)
                    return
        raise PeerError(
            "no coordinator can relay an invitation; start one, or if it is lost, replace it first with "
            "`assent member replace COORDINATOR --listen HOST:PORT`",
            code="coordinator-unreachable",
        )

    def _ask_to_relay(self, entry: CoordinatorEntry, invite: Invite, socks: str) -> None:
        if read_config(self.datadir).role == "node":
            Node(self.datadir).open_invitation(
                entry.identity,
                invite.secret,
                invite.inviter_key,
                is_further=invite.is_further,
            )
            return
        seed = self.unlock(self.datadir)
        secret = seed.keys(self.datadir.network).transport().secret
        seed.wipe()
        with closing(NodeEndpoint(entry.endpoint, entry.transport, secret, socks=socks)) as connection:
            deadline = time.monotonic() + (IDLE_S if is_onion(entry.endpoint) else ASK_AGAIN_S)
            while connection.is_dialling() or (not connection.connected() and time.monotonic() < deadline):
                time.sleep(0.02)
            connection.send(encode(invite), UNSIGNED)
            time.sleep(0.2)  # closing drops what is unsent


def _exchange(meeting: _Meeting, message: bytes, host: Host) -> None:
    inviter = meeting.inviter
    had_refused = inviter.refused_release is not None
    inviter.receive(meeting.line.ask(message))
    if inviter.refused_release is not None and not had_refused:
        host.show_refusal(mismatch_text("the newcomer", inviter.refused_release, "this device"))


def _keeping_open(line: Line, ask: Callable[[], None]) -> Callable[[], None]:
    asked_at_s = time.monotonic()

    def keep_open() -> None:
        nonlocal asked_at_s
        if min(line.silent_s, time.monotonic() - asked_at_s) > ASK_AGAIN_S:
            with suppress(ClusterError):  # this device's node may be restarting too
                ask()
            asked_at_s = time.monotonic()

    return keep_open


def _connects(line: Line, entry: CoordinatorEntry, keep_open: Callable[[], None]) -> bool:
    deadline = time.monotonic() + (ONION_CONNECT_S if is_onion(entry.endpoint) else CONNECT_S)
    while not line.has_connected and time.monotonic() < deadline + (
        SLOW_CONNECT_S if line.may_connect() else 0
    ):
        keep_open()
        time.sleep(0.05)
    return line.has_connected


def _public_address(listed: CoordinatorEntry, used: CoordinatorEntry) -> str:
    """Return the `host:port` that this device uses, unless only this machine can use it."""
    is_local = used.endpoint.startswith(("tcp://127.", "tcp://[::1]", "tcp://localhost:"))
    is_listed_local = listed.endpoint.startswith(("tcp://127.", "tcp://[::1]", "tcp://localhost:"))
    return (listed if is_local and not is_listed_local else used).endpoint.removeprefix("tcp://")

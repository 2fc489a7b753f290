"""The workflow of `assent member add` and `replace`: invite a newcomer, compare codes, and propose the change."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from msgspec.structs import replace

from assent._device.members.codes import CodeReader, compare
from assent._device.members.line import Line, calling, relayed
from assent._device.members.voters import Voter
from assent._device.phone_link import link_of
from assent.node import Node
from cluster.errors import ClusterError, ConfigError, PeerError, UsageError
from cluster.joining.admission.invitation import CoordinatorAddress, MemberInvitation
from cluster.joining.admission.inviter import Inviter, Propose, Proposed, Vacancy
from cluster.joining.admission.plan import Plan
from cluster.joining.admission.steps import Compare
from cluster.joining.gateway import GatewayLink
from cluster.joining.invitation import SECRET_BYTES, Invitation
from cluster.joining.pairing import Abort, Send
from cluster.keys.seed import Seed, TransportKey
from cluster.members.board import Board
from cluster.members.statements import Edits
from cluster.messages.codec import encode
from cluster.messages.unsigned import UNSIGNED, Invite
from cluster.process.carrier import name_carrier
from cluster.process.config import read_config
from cluster.process.device_connection import now
from cluster.process.relay import IDLE_S
from cluster.roster.roster import CoordinatorEntry
from cluster.storage.datadir import DataDir
from cluster.transport import NodeEndpoint, is_onion

__all__ = ["Host", "Inviting", "phone_gateway"]

CONNECT_S = 10.0
ONION_CONNECT_S = 120.0
ASK_AGAIN_S = 3.0

STORED_S = 15.0
"""How long to wait for the newcomer to store the proposal. It has already stored all that it needs."""


class Host(CodeReader, Protocol):
    """The prompts of an inviter. A front end implements them."""

    def show_invitation(self, invitation: MemberInvitation) -> None:
        """Show how the newcomer joins."""


def phone_gateway(datadir: DataDir, link: str) -> GatewayLink:
    """Return the phone app's address and its gateway's, from a link or else from this device's coordinator.

    Another device's coordinator is not asked, because it could name an app that steals the newcomer's key.
    """
    if link:
        return GatewayLink.read(link)
    coordinator = datadir.beside("coordinator")
    gateway = read_config(coordinator).door if coordinator.config_file.exists() else None
    if gateway is None:
        raise ConfigError(
            "this device runs no gateway for phones; give --phone-link with the link that "
            "`assent phone link` shows on the coordinator's device",
            code="no-gateway",
        )
    return GatewayLink.read(link_of(gateway, None))


@dataclass(frozen=True, slots=True)
class Inviting:
    """One invitation by the node or approver in `datadir`, whose vacancy has been checked against `board`.

    The voter is opened only to propose, so that an approver's device stays free while the newcomer is awaited.
    """

    datadir: DataDir
    board: Board
    vacancy: Vacancy
    older_coordinators: tuple[str, ...]
    open_voter: Callable[[], AbstractContextManager[Voter]]
    unlock: Callable[[DataDir], Seed]

    def run(self, host: Host) -> Plan:
        """Agree on the proposal with a newcomer, sign it, and return the plan. Until then nothing is stored."""
        invitation = Invitation("", os.urandom(SECRET_BYTES))
        try:
            inviter = Inviter(self.board, self.vacancy, invitation.meeting, os.urandom(32), now().wall_ms)
        except ValueError as error:
            raise UsageError(str(error), code="invalid-member-change") from None
        with self._line(invitation.secret, inviter.message) as (line, shown, keep_open):
            try:
                host.show_invitation(shown)
                self._drive(inviter, line, host, keep_open)
            except BaseException:
                inviter.cancel()
                line.deliver(inviter.message)
                raise
        assert inviter.plan is not None  # `_drive` returns only after proposing
        return inviter.plan

    def _drive(self, inviter: Inviter, line: Line, host: Host, keep_open: Callable[[], None]) -> None:
        deadline = float("inf")
        while time.monotonic() < deadline:
            line.outgoing = inviter.message
            match inviter.step(now().wall_ms):
                case Send(message):
                    inviter.receive(line.ask(message))
                    keep_open()
                case Compare() as comparison:
                    compare(inviter, comparison, host)
                case Propose(edits):
                    self._propose(inviter, edits)
                    deadline = time.monotonic() + STORED_S
                case Abort(error):
                    raise error
                case Proposed():
                    return

    def _propose(self, inviter: Inviter, edits: Edits) -> None:
        with self.open_voter() as voter:
            board = voter.board()
            inviter.check_unchanged(board)
            coordinator = next((member for member in edits.added if member.kind == "coordinator"), None)
            voter.propose(
                edits, wait=coordinator is None
            )  # a new coordinator starts only once it has the proposal
            if coordinator is not None:
                name_carrier(self.datadir, CoordinatorAddress(coordinator.endpoint, coordinator.transport))
            inviter.proposed(voter.board().proposals[board.me].statement)

    @contextmanager
    def _line(
        self, secret: bytes, message: bytes
    ) -> Iterator[tuple[Line, MemberInvitation, Callable[[], None]]]:
        """Yield the line, the invitation to it, and a function that reopens it after a coordinator's restart."""
        config = read_config(self.datadir)
        if endpoint := next((seat.endpoint for seat in self.vacancy.seats if seat.endpoint), ""):
            invitation = Invitation(endpoint.removeprefix("tcp://"), secret)
            with calling(invitation, config.socks, message) as line:
                yield line, MemberInvitation.to_coordinator(invitation), lambda: None
            return
        for listed in self.board.roster.coordinators:
            if listed.name in self.older_coordinators:
                continue
            entry = replace(listed, endpoint=config.coordinators.get(listed.name, listed.endpoint))
            key = TransportKey(os.urandom(32))
            ask = partial(self._ask_to_relay, entry, Invite(secret, key.public), config.socks)
            ask()
            with relayed(entry.endpoint, entry.transport, key.secret, config.socks, message) as line:
                keep_open = _keeping_open(line, ask)
                if _connects(line, entry, keep_open):
                    invitation = Invitation(_public_address(listed, entry), secret)
                    yield line, MemberInvitation(invitation, entry.transport), keep_open
                    return
        raise PeerError(
            "no coordinator can relay an invitation; start one, or if it is lost, replace it first with "
            "`assent member replace COORDINATOR --listen HOST:PORT`",
            code="coordinator-unreachable",
        )

    def _ask_to_relay(self, entry: CoordinatorEntry, invite: Invite, socks: str) -> None:
        if read_config(self.datadir).role == "node":
            Node(self.datadir).open_invitation(entry.identity, invite.secret, invite.inviter_key)
            return
        seed = self.unlock(self.datadir)
        secret = seed.keys(self.datadir.network).transport().secret
        seed.wipe()
        with closing(NodeEndpoint(entry.endpoint, entry.transport, secret, socks=socks)) as connection:
            deadline = time.monotonic() + (IDLE_S if is_onion(entry.endpoint) else ASK_AGAIN_S)
            while not connection.connected() and time.monotonic() < deadline:
                time.sleep(0.02)
            connection.send(encode(invite), UNSIGNED)
            time.sleep(0.2)  # closing drops what is unsent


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
    while not line.has_connected and time.monotonic() < deadline:
        keep_open()
        time.sleep(0.05)
    return line.has_connected


def _public_address(listed: CoordinatorEntry, used: CoordinatorEntry) -> str:
    """Return the `host:port` that this device uses, unless only this machine can use it."""
    is_local = used.endpoint.startswith(("tcp://127.", "tcp://[::1]", "tcp://localhost:"))
    is_listed_local = listed.endpoint.startswith(("tcp://127.", "tcp://[::1]", "tcp://localhost:"))
    return (listed if is_local and not is_listed_local else used).endpoint.removeprefix("tcp://")

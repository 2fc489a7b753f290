"""Run the pairing protocol on a networked device, over a connection to the pairing server."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace

from assent._device.directory.setup_progress import Invited, Progress, store_progress
from assent._device.joining.device import Device
from assent._device.joining.events import event_of
from assent._device.joining.owner import Owner, compare_codes
from assent.events import Progress as Report
from cluster.errors import ClusterError, PeerError
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.messages import ServerReply
from cluster.features.pairing.protocol.pairing import Abort, Accept, Compare, Done, Pairing, Send
from cluster.features.pairing.protocol.participant import read_server_reply
from cluster.features.pairing.protocol.planning import PairingSetup
from cluster.features.pairing.protocol.releases import PROBE
from cluster.io.settings.files import profile_of_text
from cluster.io.transport import listening_at
from cluster.io.transport.pairing import PairingConnection
from cluster.io.transport.profile import loopback_of

__all__ = ["REPLY_S", "Driver", "begin_pairing", "connect", "local_endpoint", "look", "notify"]

REPLY_S = 5.0
POLL_S = 0.1

NOTIFY_S = 10.0
"""How long a device waits for the server to acknowledge its last message, before it continues anyway."""


def connect(invitation: Invitation, endpoint: str = "", socks: str = "") -> PairingConnection:
    """Connect to the pairing server, at `endpoint` if given and else at the invitation's address."""
    return PairingConnection(
        endpoint or invitation.endpoint, invitation.line_key.public, os.urandom(32), socks
    )


def local_endpoint(invited: Invited) -> str:
    """Return the local endpoint of the pairing server, and later the coordinator, that `assent start` runs here."""
    return loopback_of(invited.bind or listening_at(Invitation.read(invited.invitation).endpoint))


def look(invitation: Invitation, socks: str = "") -> ServerReply:
    """Return the state of a pairing without joining it. Raise PeerError or Refused if it cannot be joined."""
    with connect(invitation, socks=socks) as connection:
        try:
            reply = connection.ask(PROBE, REPLY_S)
        except PeerError:
            raise _unreachable(invitation) from None
    return read_server_reply(reply)


def begin_pairing(
    device: Device, progress: Progress, setup: PairingSetup | None = None, coordinator_file: bytes = b""
) -> Pairing:
    """Create this device's pairing state machine, resuming from the saved `progress`.

    It gets a fresh random value, from which the confirmation codes that owners compare are derived.
    """
    me = device.me
    if setup is None and device.role == "node":  # the first device's client is in `setup`
        me = replace(me, client_file=device.client_file, coordinator_file=coordinator_file)
    return Pairing.begin(me, progress, os.urandom(32), profile_of_text, setup)


def notify(connection: PairingConnection, done: Done) -> None:
    """Tell the pairing server that this device has finished. Errors are ignored, as the server may have exited."""
    with suppress(ClusterError):
        connection.ask(done.message, NOTIFY_S)


def _unreachable(invitation: Invitation) -> PeerError:
    return PeerError(
        f"no answer at {invitation.where} for this invitation; check that `assent start` is running there and that "
        "this device can reach that address, and if it shows a new invitation, run `assent join` with that one",
        code="first-device-unreachable",
    )


@dataclass(frozen=True, slots=True)
class Driver:
    """Runs the pairing state machine and does its I/O: saving progress, messaging the server, prompting the owner."""

    device: Device
    connection: PairingConnection
    owner: Owner
    report: Report
    on_admitted: Callable[[], None] = lambda: None
    """Called once, after the server's first reply that admits this device."""
    check_server: Callable[[], None] = lambda: None
    """Called when the server does not reply. Under `assent start`, it raises if the server's process has exited."""

    def run(self, pairing: Pairing) -> Done:
        """Pair this device, and return once it has stored the roster, charter and policies that all owners
        approved.

        Raises:
            Refused: an owner rejected the proposal, or the pairing server does not admit this device.
            PeerError: the pairing server never replied, or its reply is unreadable.
            Misbehaviour: the pairing server's replies are invalid or contradict each other.
        """
        is_admitted, pause_s = False, 0.0
        while True:
            step = pairing.step()
            if step.store is not None:
                store_progress(self.device.datadir, self.device.role, step.store)
            if (
                not is_admitted
                and pairing.participant.heard is not None
                and not isinstance(step.action, Abort)
            ):
                is_admitted = True
                self.on_admitted()
            for notice in step.notices:
                self.report(event_of(notice))
            match step.action:
                case Send(message):
                    time.sleep(pause_s)
                    self._exchange(pairing, message)
                    pause_s = POLL_S
                case Compare() as comparison:
                    compare_codes(pairing, comparison, self.owner)
                case Accept(plan, progress):
                    self.device.accept(plan)
                    store_progress(self.device.datadir, self.device.role, progress)
                    pairing.accepted()
                case Abort(error):
                    raise error
                case Done() as done:
                    return done

    def _exchange(self, pairing: Pairing, message: bytes) -> None:
        try:
            reply = self.connection.ask(message, REPLY_S)
        except PeerError:
            if not pairing.is_rejected:  # a rejection must be stored even if the server is gone
                self.check_server()
            pairing.no_reply(_unreachable(Invitation.read(pairing.progress.invitation)))
        else:
            pairing.receive(reply)

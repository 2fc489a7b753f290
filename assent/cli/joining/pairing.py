"""One device's way through the meeting, at the terminal: wait for the others, compare, say yes, write it down."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from msgspec.structs import replace

from assent._device.joining.device import Device
from assent._device.joining.progress import Invited, Progress, keep
from assent._device.joining.ready import ready_profiles
from assent.cli.call import Call
from assent.cli.joining.screen import owner_agrees
from cluster.errors import ClusterError, PeerError
from cluster.joining.invitation import Invitation
from cluster.joining.messages import Heard
from cluster.joining.participant import PairingOver, Participant, read_heard
from cluster.joining.plan import Read
from cluster.joining.planning import PairingSetup
from cluster.joining.progress import OFTEN
from cluster.messages.codec import decode
from cluster.settings.files import profile_of_text
from cluster.transport import listening_at
from cluster.transport.pairing import PairingConnection
from cluster.transport.profile import loopback_of

__all__ = ["Pairing", "connected", "look", "own_end", "seated"]

ANSWER_S = 5.0
OWN_ANSWER_S = 2.0
ROUND_S = 0.1
"""How often the table is asked what is new."""

TOLD_S = 10.0
"""So long a device says that it has written all down; then it goes on without an answer."""


def connected(invitation: Invitation, endpoint: str = "", socks: str = "") -> PairingConnection:
    """A line to the first device, by another address than the invitation's if one is given."""
    key = invitation.line_key.public
    return PairingConnection(endpoint or invitation.endpoint, key, os.urandom(32), socks)


def own_end(invited: Invited) -> str:
    """Where the first device itself reaches its coordinator."""
    return loopback_of(invited.bind or listening_at(Invitation.read(invited.invitation).endpoint))


def seated(invited: Invited) -> tuple[str, ...]:
    """Who sits at the first device's own table now; nobody where `assent start` does not run."""
    try:
        with connected(Invitation.read(invited.invitation), own_end(invited)) as line:
            return decode(line.ask(b"", OWN_ANSWER_S), Heard).names
    except (ClusterError, ValueError):
        return ()


def look(line: PairingConnection, invitation: Invitation) -> Heard:
    """Who is there, before anything is made; PeerError or Refused in one line."""
    try:
        return read_heard(line.ask(b"", ANSWER_S))
    except PeerError as silence:
        if str(silence) != "nobody answers":
            raise
        raise PeerError(
            f"nobody answers at {invitation.where} with this invitation: does `assent start` still wait there, and can "
            "this device reach that address?"
        ) from None


@dataclass(slots=True)
class Pairing:
    """A device at the table."""

    call: Call
    device: Device
    line: PairingConnection
    seat: Participant
    progress: Progress
    watch: Callable[[], None] = lambda: None
    """Raises when the table, which is this device's own, has ended."""
    silent: bool = False

    @classmethod
    def of(
        cls,
        call: Call,
        device: Device,
        line: PairingConnection,
        progress: Progress,
        watch: Callable[[], None] = lambda: None,
        begun: PairingSetup | None = None,
    ) -> Pairing:
        """Take a seat, or the one that an interruption left."""
        pairing = Invitation.read(progress.invitation).meeting
        if progress.agreed is not None:
            seat = Participant.again(pairing, device.me, profile_of_text, progress.agreed)
        else:
            seat = Participant(pairing, device.me, profile_of_text, os.urandom(32), begun=begun)
        return cls(call, device, line, seat, progress, watch)

    def sit(self) -> None:
        """Take the place; PeerError or Refused when it cannot be had."""
        with self._forgetting_what_is_over():
            self.seat.receive(self.line.ask(self.seat.send(), ANSWER_S))

    def agree(self) -> Read:
        """Wait for the others, compare, and wait for their yes; the plan that all agreed to is then on this disk.

        Raises:
            Refused: an owner said no, or the table does not go on with this device.
        """
        with self._forgetting_what_is_over():
            if self.progress.agreed is None:
                self._wait_for_words()
                self._ask_owner()
            self._until(lambda: not self.seat.missing, "waiting for the yes at", lambda: self.seat.missing)
        assert self.seat.read is not None
        if not self.progress.accepted:
            self.device.accept(self.seat.read)
            self._keep(accepted=True)
        self.seat.kept = True
        return self.seat.read

    @contextmanager
    def _forgetting_what_is_over(self) -> Iterator[None]:
        """The same command then begins anew; but what all agreed to and stands on this disk no table can end."""
        try:
            yield
        except PairingOver as over:
            if not self.progress.accepted:
                self._keep(
                    agreed=None, invitation="" if over.code == "words-differ" else self.progress.invitation
                )
            raise

    def tell(self) -> None:
        """Let the first device know that this one has written all down; it may have gone on already."""
        with suppress(ClusterError):
            self.line.ask(self.seat.send(), TOLD_S)

    def await_others(self) -> None:
        """At the first device: until all have written it down, since the table's place is then the coordinator's."""
        self._until(
            lambda: not self.seat.awaited,
            "waiting for these devices (if one was interrupted, `assent join` there goes on)",
            lambda: self.seat.awaited,
        )

    def _wait_for_words(self) -> None:
        told: tuple[str, ...] = ()
        is_counted = False
        while self.seat.words is None:
            if self.seat.read is not None and not is_counted:
                self._about_to_open()  # a liar has the plan ready when we sit down
                is_counted = True
            self._exchange()
            heard = self.seat.heard
            if heard is not None and heard.names != told:
                told = heard.names
                self.call.output.talk(f"here: {', '.join(told)} ({len(told)} of {heard.wanted})")
            time.sleep(ROUND_S)
        self._keep(unanswered=0)

    def _about_to_open(self) -> None:
        """Count it before the opening leaves: a liar who hides the words could else try until they fit."""
        if self.progress.unanswered >= OFTEN:
            self.call.output.talk(
                f"{self.progress.unanswered} times this device got so far and no words came. If that was not a bad "
                "line, somebody may be trying until the words fit: use another network, and a new invitation."
            )
        self._keep(unanswered=self.progress.unanswered + 1)

    def _ask_owner(self) -> None:
        if owner_agrees(self.call, self.seat, ready_profiles()):
            self._keep(agreed=self.seat.agree())  # before it leaves
            return
        self.seat.refuses = True
        try:
            self._exchange()
        except PairingOver as over:
            if over.code != "words-differ":
                raise  # another device began anew meanwhile: nobody stands between
        except ClusterError:
            pass
        raise PairingOver(
            "not agreed: no wallet was made, and nothing can be lost. If the words differed, somebody may stand "
            "between the devices: say no on the others too, and begin anew with `assent start`",
            "words-differ",
        )

    def _until(self, done: Callable[[], bool], waits: str, whom: Callable[[], tuple[str, ...]]) -> None:
        told: tuple[str, ...] = ()
        while True:
            self._exchange()
            if done():
                return
            if self.seat.heard is not None and whom() != told:
                told = whom()
                self.call.output.talk(f"{waits}: {', '.join(told)}")
            time.sleep(ROUND_S)

    def _exchange(self) -> None:
        """Say all and hear all; a line that is down for a while costs nothing."""
        try:
            answer = self.line.ask(self.seat.send(), ANSWER_S)
        except PeerError:
            self.watch()
            if not self.silent:
                self.call.output.talk(
                    "the first device does not answer; this one goes on trying (Ctrl-C ends it)"
                )
            self.silent = True
            return
        self.silent = False
        self.seat.receive(answer)

    def _keep(self, **changes: object) -> None:
        self.progress = replace(self.progress, **changes)
        keep(self.device.datadir, self.device.role, self.progress)

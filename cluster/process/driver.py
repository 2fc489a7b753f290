"""The event loop that runs the state machine of a node, coordinator or client.

The loop passes it messages, timers, owner commands and system entropy. The machine returns a `Step`: records to
store and messages to send. Records are always committed first, in one commit per batch of input. A storage
error ends the process, because the outcome of the write is unknown until the next start reloads the log.
"""

from __future__ import annotations

import os
import select
import signal
import socket
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from types import FrameType
from typing import Protocol

import zmq

from cluster.io.transport import Arrived, Links, Oversize, Pollable, check_size
from cluster.process.clock import system_clock
from cluster.process.control_socket import ControlServer
from cluster.protocol.machine.held import Held
from cluster.protocol.machine.step import ApprovalPrompt, Notice, Now, Outgoing, Step
from cluster.protocol.records.log import Record

__all__ = [
    "Clock",
    "Driver",
    "Machine",
    "Memory",
    "NoTranscript",
    "Transcript",
    "system_clock",
]

ENTROPY_BYTES = 32

LONGEST_POLL_MS, RESTING_POLL_MS = 500, 5_000
"""The maximum poll timeout, so that connections are checked regularly."""

HELD_POLL_MS = 100
"""The poll timeout while unsent messages are waiting to be retried."""

IDLE_AFTER_MS = 20
"""How long no input must arrive before background work starts. Shorter gaps are typical of a signing session."""

IDLE_EVERY_MS = 500
"""How long after a search that found no background work the loop does not wake for another."""

Do = Callable[[Callable[[Now, bytes], Step]], object]
"""The type of `Driver.do`, which runs one step of the machine and commits it."""


class Machine(Protocol):
    """A protocol state machine that does no I/O, such as a node, a coordinator or a client."""

    def start(self, now: Now, entropy: bytes) -> Step:
        """Return the records to store and the messages to send when the process starts."""

    def receive(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        """Handle a message that arrived on the connection to the peer whose identity key is `sender`."""

    def tick(self, now: Now, entropy: bytes) -> Step:
        """Handle an expired timer."""


class Memory(Protocol):
    """The durable store for a state machine's records (`cluster.io.storage.store`)."""

    def append(self, records: Sequence[Record]) -> object:
        """Commit the records atomically before returning."""


class Transcript(Protocol):
    """A log of sent and received messages (`cluster.io.storage.transcript_file`)."""

    def heard(self, sender: bytes, message: bytes, signature: bytes, at_ms: int) -> None:
        """Record a message received from the identity key `sender`."""

    def said(self, addressee: bytes, message: bytes, signature: bytes, at_ms: int) -> None:
        """Record a message that is about to be sent."""


class NoTranscript:
    """The default transcript, which records nothing."""

    def heard(self, sender: bytes, message: bytes, signature: bytes, at_ms: int) -> None:
        """Discard a received message without recording it."""

    def said(self, addressee: bytes, message: bytes, signature: bytes, at_ms: int) -> None:
        """Discard an outgoing message without recording it."""


Clock = Callable[[], Now]
"""Returns the current wall-clock and monotonic time."""


def _ignore_question(_: ApprovalPrompt) -> None:
    """Do nothing, as the default `on_question`. `assent pending` still lists the request that needs approval."""


def _ignore_notice(_: Notice) -> None:
    """Do nothing, as the default `on_notice`. `assent status` still shows the notice to the owner."""


def _nothing() -> None:
    """Do nothing. This is the default for the event loop's optional callbacks."""


def _no_work() -> bool:
    return False


class Driver:
    """The event loop that runs one state machine, commits its records and sends its messages."""

    def __init__(
        self,
        machine: Machine,
        memory: Memory,
        links: Links,
        *,
        clock: Clock = system_clock,
        on_question: Callable[[ApprovalPrompt], None] = _ignore_question,
        on_notice: Callable[[Notice], None] = _ignore_notice,
        on_carried: Callable[[], None] = _nothing,
        on_turn: Callable[[], None] = _nothing,
        idle: Callable[[], bool] = _no_work,
        transcript: Transcript = NoTranscript(),  # noqa: B008
    ) -> None:
        """Set up the loop. Nothing happens until `run` or `do` is called.

        Args:
            machine: the state machine, with its stored records already replayed.
            memory: the store for the machine's records.
            links: the machine's connections, which the caller must close.
            clock: returns the current time.
            on_question: shows an approval prompt to the owner. It must not block.
            on_notice: shows a notice to the owner. It must not block.
            on_turn: called at the start of each loop iteration. It must not block.
            on_carried: called after a step's records are committed and its messages sent, for logging.
            idle: does a little background work and returns True if there was any. After it returns False, it is
                not called again until new input has arrived.
            transcript: records each message before it is handled or sent.
        """
        self._machine = machine
        self._memory = memory
        self._links = links
        self._clock = clock
        self._on_question = on_question
        self._on_notice = on_notice
        self._on_carried = on_carried
        self._on_turn = on_turn
        self._idle = idle
        self._transcript = transcript
        self._idle_in_ms: int | None = 0
        self._idle_from_ms = 0
        self._held: dict[bytes, Held] = {}
        self._wake_at_ms: int | None = None
        self._polled: tuple[zmq.Poller, tuple[object, ...]] | None = None
        self._started = False
        self._stopped = False
        self._signal = 0
        self.is_at_rest: Callable[[], bool] = _no_work
        """Returns True while `on_turn` has no timer shorter than `RESTING_POLL_MS`."""
        self._rests = False
        self.oversize = 0
        """The number of outgoing messages dropped as too large. Each one indicates a bug."""

    def do(self, act: Callable[[Now, bytes], Step]) -> Step:
        """Run the state machine action `act(now, entropy)`, then store the records and send the messages it returns."""
        step = act(self._clock(), os.urandom(ENTROPY_BYTES))
        self.carry_out([step])
        return step

    def stop(self) -> None:
        """Make `run` return after the current loop iteration."""
        self._stopped = True

    def run(self, control: ControlServer | None = None, until: Callable[[], bool] = lambda: False) -> int:
        """Run the loop until `stop` is called, SIGTERM or SIGINT arrives, or `until()` is true. May be called again.

        Returns:
            the number of the signal that stopped the loop, or 0.

        Raises:
            StorageFault: a write failed, and the process must exit.
        """
        with self._signals() as wake:
            self._start()
            while not self._stopped and not until():
                control_ready = self._poll(wake, control)
                self._turn(control if control_ready else None)
        return self._signal

    def run_once(self) -> None:
        """Handle the messages and timers that are due, without waiting for more."""
        self._start()
        self._turn(None)

    def _start(self) -> None:
        if not self._started:
            self._started = True
            self.do(self._machine.start)

    def _turn(self, control: ControlServer | None) -> None:
        """Run one iteration: handle messages, timers and owner commands, then retry unsent messages."""
        self._on_turn()
        arrived = self._links.receive()
        if arrived:
            self.carry_out([self._receive(message) for message in arrived])
        if self._wake_at_ms is not None and self._clock().monotonic_ms >= self._wake_at_ms:
            self.do(self._machine.tick)
        if control is not None:
            control.service()
        self._flush()

    def _receive(self, arrived: Arrived) -> Step:
        now = self._clock()
        self._transcript.heard(arrived.sender, arrived.letter, arrived.signature, now.wall_ms)
        return self._machine.receive(
            arrived.sender, arrived.letter, arrived.signature, now, os.urandom(ENTROPY_BYTES)
        )

    def carry_out(self, steps: Sequence[Step]) -> None:
        """Commit the steps' records, then send their messages. Every safety guarantee depends on this order."""
        records = [record for step in steps for record in step.store]
        if records:
            self._memory.append(records)
            if self._rests:
                self._rests, self._idle_in_ms = False, IDLE_AFTER_MS
        for step in steps:
            for outgoing in step.send:
                self._send(outgoing)
            for question in step.ask:
                self._on_question(question)
            for notice in step.notify:
                self._on_notice(notice)
        if steps:
            self._wake_at_ms = steps[-1].wake_at_ms
        self._on_carried()

    def _send(self, outgoing: Outgoing) -> None:
        try:
            check_size(outgoing.letter, outgoing.signature)
        except Oversize:
            self.oversize += 1
            return
        if not isinstance(self._transcript, NoTranscript):
            self._transcript.said(
                outgoing.addressee, outgoing.letter, outgoing.signature, self._clock().wall_ms
            )
        held = self._held.get(outgoing.addressee)
        if not held and self._links.send(outgoing.addressee, outgoing.letter, outgoing.signature):
            return
        if held is None:
            held = self._held[outgoing.addressee] = Held()
        held.add(outgoing, self._clock().monotonic_ms)

    def _flush(self) -> None:
        for addressee in tuple(self._held):
            self._held[addressee].flush(self._links.send, self._clock().monotonic_ms)
            if not self._held[addressee]:
                del self._held[addressee]

    def _poll(self, wake: socket.socket, control: ControlServer | None) -> bool:
        """Wait for a message or a timer. Return True if the control socket has a new or open connection."""
        control_fds = control.pollables() if control is not None else ()
        if self._idle_in_ms is None:
            rested, self._rests = self._rests, len(control_fds) <= 1 and self.is_at_rest()
            self._idle_in_ms = IDLE_AFTER_MS if rested and not self._rests else None
        links = tuple(self._links.pollables())  # `is_at_rest` may have replaced a socket
        timeout_ms = self._poll_timeout_ms()
        if self._idle_in_ms is not None:
            pause_ms = self._idle_from_ms - self._clock().monotonic_ms
            timeout_ms = min(timeout_ms, max(self._idle_in_ms, pause_ms))
        ready = self._poller(wake.fileno(), links, control_fds).poll(timeout_ms)
        if ready:
            # At rest, input is a heartbeat or the like, which leaves no background work unless it is stored.
            self._idle_in_ms = None if self._rests else IDLE_AFTER_MS
        elif self._idle_in_ms is not None or self._is_idle_work_overdue():
            self._idle_in_ms = 0 if self._idle() else None
            self._rests &= self._idle_in_ms is None
            self._idle_from_ms = self._clock().monotonic_ms + IDLE_EVERY_MS if self._idle_in_ms is None else 0
        if (wake.fileno(), select.POLLIN) in ready:
            with suppress(BlockingIOError):
                wake.recv(64)
        # An open control connection has deadlines, so it is serviced on every iteration.
        return len(control_fds) > 1 or any(
            descriptor == control_fds[0][0] for descriptor, _ in ready if control_fds
        )

    def _is_idle_work_overdue(self) -> bool:
        """Some work becomes due by time alone, so a loop at rest looks for it when a timer has woken it anyway."""
        return self._rests and self._clock().monotonic_ms >= self._idle_from_ms + RESTING_POLL_MS // 2

    def _poller(
        self, wake: int, links: tuple[Pollable, ...], control_fds: tuple[tuple[int, int], ...]
    ) -> zmq.Poller:
        """Return a poller for these sockets, reusing the previous one if they have not changed."""
        pollables = (wake, *links, *control_fds)
        if self._polled is None or self._polled[1] != pollables:
            poller = zmq.Poller()
            poller.register(wake, select.POLLIN)
            for link in links:
                poller.register(link, zmq.POLLIN)
            for descriptor, flags in control_fds:
                poller.register(descriptor, flags)
            self._polled = (poller, pollables)
        return self._polled[0]

    def _poll_timeout_ms(self) -> int:
        return self.timeout_ms(RESTING_POLL_MS if self._rests else LONGEST_POLL_MS)

    def timeout_ms(self, longest_ms: int) -> int:
        """Return how long the loop may wait for input, up to `longest_ms`."""
        longest = HELD_POLL_MS if self._held else longest_ms
        if self._wake_at_ms is None:
            return longest
        return max(0, min(longest, self._wake_at_ms - self._clock().monotonic_ms))

    @contextmanager
    def _signals(self) -> Iterator[socket.socket]:
        """Make SIGTERM and SIGINT stop the loop, without interrupting a step or a commit."""
        reader, writer = socket.socketpair()
        with reader, writer:
            reader.setblocking(False)
            writer.setblocking(False)
            if threading.current_thread() is not threading.main_thread():
                yield reader
                return
            wakeup = signal.set_wakeup_fd(writer.fileno(), warn_on_full_buffer=False)
            previous_handlers = {
                number: signal.signal(number, self.on_signal) for number in (signal.SIGTERM, signal.SIGINT)
            }
            try:
                yield reader
            finally:
                for number, handler in previous_handlers.items():
                    signal.signal(number, handler)
                signal.set_wakeup_fd(wakeup)

    def on_signal(self, number: int, _: FrameType | None) -> None:
        """Handle a signal by making `run` return after the current loop iteration."""
        self._signal = number
        self._stopped = True

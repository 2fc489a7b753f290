"""Asks the owner for this node's approval within `assent pay`.

The command goes on waiting in its own thread, so the question ends by itself once the request is answered or signed
elsewhere. What it shows is what the node has read in the transaction.
"""

from __future__ import annotations

import os
import select
import sys
import termios
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import click
from msgspec.structs import replace

from assent._client.members.known import node_beside
from assent._client.members.news import members_if_known
from assent._client.signing.events import RequestIdentified
from assent._device.approving.approvals import approve_matter, check_approval
from assent._device.inbox.lock_times import with_lock_distance
from assent.cli.common.call import Call, PassphraseSource
from assent.cli.common.one_passphrase import OnePassphrase
from assent.cli.common.owner import owner_signer, show_date, signer_of
from assent.cli.request_rows import people_in, request_rows
from assent.events import Event, Level
from assent.node import Node, Signer
from cluster.admin.control.pending import RequestShown, is_blocked
from cluster.errors import ClusterError, WrongPassphrase
from cluster.process.lending import stored_token
from cluster.process.party import unseal_seed
from cluster.process.settings.config import read_config
from cluster.protocol.keys.sealed import passphrase_bytes
from cluster.protocol.requests.subject import request_number

__all__ = ["asking_owner"]

KEPT_S = 300.0
"""How long the typed passphrase also serves for the approval. Whoever finds the terminal later must type it again."""

_LOOK_EVERY_S = 0.5
_QUESTION = "Approve? Type yes: "


class _Over(Exception):
    """The command has ended, or the node no longer asks."""


class _Typed(PassphraseSource, frozen=True):
    """A prompt for the passphrase that ends with the question."""

    hidden_line: Callable[[str], str] = input

    def read(self, prompt: str = "Passphrase", *, confirm: bool = False) -> bytes:
        return passphrase_bytes(self.hidden_line(f"{prompt}: "))


@contextmanager
def asking_owner(call: OnePassphrase, is_own: Callable[[RequestShown], bool]) -> Iterator[None]:
    """Ask about each request that the block reports, if this device's node waits for its owner and it `is_own`."""
    datadir = call.locate()
    node = datadir if read_config(datadir).role == "node" else node_beside(datadir)
    if node is None:
        yield
        return
    question = _Question(call, Node(node), is_own)
    thread = threading.Thread(target=question.run, name="approval", daemon=True)
    call.output.reporter = question.report
    thread.start()
    try:
        yield
    finally:
        question.is_over.set()
        thread.join()
        call.output.reporter = None
        call.forget()


class _Question:
    def __init__(self, call: OnePassphrase, node: Node, is_own: Callable[[RequestShown], bool]) -> None:
        self._call, self._node, self._is_own = call, node, is_own
        self.is_over = threading.Event()
        self._screen = threading.RLock()
        self._prompt = ""
        self._request_id = b""
        self._asked: set[bytes] = set()
        self._kept_since_s: tuple[float, float] | None = None

    def report(self, event: Event) -> None:
        """Print one of the command's events above the open prompt."""
        if isinstance(event, RequestIdentified):
            self._request_id = event.request_id
        with self._screen:
            interrupts = self._prompt and (event.level is not Level.DETAIL or self._call.output.verbose)
            if interrupts:
                click.echo(err=True)
            self._call.output.talk(event.describe(), event.level)
            if interrupts:
                click.echo(self._prompt, nl=False, err=True)

    def run(self) -> None:
        """Ask once about each request. If that fails, `assent approve` remains."""
        while not self.is_over.wait(_LOOK_EVERY_S):
            self._forget_if_due()
            request_id = self._request_id
            if request_id and request_id not in self._asked and (request := self._waiting(request_id)):
                self._asked.add(request_id)
                try:
                    self._ask(request)
                except _Over:
                    continue  # a longer request may take its place
                except ClusterError as error:
                    self._call.output.talk(str(error), Level.WARNING)
                self._call.forget()

    def _forget_if_due(self) -> None:
        if self._call.passphrase.kept:
            # The monotonic clock stands still while the machine sleeps, and the wall clock can be set back.
            now_s = time.monotonic(), time.time()
            self._kept_since_s = since_s = self._kept_since_s or now_s
            if max(now_s[0] - since_s[0], now_s[1] - since_s[1]) >= KEPT_S:
                self._call.forget()

    def _waiting(self, request_id: bytes) -> RequestShown | None:
        with suppress(ClusterError):  # the node is stopped
            for matter in self._node.pending():
                if isinstance(matter, RequestShown) and matter.id == request_id.hex():
                    return matter if self._is_own(matter) and not is_blocked(matter.approvals) else None
        return None

    def _ask(self, request: RequestShown) -> None:
        output, node, short_id = self._call.output, self._node, request.id[:16]
        shown = replace(with_lock_distance(node.datadir, request), number=None)
        rows = request_rows(shown, people_in(members_if_known(node.datadir)), lists_all=output.verbose)
        with self._screen:
            output.talk("\nThis device's node asks for your approval. It reads the request as:")
            for text, level in rows:
                output.talk(text, level)
            date_ms = show_date(self._call, node, "approval") if self._call.passphrase.kept else None
        if self._line(request, _QUESTION).strip().lower() not in ("yes", "y"):
            output.talk(
                f"not approved here; `assent approve {short_id}` or `assent refuse {short_id}` answers it"
            )
            return
        if (now := self._waiting(bytes.fromhex(request.id))) is None:
            raise _Over
        if set(now.warnings or ()) - set(request.warnings or ()):  # such as a refusal on another device
            self._ask(now)
            return
        result = approve_matter(
            node,
            request,
            request_number(
                bytes.fromhex(request.id)
            ),  # its user sees both screens, which the number is to prove
            get_token=lambda: stored_token(node.datadir),
            get_signer=lambda: self._signer(request, date_ms),
        )
        with self._screen:
            output.talk("You approved it on this device.", Level.APPROVAL)
        check_approval(result)

    def _signer(self, request: RequestShown, date_ms: int | None) -> Signer:
        call = self._call
        self._forget_if_due()  # the process may have been stopped since the last look
        if call.passphrase.kept:
            with suppress(WrongPassphrase):  # the client has another passphrase
                return signer_of(
                    self._node, unseal_seed(self._node.datadir, call.passphrase.kept[0]), date_ms
                )
        source = _Typed(hidden_line=lambda prompt: self._line(request, prompt, is_hidden=True))
        return owner_signer(Call(call.output, call.datadir, call.network, source), self._node)

    def _line(self, request: RequestShown, prompt: str, *, is_hidden: bool = False) -> str:
        """Prompt for a line. Raise _Over if the question ends first."""
        terminal, is_typed = sys.stdin.fileno(), False
        while not _is_in_foreground(terminal):
            self._check(request)
            self.is_over.wait(_LOOK_EVERY_S)
        usual = termios.tcgetattr(terminal)
        modes = [*usual[:3], usual[3] & ~termios.ECHO if is_hidden else usual[3], *usual[4:]]
        termios.tcsetattr(
            terminal, termios.TCSAFLUSH, modes
        )  # what was typed before the question is no answer
        try:
            with self._screen:
                self._prompt = prompt
                click.echo(prompt, nl=False, err=True)
            while not (select.select([terminal], [], [], _LOOK_EVERY_S)[0] and _is_in_foreground(terminal)):
                self._check(request)
                self.is_over.wait(0 if _is_in_foreground(terminal) else _LOOK_EVERY_S)
            is_typed = True
            return os.read(terminal, 4096).decode(errors="replace").removesuffix("\n")
        finally:
            with self._screen:
                self._prompt = ""
                if _is_in_foreground(terminal):  # half a passphrase must not reach the shell
                    termios.tcsetattr(terminal, termios.TCSAFLUSH, usual)
                if is_hidden or not is_typed:
                    click.echo("" if is_typed else "(no longer asked)", err=True)

    def _check(self, request: RequestShown) -> None:
        self._forget_if_due()
        if (
            self.is_over.is_set()
            or self._request_id.hex() != request.id
            or not self._waiting(self._request_id)
        ):
            raise _Over


def _is_in_foreground(terminal: int) -> bool:
    """Return False for a background job, which the terminal would stop if it read or changed the modes."""
    with suppress(OSError):
        return os.tcgetpgrp(terminal) == os.getpgrp()
    return False

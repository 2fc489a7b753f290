"""Drives commands through pseudo terminals: reads the screen and types replies, as a user would."""

from __future__ import annotations

import os
import pty
import re
import select
import signal
import sys
import termios
import time
import tty
from collections.abc import Mapping, Sequence
from pathlib import Path

from e2e import warm
from worlds.waiting import PATIENCE_S, eventually

PROGRAM = [sys.executable, "-c", "from assent.__main__ import main; main()"]
SIZE = (80, 200)
WHERE_TO_NOTIFY = r"Where to send notifications \[\w+\]: "


def await_raw(terminal: int) -> None:
    """Wait until the terminal is in raw mode. A program discards earlier input when it switches, after its prompt."""
    eventually(
        lambda: not termios.tcgetattr(terminal)[tty.LFLAG] & termios.ICANON,
        "it does not wait for a key",
        pause_s=0.01,
    )


class Terminal:
    """A command running in a pseudo terminal. Counts the input typed into it."""

    def __init__(
        self,
        *words: str,
        env: Mapping[str, str] | None = None,
        program: Sequence[str] = PROGRAM,
        is_warm: bool = False,
    ) -> None:
        typed, env, self._warm = [*program, *words], {**os.environ, **(env or {})}, None
        if is_warm:
            self._terminal, other = pty.openpty()
            termios.tcsetwinsize(other, SIZE)
            self._warm = warm.at_terminal(typed, env, other)
            self.pid = self._warm.pid
        else:
            self.pid, self._terminal = pty.fork()
            if self.pid == 0:
                signal.signal(signal.SIGINT, signal.SIG_DFL)
                signal.signal(signal.SIGHUP, signal.SIG_DFL)  # ignored under nohup
                termios.tcsetwinsize(0, SIZE)
                os.execve(program[0], typed, env)
        self.screen, self.seen, self.answers = "", 0, 0
        self.code: int | None = None
        self.destination: str | None = "none"
        """What is typed when a set-up asks where to send notifications. With None, the test answers."""

    def see(self, pattern: str, patience_s: float = PATIENCE_S) -> re.Match[str]:
        """Wait until the text appears on the screen, after the previous match."""
        found = self.see_or_end(pattern, patience_s)
        assert found, f"ended without {pattern!r}:\n{self.screen}"
        return found

    def see_or_end(self, pattern: str, patience_s: float = PATIENCE_S) -> re.Match[str] | None:
        """Like `see`, but return None if the command ends first."""
        end = time.monotonic() + patience_s
        while (found := re.search(pattern, self.screen[self.seen :])) is None:
            assert time.monotonic() < end, f"no {pattern!r} on the screen:\n{self.screen}"
            if not self._read(1):
                return None
        self.seen += found.end()
        return found

    def answer(self, pattern: str, text: str) -> re.Match[str]:
        """Wait for a prompt and type the reply."""
        found = self.see(pattern)
        self.type(text)
        return found

    def type(self, text: str, end: str = "\n") -> None:
        """Send input to the terminal."""
        self.answers += 1
        time.sleep(0.05)
        if end == " ":
            await_raw(self._terminal)
        os.write(self._terminal, f"{text}{end}".encode())

    def end(self, patience_s: float = PATIENCE_S) -> int:
        """Wait for the command to exit and return its exit code."""
        end = time.monotonic() + patience_s
        while self._read(1):
            assert time.monotonic() < end, f"does not end:\n{self.screen}"
        return self._waited()

    def kill(self) -> None:
        """Kill the command, as a power cut would."""
        if self.code is None:
            if self._warm:
                self._warm.kill()
            else:
                os.kill(self.pid, signal.SIGKILL)
            while self._read(1):
                pass
            self._waited()

    def _waited(self) -> int:
        if self.code is None:
            if self._warm:
                self._warm.join()
                self.code = self._warm.exitcode
            else:
                self.code = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
            os.close(self._terminal)  # only now: a hang-up could kill a command that is exiting
        return self.code

    def _read(self, wait_s: float) -> bool:
        """Read the available output. Return False once the other end is closed."""
        if self.code is not None:
            return False
        if select.select([self._terminal], [], [], wait_s)[0]:
            try:
                piece = os.read(self._terminal, 65_536)
            except OSError:
                return False
            self.screen += piece.decode(errors="replace").replace("\r\n", "\n")
            if piece and self.destination and re.search(WHERE_TO_NOTIFY + "$", self.screen[-80:]):
                self.type(self.destination)
            return bool(piece)
        return True


class Person:
    """The owner of one device, with a separate home directory."""

    is_warm = False
    """True to start commands with the program's modules preloaded. Their child processes never are."""

    def __init__(self, root: Path, name: str) -> None:
        self.name, self.home = name, root / name
        self.home.mkdir(exist_ok=True)
        self.paper: dict[str, str] = {}

    @property
    def env(self) -> dict[str, str]:
        return {"HOME": str(self.home), "XDG_DATA_HOME": ""}

    @property
    def full_env(self) -> dict[str, str]:
        return {**os.environ, **self.env}

    def gives(self, *words: str) -> Terminal:
        """Run a command in a new terminal."""
        return Terminal(*words, env=self.env, is_warm=self.is_warm)

    def sets_up(self, at: Terminal) -> None:
        """Choose a passphrase and write down the seed phrase."""
        at.answer("A passphrase for this device: ", f"the passphrase of {self.name}")
        at.answer("[Rr]epeat.*: ", f"the passphrase of {self.name}")
        self.writes_down(at)

    def writes_down(self, at: Terminal) -> None:
        """Copy the seed phrase from the screen, and type two of its words back."""
        shown = at.see(r"Write these 24 words(?s:.*?)Press any key[^\n]*\.\.\.")[0]
        self.paper = dict(re.findall(r"(\d+)\. ([a-z]+)", shown))
        assert len(self.paper) == 24
        at.type("", end=" ")
        found = at.see(r"From your paper, words (\d+) and (\d+): ")
        at.type(f"{self.paper[found[1]]} {self.paper[found[2]]}")

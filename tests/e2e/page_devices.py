"""Devices that run the commands of a page in order, where each command's comment names its devices."""

from __future__ import annotations

import json
import re
import shlex
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from e2e import warm
from losses.clock.sitecustomize import BEHIND_NS
from losses.set_ups import Owner
from pages.typed_commands import found
from worlds.ports import free_port
from worlds.waiting import eventually


def commands_under(page: Path, heading: str) -> list[tuple[str, list[str]]]:
    """Return the commands of a page's section that name their devices, each with those names."""
    section = page.read_text().partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    lines = re.findall(r"^    \$ assent (.*?)  # on (.*)$", section, re.MULTILINE)
    return [(line, re.split(", | and ", names)) for line, names in lines]


class PageDevices:
    """Runs each command once, in the page's order. `called` has the values of the page's placeholders.

    Files that the commands name lie in one folder, which stands for carrying them. Ports are free ones, the key
    derivation is cheap, and prompts for a passphrase or a confirmation are answered by options.
    """

    def __init__(self, root: Path, commands: list[tuple[str, list[str]]], stack: ExitStack) -> None:
        self.root, self.left, self._stack = root, list(commands), stack
        self.names = list(dict.fromkeys(n for _, names in commands for n in names if n != "every device"))
        self.called = {"127.0.0.1:7711": f"127.0.0.1:{free_port()}"}
        self._skipped_s = 0
        (root / "clock").write_bytes(bytes(8))
        (root / "members").mkdir()
        stack.callback(lambda: [self.owner(name).stop() for name in self.names])

    def owner(self, name: str) -> Owner:
        return Owner(self.root, name)

    @property
    def now_s(self) -> float:
        """The time on the devices' clocks."""
        return time.time() - BEHIND_NS / 1e9 + self._skipped_s

    def let_pass(self, seconds: float) -> None:
        """Move the clocks of all devices forwards."""
        self._skipped_s += int(seconds)
        with (self.root / "clock").open("r+b", buffering=0) as file:
            file.write((self._skipped_s * 10**9).to_bytes(8, sys.byteorder))

    def take(self, start: str) -> tuple[str, list[str]]:
        """Return the page's next command, which must begin with `start`, and its devices."""
        line, names = self.left.pop(0)
        assert line.startswith(start), line
        return line, self.names if names == ["every device"] else names

    def types(self, start: str, *exits: int) -> dict[str, str]:
        """Run the page's next command on each of its devices, and return their screens."""
        line, names = self.take(start)
        return {name: self.run(line, name, *exits) for name in names}

    def begins(self, start: str, *more: str):
        """Start the page's next command in a terminal, and leave it running."""
        line, [name] = self.take(start)
        terminal = self.owner(name).gives(*self._words(line, name), *more)
        self._stack.callback(terminal.kill)
        return terminal

    def run(self, line: str, name: str, *exits: int) -> str:
        """Run any command to its end, and return its screen."""
        command, _, file = line.replace("NAME", name).partition(" > ")
        done = self._done(command, name)
        assert done.returncode in (exits or (0,)), (name, line, done.stdout, done.stderr)
        if file:
            (self.root / file).write_text(done.stdout)
        return done.stderr + done.stdout

    def facts(self, line: str, name: str) -> dict:
        """Return the JSON result of a command that only looks."""
        return json.loads(self._done(f"{line} --json", name).stdout)

    def until(self, line: str, name: str, pattern: str) -> re.Match[str]:
        """Repeat a command that only looks, until its screen has `pattern`."""
        screens = [""]

        def look():
            done = self._done(line, name)
            screens[0] = done.stderr + done.stdout
            return re.search(pattern, screens[0])

        return eventually(look, lambda: f"no {pattern!r} on {name}:\n{screens[0]}", pause_s=0.5)

    def _done(self, line: str, name: str):
        owner = self.owner(name)
        return warm.run([*owner.program, *self._words(line, name)], owner.full_env)

    def _words(self, line: str, name: str) -> list[str]:
        words = []
        for placeholder, value in self.called.items():
            line = re.sub(rf"\b{re.escape(placeholder)}\b", value, line)
        for word in shlex.split(line):
            if "*" in word:
                words += sorted(map(str, self.root.glob(word)))
            else:
                is_file = word.endswith((".json", ".yaml", ".anchor"))
                words.append(str(self.root / Path(word).name) if is_file else word)
        file = self.root / name / "passphrase"
        if not file.exists():
            file.touch(0o600)
            file.write_text(self.owner(name).passphrase)
        known = {option for parameter in found(list(words))[0].params for option in parameter.opts}
        values = {"--yes": [], "--passphrase-file": [str(file)], "--kdf-memory": ["19"]}
        return words + [
            word for option, value in values.items() if option in known for word in (option, *value)
        ]

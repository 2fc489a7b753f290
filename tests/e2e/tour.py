"""Run the shell blocks of a manual page in order, with real processes.

A block marked `sh` must succeed, unless it ends with the comment `# exits with N`. Unlike a reader, the
runner fills in `ID` from `assent pending`, uses a free port, and sets the cheapest key derivation.
"""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from worlds.ports import free_port
from worlds.waiting import eventually

REPOSITORY = Path(__file__).resolve().parents[2]

_BLOCK = re.compile(r"^```sh\n(?P<body>.*?)^```$", re.MULTILINE | re.DOTALL)
_WORD = re.compile(r"[0-9]+\. ([a-z]+)")


@dataclass(frozen=True)
class Block:
    """A shell block, its line number in the page, and its expected exit code."""

    line: int
    text: str
    code: int


@dataclass
class Ran:
    """The exit code and output of a block."""

    block: Block
    code: int
    out: str
    err: str


def blocks(path: Path) -> Iterator[Block]:
    """Yield the blocks of a page that are to be run."""
    text = path.read_text()
    for match in _BLOCK.finditer(text):
        code = re.search(r"# exits with (\d+)$", match["body"])
        yield Block(text.count("\n", 0, match.start()) + 1, match["body"], int(code[1]) if code else 0)


@dataclass
class Tour:
    """A working directory in which a page's commands run, using the programs in `binaries`."""

    home: Path
    port: int = field(default_factory=free_port)
    words: dict[str, str] = field(default_factory=dict)
    binaries: Path = Path(sys.executable).parent

    def run(self, block: Block, timeout_s: float = 240) -> Ran:
        """Run a block, and assert that it exits with the expected code."""
        text = self._prepared(block.text)
        done = subprocess.run(
            ["bash", "-c", f"set -e; umask 077\n{text}"],
            cwd=self.home,
            env=self.environment(),
            capture_output=True,
            text=True,
            timeout=timeout_s,
            stdin=subprocess.DEVNULL,
            check=False,
        )
        ran = Ran(block, done.returncode, done.stdout, done.stderr)
        assert done.returncode == block.code, (
            f"line {block.line}: {done.returncode}\n{text}\n{done.stdout}\n{done.stderr}"
        )
        assert "Traceback" not in done.stderr
        self._learn_words(ran)
        self._wait_ready(text)
        return ran

    def assent(self, *arguments: str, timeout_s: float = 60) -> subprocess.CompletedProcess[str]:
        """Run an `assent` command that is not on the page."""
        return subprocess.run(
            ["assent", *arguments],
            cwd=self.home,
            env=self.environment(),
            capture_output=True,
            text=True,
            timeout=timeout_s,
            stdin=subprocess.DEVNULL,
            check=False,
        )

    def environment(self) -> dict[str, str]:
        """Return the environment that the page's setup block creates."""
        return {
            "PATH": os.pathsep.join([str(self.binaries), os.environ.get("PATH", os.defpath)]),
            "HOME": str(self.home),
            "LANG": "C.UTF-8",
        }

    def pids(self) -> list[int]:
        """Return the ids of the background processes."""
        return [int(path.read_text()) for path in self.home.glob("*.pid") if path.read_text().strip()]

    def stop(self) -> None:
        """Kill the background processes."""
        for pid in self.pids():
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                continue

    def _prepared(self, text: str) -> str:
        text = text.replace("--timeout 5s", "--timeout 3s").replace(
            "127.0.0.1:7711", f"127.0.0.1:{self.port}"
        )
        text = re.sub(r"^(assent (?:init|recover) .*)$", r"\1 --kdf-memory 19", text, flags=re.MULTILINE)
        for name in re.findall(r"^assent recover .*--name (\S+)", text, flags=re.MULTILINE):
            text = text.replace("assent recover ", f"printf '%s\\n' '{self.words[name]}' | assent recover ")
        return re.sub(
            r"^assent (approve|refuse) ID (.*--datadir (\S+).*)$",
            r'assent \1 "$(assent pending --json --datadir \3 | python -c "import json, sys;'
            r" print(json.load(sys.stdin)['pending'][0]['id'][:8])"
            r'")" \2',
            text,
            flags=re.MULTILINE,
        )

    def _learn_words(self, ran: Ran) -> None:
        """Record the seed phrases that `assent init` showed."""
        names = re.findall(r"assent init .*--name (\S+)", ran.block.text)
        shown = _WORD.findall(ran.err) if names else []
        for index, name in enumerate(names):
            self.words[name] = " ".join(shown[24 * index : 24 * (index + 1)])

    def _wait_ready(self, text: str) -> None:
        """Wait until each process that the block started has logged that it is ready."""
        for log in re.findall(r"> (\S+\.log) 2>&1 &", text):
            read = (self.home / log).read_text
            eventually(lambda read=read: "ready " in read(), read, pause_s=0.05)


def json_of(done: subprocess.CompletedProcess[str]) -> dict[str, object]:
    """Return the single JSON object that a command printed."""
    assert done.stdout.count("\n") == 1, done.stdout
    result = json.loads(done.stdout)
    assert isinstance(result, dict)
    return result

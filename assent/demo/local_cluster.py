"""A whole cluster on this machine, set up with the real commands. The demo, benchmarks and tests use it.

Each party has its own directory, and each node and coordinator is a separate process. The only difference from
a real set-up is that the passphrases are stored in files next to the data.
"""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from types import TracebackType
from typing import IO, Self

from msgspec import to_builtins

from assent._device.directory.roster import accept_roster
from assent._device.processes.program import program
from assent.node import Node
from cluster.admin.control.pending import CopyAwaited, Matter, WalletProposed
from cluster.errors import ClusterError, StateError, error_of
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import control_call
from cluster.process.party import unseal_seed
from cluster.protocol.keys.sealed import passphrase_bytes

__all__ = ["COORDINATOR", "CLIENT", "Done", "LocalCluster", "free_port"]

COORDINATOR = "coordinator"
CLIENT = "laptop"

NETWORK = "regtest"


@dataclass(frozen=True, slots=True)
class Done:
    """A finished command: its exit code, its JSON output and its stderr."""

    code: int
    facts: Mapping[str, object]
    talk: str

    def need(self) -> Mapping[str, object]:
        """Return the JSON output. If the command failed, raise the error that it reported."""
        if self.code:
            error = self.facts.get("error")
            kind = error.get("kind", "") if isinstance(error, dict) else ""
            code = error.get("code", "") if isinstance(error, dict) else ""
            text = error.get("text", "") if isinstance(error, dict) else self.talk.strip()[-300:]
            raise error_of(str(kind), str(text) or f"the command exited with code {self.code}", str(code))
        return self.facts


@dataclass(slots=True)
class LocalCluster:
    """A cluster whose parties live under one directory. Use it as a context manager, or call `close`.

    Args:
        root: the parent of the parties' data directories.
        profiles: each node's policy (YAML text), by node name.
        kdf_memory_mib: memory for the passphrases' key derivation; None uses the production default.
        people: each approver's roles, by name.
        spares: the names of additional coordinators.
        clients: the names of additional clients.
        endpoint: the first coordinator's endpoint; if empty, a free port on loopback.
        bind: the address that it listens on, if that differs from `endpoint`.
        popen: starts a process, like `subprocess.Popen`.
        has_anchors: True gives each node an anchor, as the members of a channel wallet need.
        approves_by_command: False approves from this process, which computes no fingerprint to show.
    """

    root: Path
    profiles: Mapping[str, str]
    kdf_memory_mib: int | None = None
    running: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)
    people: Mapping[str, Sequence[str]] = field(default_factory=dict)
    spares: Sequence[str] = ()
    clients: Sequence[str] = ()
    endpoint: str = ""
    bind: str = ""
    popen: Callable[..., subprocess.Popen[bytes]] = subprocess.Popen
    has_anchors: bool = False
    approves_by_command: bool = True

    @property
    def nodes(self) -> tuple[str, ...]:
        """The names of the nodes, in roster order."""
        return tuple(self.profiles)

    def datadir(self, name: str) -> Path:
        """Return the `--datadir` of the party `name`."""
        return self.root / name

    # Commands.

    def program(self, name: str) -> list[str]:
        """Return the command line that starts `assent` for the party `name`. Tests override this."""
        del name
        return program()

    def words(self, name: str, *words: str, passphrase: bool = False) -> list[str]:
        """Return the full command line that runs `words` as the party `name`."""
        command = [*self.program(name), *words, "--datadir", str(self.datadir(name))]
        return [*command, "--passphrase-file", str(self._passphrase_file(name))] if passphrase else command

    def run(self, name: str, *words: str, passphrase: bool = False, timeout_s: float = 120) -> Done:
        """Run a command as the party `name` and wait for its result."""
        return self.finish(self._opened(self.words(name, *words, passphrase=passphrase)), timeout_s)

    def begin(self, name: str, *words: str) -> subprocess.Popen[bytes]:
        """Start a command as the party `name`, with its passphrase, without waiting. Pass the process to `finish`."""
        return self._opened(self.words(name, *words, passphrase=True))

    @staticmethod
    def finish(process: subprocess.Popen[bytes], timeout_s: float = 120) -> Done:
        """Wait for a started command and return its result. Kill it if the timeout expires."""
        try:
            out, err = process.communicate(timeout=timeout_s)
        except subprocess.TimeoutExpired:
            process.kill()
            raise
        return _done(process.returncode, out, err)

    def _opened(
        self, command: Sequence[str], errors: IO[bytes] | int = subprocess.PIPE
    ) -> subprocess.Popen[bytes]:
        return self.popen(
            [*command, "--json"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors
        )

    def node(self, name: str) -> Node:
        """Return the owner's interface to the running node `name`."""
        return Node(DataDir(self.datadir(name), NETWORK))

    def ask(self, name: str, request: Mapping[str, object]) -> Mapping[str, object]:
        """Send a raw request to a running party's control socket and return the reply."""
        return control_call(DataDir(self.datadir(name), NETWORK).control_socket, request, 10)

    def _passphrase_file(self, name: str) -> Path:
        return self.root / f"{name}.passphrase"

    # Setting up the cluster.

    def create(self) -> None:
        """Run `assent init` for every party. The seed phrases are discarded."""
        self.root.mkdir(mode=0o700, parents=True, exist_ok=True)
        options = {name: ["--role", "node", "--policy", str(self._profile(name))] for name in self.nodes}
        for name in self.nodes if self.has_anchors else ():
            options[name] += ["--anchor", str(self.root / f"{name}.anchor")]
        for name in (COORDINATOR, *self.spares):
            options[name] = ["--role", "coordinator", "--listen", f"tcp://127.0.0.1:{free_port()}"]
        if self.endpoint:
            bind = ["--bind", self.bind] if self.bind else []
            options[COORDINATOR] = ["--role", "coordinator", "--listen", self.endpoint, *bind]
        options |= {name: ["--role", "client"] for name in (CLIENT, *self.clients)}
        for name, roles in self.people.items():
            options[name] = [
                "--role",
                "person",
                *(argument for role in roles for argument in ("--person-role", role)),
            ]
        memory = [] if self.kdf_memory_mib is None else ["--kdf-memory", str(self.kdf_memory_mib)]

        def init(name: str) -> None:
            _write_private(self._passphrase_file(name), f"the passphrase of {name}\n")
            arguments = ["init", "--name", name, "--network", NETWORK, *options[name], *memory]
            self.run(name, *arguments, passphrase=True).need()

        self._each(options, init)

    def configure(self, name: str, line: str) -> None:
        """Add a line to the config.yaml of the party `name`."""
        with DataDir(self.datadir(name), NETWORK).config_file.open("a", encoding="utf-8") as config:
            config.write(f"{line}\n")

    def accept_roster(self, *, by_command: bool = True) -> Sequence[str]:
        """Build the roster, accept it as every party, and return its fingerprint.

        Unless `by_command`, this process runs the workflow of `assent roster accept`. That saves computing the same
        fingerprint for each party, which takes a second.
        """
        parties = (*self.nodes, COORDINATOR, *self.spares, CLIENT, *self.clients, *self.people)
        file = self.root / "roster.json"
        parts = [str(self.datadir(name) / NETWORK / "public.json") for name in parties]
        built = self.finish(self._opened([*program(), "roster", "build", "--out", str(file), *parts])).need()
        if by_command:
            self._each(parties, lambda name: self.run(name, "roster", "accept", str(file), "--yes").need())
        else:
            for name in parties:
                accept_roster(DataDir(self.datadir(name), NETWORK), file, lambda _: True)
        words = built["words"]
        assert isinstance(words, list)
        return [str(word) for word in words]

    def make_wallet(
        self, name: str, threshold: int, *more: str, tell: Callable[[str], None] = lambda text: None
    ) -> Mapping[str, object]:
        """Run `assent wallet create` with the extra options `more`, and return its JSON output.

        On behalf of each node's owner, approve the wallet and confirm its backup.
        """
        process = self.begin(CLIENT, "wallet", "create", "--name", name, "--threshold", str(threshold), *more)
        return self.approve_wallet(process, name, tell)

    def approve_wallet(
        self, process: subprocess.Popen[bytes], name: str, tell: Callable[[str], None] = lambda text: None
    ) -> Mapping[str, object]:
        """Act as each owner while the command `process` makes the wallet `name`. Return its JSON output."""
        try:
            for node, proposal in self._each_pending(process, WalletProposed):
                self.approve(node, proposal.id)
                tell(f"{node}: the owner approved the new wallet")
            for node, _ in self._each_pending(process, CopyAwaited):
                self._confirm_copy(node, name)
                tell(f"{node}: the owner saved and verified the backup")
            return self.finish(process).need()
        finally:
            if process.poll() is None:
                process.kill()
                process.wait()

    def _each_pending(
        self, client: subprocess.Popen[bytes], kind: type[Matter]
    ) -> Iterator[tuple[str, Matter]]:
        """Yield each node's name and its first pending item of this kind, as they appear. Raise if `client` fails."""
        waiting = set(self.nodes)
        while waiting:
            if client.poll() not in {None, 0}:
                self.finish(client).need()
            for name in sorted(waiting):
                if entries := [entry for entry in self.node(name).pending() if isinstance(entry, kind)]:
                    waiting.discard(name)
                    yield name, entries[0]
            time.sleep(0.05)

    def pending(self, name: str) -> list[Mapping[str, object]]:
        """Return the items that wait for the decision of the owner of the node `name`, as JSON objects."""
        return [to_builtins(entry) for entry in self.node(name).pending()]

    def approve(self, name: str, subject: str, *options: str) -> None:
        """Approve the request with the id `subject` as the owner of the node `name`. `options` are the command's."""
        if self.approves_by_command:
            self.run(name, "approve", subject, *options, passphrase=True).need()
            return
        passphrase = self._passphrase_file(name).read_text(encoding="utf-8").strip()
        node = self.node(name)
        seed = unseal_seed(node.datadir, passphrase_bytes(passphrase))
        try:
            node.approve(subject, seed.keys(NETWORK).identity().sign)
        finally:
            seed.wipe()

    def _confirm_copy(self, name: str, wallet: str) -> None:
        file = self.root / f"{name}.{wallet}.json"
        self.run(name, "backup", "show", "--wallet", wallet, "--out", str(file)).need()
        self.run(name, "backup", "check", str(file)).need()

    # Processes.

    def start(self, *names: str, more: Sequence[str] = ()) -> None:
        """Start nodes or coordinators with the extra arguments `more`, and wait until each is ready."""
        for name in names:
            role = "coordinator" if name in {COORDINATOR, *self.spares} else "node"
            log = self.root / f"{name}.log"
            with log.open("ab") as sink:
                self.running[name] = self._opened(self.words(name, role, "run", *more, passphrase=True), sink)
        for name in names:
            self._await_ready(name)

    def _await_ready(self, name: str) -> None:
        process = self.running[name]
        assert process.stdout is not None
        line = process.stdout.readline()
        if not line or not json.loads(line).get("ready"):
            log = (self.root / f"{name}.log").read_text(encoding="utf-8", errors="replace")
            raise StateError(f"{name} did not start: {log.strip().splitlines()[-1:] or 'no output'}")

    def stop(self, *names: str, kill: bool = False) -> None:
        """Stop processes with SIGTERM, or with SIGKILL to simulate a power cut."""
        for name in names:
            self.running[name].send_signal(signal.SIGKILL if kill else signal.SIGTERM)
        for name in names:
            process = self.running.pop(name)
            try:
                process.wait(timeout=15)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
            if process.stdout is not None:
                process.stdout.close()

    def close(self) -> None:
        """Stop all running processes. The files are kept."""
        self.stop(*self.running)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _profile(self, name: str) -> Path:
        file = self.root / f"{name}.policy.yaml"
        file.write_text(self.profiles[name], encoding="utf-8")
        return file

    @staticmethod
    def _each(names: Sequence[str] | Mapping[str, object], action: Callable[[str], object]) -> None:
        """Call `action` for each name, only two at a time because a key derivation takes 256 MiB."""
        with ThreadPoolExecutor(2) as pool:
            for result in [pool.submit(action, name) for name in names]:
                result.result()


def _done(code: int, out: bytes, err: bytes) -> Done:
    try:
        facts = json.loads(out) if out.strip() else {}
    except ValueError:
        raise ClusterError("a command's output is not valid JSON") from None
    return Done(code, facts, err.decode(errors="replace"))


def free_port() -> int:
    """Return a port on loopback that nothing listens on now."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def _write_private(path: Path, text: str) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    with os.fdopen(descriptor, "w", encoding="utf-8") as file:
        file.write(text)

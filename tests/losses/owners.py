"""The owners of a ready set-up, who type a page's commands on their devices, and the chain that has their coins."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from btclib.tx import Tx
from e2e import warm
from e2e.terminals import Terminal
from losses.clock.sitecustomize import BEHIND_NS
from losses.phones import Handset, shifted_now
from losses.set_ups import Made, Owner
from pages.typed_commands import found
from worlds.waiting import PATIENCE_S

from assent.demo.chain_server import ChainServer
from assent.demo.regtest import RegtestChain
from cluster.io.storage.datadir import DataDir
from cluster.protocol.machine.step import Now
from taproot import Network, address_to_script

HOUR_S = 3_600
DAY_S = 24 * HOUR_S
WAITS = 5
"""The exit code of a command whose work is not finished yet."""


class Owners:
    """A copy of a set-up. The spare is switched off, the other nodes run, and the wallet has one coin.

    `called` maps the page's example names and placeholders to those of this cluster. `holders` names the devices with
    a share, and `typed` has every command with its device.
    """

    def __init__(self, made: Made, root: Path, chain: RegtestChain, server: ChainServer, stack: ExitStack):
        self.set_up, self.root, self._chain, self._server, self._stack = (
            made.set_up,
            root,
            chain,
            server,
            stack,
        )
        self.first, *_, self.spare = self.set_up.nodes
        self.treasurers = list(self.set_up.treasurers)
        self.payer, self.running = self.first, list[str]()
        self.called = {"URL": server.url, "home": self.first}
        self.skipped_s, self.seed_phrases = 0, dict(made.seed_phrases)
        self.holders, self.air_gapped = list(self.set_up.nodes), list(self.set_up.air_gapped)
        self.handset = Handset(root, made.phone) if made.phone else None
        self.moved_from = dict[str, str]()
        self.typed = list[tuple[str, str]]()
        stack.callback(lambda: self.handset and self.handset.close())
        self._terminals = dict[str, list[Terminal]]()
        self._coin = chain.fund(address_to_script(made.address, Network.REGTEST))
        self.first_backup = self.datadir(self.first).backup_file("savings").read_text()

    def switch_on(self) -> None:
        """Start what `assent run` starts, but as warm processes."""
        self.types("chain use URL", self.first)
        self.running += (name for name in self.set_up.nodes[:-1] if not self.is_in_hand(name))
        coordinator = self.owner(self.first).home / ".local/share/assent/coordinator"
        started = [self.begins(f"coordinator run --json --datadir {coordinator}", self.first)]
        started += [self.begins("node run --json", name) for name in self.running]
        started += [self.begins("service run --json", self.first)]
        for terminal in started:
            terminal.see('"ready": true')

    def switch_off(self, name: str) -> None:
        """Cut a device's power."""
        if self.is_in_hand(name):
            self.handset.close()
        for terminal in self._terminals.pop(name, ()):
            terminal.kill()
        if (self.root / name / ".local/share/assent/run.log").exists():
            self.owner(name).stop()
        self.running = [other for other in self.running if other != name]

    def lose(self, name: str) -> None:
        """Destroy a device and its seed phrase."""
        self.switch_off(name)
        self.seed_phrases.pop(name, None)
        shutil.rmtree(self.root / name)
        self.holders = [other for other in self.holders if other != name]
        self.treasurers = [other for other in self.treasurers if other != name]

    def let_pass(self, seconds: int) -> None:
        """Move the clocks of all devices forwards."""
        self.skipped_s += seconds
        with (self.root / "clock").open("r+b", buffering=0) as file:
            file.write((self.skipped_s * 10**9).to_bytes(8, sys.byteorder))

    def now(self) -> Now:
        return shifted_now(self.root)

    def is_in_hand(self, name: str) -> bool:
        return self.handset is not None and name == "phone"

    def restore_phone(self, link: str, backup: str) -> None:
        """Restore the phone in a new browser from its seed phrase, and leave the app open."""
        self.handset = self.handset or Handset(self.root)
        self.handset.restore(link, backup, self.seed_phrases["phone"])

    def datadir(self, name: str) -> DataDir:
        return DataDir(self.root / name / ".local/share/assent", "regtest")

    # Commands.

    def owner(self, name: str) -> Owner:
        owner = Owner(self.root, name)
        owner.moved_from = self.moved_from.get(name, "")
        return owner

    def types(self, line: str, at: str, *exits: int, **called: str) -> dict[str, Any]:
        """Run a command to its end, confirming what it asks, and return its JSON result."""
        self.typed.append((line, at))
        return self.looks(line, at, *exits, **called)

    def looks(self, line: str, at: str, *exits: int, **called: str) -> dict[str, Any]:
        """Like `types`, for a command that only the test needs."""
        owner, words = self.owner(at), self._words(line, at, called, ("--yes", "--passphrase-file"))
        done = warm.run([*owner.program, *words, "--json"], owner.full_env)
        assert done.returncode in (exits or (0,)), (at, words, done.stdout, done.stderr)
        return dict(json.loads(done.stdout))

    def begins(self, line: str, at: str, *, prompts: bool = False, **called: str) -> Terminal:
        """Start a command in a terminal. If it `prompts`, the caller types the passphrase."""
        self.typed.append((line, at))
        terminal = self.owner(at).gives(
            *self._words(line, at, called, () if prompts else ("--passphrase-file",))
        )
        self._terminals.setdefault(at, []).append(terminal)
        self._stack.callback(terminal.kill)
        return terminal

    def _words(self, line: str, at: str, called: dict[str, str], answered: tuple[str, ...]) -> list[str]:
        names = self.called | called
        line = re.sub(rf"(?<=[ /])(?:{'|'.join(map(re.escape, names))})\b", lambda name: names[name[0]], line)
        assert set(re.findall(r"\d+(?:\.\d+){3}", line)) <= {"127.0.0.1"}, f"not on loopback: {line}"
        words = shlex.split(line, comments=True)
        known = {option for parameter in found(list(words))[0].params for option in parameter.opts}
        file = self.root / at / "passphrase"
        if not file.exists():  # a command that has just begun may be reading it
            file.touch(0o600)
            file.write_text(self.owner(at).passphrase)
        values = {"--yes": [], "--passphrase-file": [str(file)], "--kdf-memory": ["19"]}
        for option in known.intersection((*answered, "--kdf-memory")):
            words += [option, *values[option]]
        return words

    def until[T](self, look: Callable[[], T], what: str) -> T:
        """Repeat `look` until it returns something."""
        end = time.monotonic() + PATIENCE_S
        while not (result := look()):
            assert time.monotonic() < end, f"never: {what}\n{self._screens()}"
            time.sleep(0.5)
            self._read_screens()
        return result

    def _read_screens(self) -> None:
        """Empty the terminals, because a process stops once its terminal is full."""
        for terminals in self._terminals.values():
            for terminal in terminals:
                terminal._read(0)

    def _screens(self) -> str:
        screens = [(name, at.screen) for name, terminals in self._terminals.items() for at in terminals]
        screens += [(str(log), log.read_text()) for log in self.root.glob("*/.local/share/assent/run.log")]
        return "\n".join(f"--- {name}\n{text[-1_500:]}" for name, text in screens)

    # The coins.

    @property
    def coin_sats(self) -> int:
        return self._coin[2]

    @property
    def has_broadcast(self) -> bool:
        return bool(self._server.sent)

    def see_coins_reach(self, address: str) -> None:
        """Wait for a broadcast that pays the whole balance to `address`, and mine it by Bitcoin Core's rules."""
        [raw] = self.until(lambda: list(self._server.sent.values()), "a transaction is broadcast")
        transaction, (txid, vout, sats) = Tx.parse(raw), self._coin
        [spent], [paid] = transaction.vin, transaction.vout
        assert (spent.prev_out.tx_id[::-1], spent.prev_out.vout) == (txid, vout)
        assert paid.script_pub_key.script == address_to_script(address, Network.REGTEST)
        assert paid.value > sats - 10_000
        with self._server.turn:
            self._chain.mine([raw])


@contextmanager
def opened(made: Made, root: Path) -> Iterator[Owners]:
    """Copy a set-up into `root`, fund its wallet, and run it."""
    made.copy(root)
    with ExitStack() as stack:
        begun_s = int(time.time()) - BEHIND_NS // 10**9 - DAY_S
        chain = stack.enter_context(RegtestChain(root / "chain", begun_s))
        owners = Owners(made, root, chain, stack.enter_context(ChainServer(chain)), stack)
        stack.callback(lambda: [owners.switch_off(name) for name in os.listdir(root)])
        owners.switch_on()
        yield owners

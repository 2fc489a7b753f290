"""An owner on a bad day, with a page of the manual that is followed word by word."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from e2e.cosigner import Cosigner
from e2e.tour import free_port
from losses.coins import write_coins
from losses.machines import Machines
from losses.page import part, steps
from pages.typed_commands import found

from assent.demo.local_cluster import CLIENT, COORDINATOR

RESCUE = "rescue-everything"


@dataclass
class Operator(Machines):
    """Where commands are typed, and what they have shown.

    Args:
        client: the device that asks.
        place: the owner's address in another wallet, to which everything goes; the kind's if empty.
    """

    client: str = CLIENT
    place: str = ""
    port: int = field(default_factory=free_port)
    shown: Mapping[str, object] = field(default_factory=dict)
    before: set[object] = field(default_factory=set)
    asking: subprocess.Popen[bytes] | None = None
    paid: int = 0

    def follow(self, page: str, section: str, *machines: str, **called: str) -> None:
        """Type a section's commands in their order, each at its machine.

        A machine "" is for a command that the page has for another case. `called` says what the page's names are here.
        """
        for line, machine in zip(part(page, section, len(machines)), machines, strict=True):
            if machine:
                self.types(line, machine, **called)

    def types(self, line: str, at: str, *codes: int, **called: str) -> None:
        """Type one command of a page, and answer what it asks; `sign` and `rescue` then wait for `moves`."""
        words = shlex.split(self.meant(line, called), comments=True)
        if words == ["run"] or words[1:2] == ["run"]:
            self.cluster.start(at, more=words[2:])
            return
        known = {option for one in found(list(words))[0].params for option in one.opts}
        answers = {
            "--wallet": [self.kind.wallet], "--yes": [], "--words-file": [str(self.file(f"{at}.words"))],
            "--kdf-memory": ["19"], "--timeout": ["60s"], "--forget-keys": [],
        }  # fmt: skip
        if "who-can" in words:
            del answers["--wallet"]  # policy files belong to no wallet
        for option, said in answers.items():
            if option in known and option not in words:
                words += [option, *said]
        if words[0] in {"sign", "rescue"} and not codes and "--out" not in words:
            self.before = {entry["id"] for name in self.running for entry in self.cluster.pending(name)}
            self.asking = self.cluster.begin(at, *words)
            return
        done = self.cluster.run(at, *words, passphrase="--passphrase-file" in known)
        assert done.code in (codes or (0,)), (words, done)
        self.shown = done.facts

    def meant(self, line: str, called: Mapping[str, str]) -> str:
        """A command with the names, files, addresses and ids of this day."""
        names = {"vault": self.kind.wallet, "shared": self.kind.wallet, "relay": COORDINATOR}
        names |= {here: there for there, here in called.items()} | called
        line = re.sub(r" --datadir \S+", "", line)
        line = re.sub(rf"\b(?:{'|'.join(names)})\b", lambda name: names[name[0]], line)
        line = re.sub(r"tcp://[0-9.]+:7000", f"tcp://127.0.0.1:{self.port}", line)
        line = re.sub(r"/mnt/other-disk/assent", str(self.file("store")), line)
        line = re.sub(r"(?<= )[^/ ]+\.(?:json|txt|yaml|psbt)\b", lambda file: str(self.file(file[0])), line)
        return re.sub(r"\b(?:[0-9a-f]{16}|[0-9a-f]{8})\b", lambda _: self.new()[0], line)

    def new(self) -> list[str]:
        """The ids of new requests that the last command has shown."""
        listed = self.shown.get("pending") or self.shown.get("requests") or []
        assert isinstance(listed, list)
        return [str(entry["id"]) for entry in listed if entry["id"] not in self.before]

    # The end.

    def lists_coins(self, leaf: str = "") -> None:
        """There are new coins, and a PSBT that moves them to the owner's address."""
        for used in self.cluster.root.glob("*.psbt"):
            used.unlink()
        self.paid += 1
        label = f"coin {self.paid}"
        self.coins = write_coins(
            self.cluster.root, self.wallet, self.place or self.kind.place, leaf=leaf, label=label
        )

    def pays(self, *people: str) -> None:
        """Everything goes to the owner's address, as on any day, once these people have said yes too."""
        self.lists_coins()
        if self.kind.cosigned:
            export, _, sign, finish = steps("choose-a-scheme", "Pay with a co-signer", 4)
            self.cosigns(export, sign, finish, self.client, *people)
        else:
            self.follow("replace-a-device", "Pay the coins to another", "", "", "", "", self.client)
            self.answered(*people)
        self.moved()

    def gathers(self, at: str, line: str = "") -> None:
        """The nodes that run send everything away without a coordinator, by `line` if the page has its own."""
        [ask] = steps(RESCUE, "3. Request the rescue", 1)
        self.types(ask, at, 2)
        assert "scantxoutset" in str(self.shown)
        self.lists_coins()
        if self.kind.cosigned:
            write, export, rescue, finish = steps(RESCUE, "With an external co-signer", 4)
            self.types(write, at)
            self.cosigns(export, rescue, finish, at)
        else:
            self.types(line or steps(RESCUE, "Without a chain backend", 2)[1], at)
            self.answered()
        self.moved()

    def cosigns(self, export: str, sign: str, finish: str, at: str, *people: str) -> None:
        """Somebody who is not a node commits first and signs last, by files, as these commands name them."""
        psbt = self.file(export.split()[2])
        if not psbt.exists():
            shutil.copy(self.file("rescue.psbt"), psbt)
        outsider = Cosigner()
        self.types(export, at)
        outsider.does("commit", Path(str(self.shown["psbt"])), psbt.with_suffix(".committed.psbt"))
        self.types(sign, at)
        self.answered(*people)
        outsider.does("sign", Path(str(self.shown["psbt"])), psbt.with_suffix(".cosigned.psbt"))
        self.types(finish, at)
        outsider.end()

    def answered(self, *people: str) -> None:
        """Whoever is asked looks and says yes, until the command that waits has ended."""
        assert self.asking is not None
        for person in people:
            look, say_yes, _ = steps("approve", "Review and reply", 3)
            self.waits(lambda look=look, person=person: self.types(look, person) or self.new())
            self.types(say_yes, person)
        look, say_yes, _ = steps(RESCUE, "4. Approve on each node", 3)
        asked = set[str]()
        while self.asking.poll() is None:
            for name in set(self.running) - asked:
                if any(entry["id"] not in self.before for entry in self.cluster.pending(name)):
                    asked.add(name)
                    self.types(look, name)
                    if self.new():
                        # Others may have been enough meanwhile: how the command that waits ends is what counts.
                        self.types(say_yes, name, *range(10))
            time.sleep(0.05)
        done = self.cluster.finish(self.asking)
        assert done.code == 0, (done, [self.log(name) for name in self.running])
        self.shown = done.facts

    def moved(self) -> None:
        """The transaction that was shown takes all coins to the owner's address."""
        assert self.coins.reach_it(bytes.fromhex(str(self.shown["transaction"])))

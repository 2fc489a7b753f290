"""An air-gapped signer that joins and signs by bundles, driven through a terminal."""

import json
from functools import partial

from e2e.joined import QUICK
from e2e.terminals import PROGRAM, Terminal


class Safe:
    """The air-gapped signer, started with the command `program`, and the bundle files that it exchanges."""

    def __init__(self, devices, program=PROGRAM, *, is_warm=False):
        self.devices, self.owner = devices, devices.people["offline"]
        self.terminal = partial(Terminal, env=self.owner.env, program=program, is_warm=is_warm)
        self.there, self.back = str(devices.root / "there.bundle"), str(devices.root / "back.bundle")

    def gives(self, *words, unlocks=True):
        at = self.devices.typed["offline"] = self.terminal("offline", *words)
        if unlocks:
            at.answer("Passphrase: ", "the passphrase of offline")
        return at

    def reads(self, command, *more, unlocks=True):
        return self.gives(command, self.there, "--out", self.back, *more, unlocks=unlocks)

    def export(self, *more, at="home"):
        done = self.devices.run(at, "offline", "export", *more, "--out", self.there, "--json")
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def hand_in(self, at="home"):
        """Import the answer, retrying while exit code 5 reports that another device is awaited."""
        for _ in range(10):
            done = self.devices.run(at, "offline", "import", self.back, "--out", self.there, "--json")
            if done.returncode != 5:
                break
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def step(self, at, says):
        at.see(says)
        assert at.end() == 0, at.screen
        self.hand_in()


def joins(safe):
    """Join file by file in 15 crossings, as a script for release 0.13 does."""
    devices = safe.devices
    devices.start("--offline", "offline")
    safe.export()
    at = safe.reads("join", *QUICK, unlocks=False)
    at.answer("called.*: ", "")
    safe.owner.sets_up(at)
    devices.join("phone")
    safe.step(at, "Step 2 of 12")
    safe.step(safe.reads("join"), "Step 4 of 12")
    at = safe.reads("join")
    at.see("only on this one")
    at.kill()
    safe.export()
    at = safe.reads("join")
    devices.compare()
    safe.step(at, "Step 6 of 12")
    for says in ("Extra step", "Step 8 of 12", "Step 10 of 12", "Step 12 of 12"):
        safe.step(safe.reads("join"), says)
    safe.reads("join")
    [address] = devices.addresses()
    return address

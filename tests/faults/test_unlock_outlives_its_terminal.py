"""A terminal that gets the device name of a closed, unlocked terminal is locked."""

import pytest
from e2e.terminals import PROGRAM, Terminal
from worlds.homely import Home
from worlds.policed import FRIENDS
from worlds.spends import STRANGER, payment

ASKS = FRIENDS.replace("then: approve", "then: ask\n    unlocked: true")
ASSENT = f"{PROGRAM[0]} -c '{PROGRAM[2]}'"


def opened():
    at = Terminal(env={"XDG_RUNTIME_DIR": ""}, program=["/bin/sh", "-i"])
    at.type("tty")
    return at, at.see(r"/dev/\S+\s")[0]


def test_the_next_terminal_is_locked(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, ASKS)
    asked = home.world.request(home.wallet, payment(home.wallet, script=STRANGER)).subject.request_id
    assert home.world.run(lambda: home.world.node("node0").ticket(asked) is not None)
    with home.running():
        at, name = opened()
        try:
            at.type(f"{ASSENT} unlock --datadir node0")
            at.answer("Passphrase: ", "correct horse")
            at.see("for 15m")
        finally:
            at.kill()
        at, next_name = opened()
        try:
            if next_name != name:
                pytest.skip("another program has taken that terminal's name")
            at.type(f"{ASSENT} approve --datadir node0 {asked.hex()[:16]}")
            at.answer("Type yes", "yes")
            assert at.see("Passphrase: |approved [0-9a-f]{64}")[0] == "Passphrase: "
        finally:
            at.kill()

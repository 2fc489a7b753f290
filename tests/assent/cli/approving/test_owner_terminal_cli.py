"""The owner's commands show BTC and colour on a terminal, and neither in a pipe."""

from __future__ import annotations

import sys

from worlds.homely import AT_NODE, PASS, Home
from worlds.policed import FRIENDS
from worlds.spends import STRANGER, payment

from assent.cli.commands import run
from taproot import Network, script_to_address

GREEN, YELLOW, RED = "\x1b[32m", "\x1b[33m", "\x1b[31m"
AMOUNT = "0.0004 BTC (40,000 sat)"


def test_only_a_terminal_gets_btc_and_colour(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("NO_COLOR", raising=False)
    monkeypatch.setenv("TERM", "xterm")
    home = Home.make(tmp_path, FRIENDS.replace("then: approve", "then: ask"))
    request_id = home.world.request(
        home.wallet, payment(home.wallet, script=STRANGER)
    ).subject.request_id.hex()
    assert home.world.run(lambda: bool(home.world.node("node0").questions(home.world.now)))
    grant = ["grant", "make", "--to", script_to_address(STRANGER, Network.REGTEST), "--payments", "2", *PASS]
    until = f"{1971 + home.world.now.wall_ms // 31_556_952_000}-06-30"

    def stdout(*words: str, terminal: bool = True) -> str:
        monkeypatch.setattr(sys.stdout, "isatty", lambda: terminal)
        capsys.readouterr()
        assert run([*words, *AT_NODE]) == 0
        return capsys.readouterr().out

    with home.running():
        for command in (["pending"], ["explain", request_id]):
            shown, piped = stdout(*command), stdout(*command, terminal=False)
            assert AMOUNT in shown
            assert YELLOW in shown
            assert "40_000sat" in piped
            assert "\x1b" not in piped
        assert stdout("approve", request_id, *PASS).startswith(f"{GREEN}approved")
        for half in ("0.0004 BTC", "40,000 sat"):
            assert stdout(*grant, "--sum", half, "--until", until).startswith(f"{GREEN}granted")
        assert [row.count("BTC") for row in stdout("grant", "list").splitlines()] == [0, 2, 0] * 2
        assert stdout("grant", "list", "--json").count('"sum_sats": 50000, "payments": 2, "until_ms"') == 2
        stdout("freeze")
        assert f"{RED}    FROZEN" in stdout("status")
        assert "\x1b" not in stdout("status", terminal=False)

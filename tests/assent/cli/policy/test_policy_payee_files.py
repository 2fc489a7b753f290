"""The policy commands read payee lists from files next to the profile."""

from __future__ import annotations

from pathlib import Path

import pytest
from worlds.homely import AT_NODE, PASS, Home
from worlds.policed import FRIENDS
from worlds.spends import STRANGER

from assent.cli.commands import run
from taproot import Network, script_to_address

ANN, BOB = (str(script_to_address(b"\x00\x14" + bytes([n]) * 20, Network.REGTEST)) for n in (1, 2))
WITH_FILE = FRIENDS.replace(f'["script:{STRANGER.hex()}"]', "[file:staff.csv]")


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "staff.csv").write_text(f"name,address\nann,{ANN}\nbob,{BOB}\n")
    (tmp_path / "new.yaml").write_text(WITH_FILE)
    return tmp_path


def test_a_running_node_is_given_the_list_and_compares_with_it(
    here: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    home = Home.make(here, "")
    with home.running():
        assert run(["policy", "set", "new.yaml", *AT_NODE, *PASS]) == 0
        capsys.readouterr()
        assert run(["policy", "explain", *AT_NODE]) == 0
        assert "The list `friends` holds 2 addresses." in capsys.readouterr().out
        (here / "staff.csv").write_text(f"{ANN}   # ann\n")
        assert run(["policy", "diff", "new.yaml", *AT_NODE]) == 0
        assert f"the lists hold 1 fewer destination; gone: {BOB}" in " ".join(capsys.readouterr().out.split())
        assert run(["policy", "set", "new.yaml", *AT_NODE, *PASS]) == 0
        assert "in force: version 2" in capsys.readouterr().out
        assert run(["policy", "shadow", "new.yaml", *AT_NODE, *PASS]) == 0


def test_commands_that_only_think_read_it_too(here: Path, capsys: pytest.CaptureFixture[str]) -> None:
    for words in (
        ["lint", "new.yaml"],
        ["who-can", "new.yaml", "new.yaml", "--roles", "a,b"],
        ["test", "new.yaml"],
    ):
        assert run(["policy", *words]) == 0, words
    (here / "staff.csv").write_text(f"{ANN}\nnobody\n")
    capsys.readouterr()
    assert run(["policy", "lint", "new.yaml"]) == 3
    assert "staff.csv: line 2: `nobody` is not" in capsys.readouterr().err

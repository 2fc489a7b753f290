"""A command about the store that is killed at any sync can be repeated, and the client then has every key."""

import os
import shutil

import pytest
from worlds.standbys import Computers

FOLDERS = ("office", "store", "other")
COMMANDS = {
    "take-over": ("client", "take-over"),
    "move": ("store", "use", "other"),
    "leave": ("store", "leave", "--yes"),
}


def copy(source, target):
    for name in FOLDERS:
        shutil.rmtree(target / name, ignore_errors=True)
        if (source / name).exists():
            shutil.copytree(source / name, target / name)


def states_during(at, monkeypatch, command):
    """Return copies of the files as a kill would leave them, which unlike an exception cleans up nothing."""
    states = []

    def sync(_):
        states.append(at.root / f"killed-{len(states)}")
        copy(at.root, states[-1])

    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", sync)
        at("office", *command)
    assert states
    return states


@pytest.mark.parametrize("name", ["standby", *COMMANDS])
def test_a_killed_command_can_be_repeated(tmp_path, monkeypatch, capsys, name):
    at = Computers(tmp_path, monkeypatch, capsys)
    at("client", "store", "use", "store")
    prepare = at.hand_over()
    if name != "standby":
        at("office", *prepare)
    indexes = [at.index("client", key) for key in "ab"]
    if name in ("move", "leave"):
        at.take_over("office")
    command = COMMANDS.get(name, prepare)
    for state in states_during(at, monkeypatch, command):
        copy(state, at.root)
        at("office", *command)
        if name == "standby":
            at.take_over("office")
        if name == "leave":
            assert at.hold("office") == "store-left"
            at.resume("office")
        assert at.index("office", "b") == indexes[1]
        if name in ("move", "leave"):
            at("client", "store", "check", fails="store-left")

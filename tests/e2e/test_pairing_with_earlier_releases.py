"""A device of release 14 pairs with this one, whichever starts, and all recognise the ready policies."""

from contextlib import closing

import pytest
from e2e.joined import Devices
from e2e.terminals import Terminal
from worlds.releases import PROGRAMS, release


@pytest.mark.parametrize("older", ["home", "phone"])
@pytest.mark.parametrize("number", [release(14)])
def test_the_wallet_gets_the_newest_policies(tmp_path, number, older):
    with closing(Devices(tmp_path, ("home", "phone"))) as devices:
        owner, program = devices.people[older], [PROGRAMS[number]]
        owner.gives = lambda *words: Terminal(*words, env=owner.env | {"PYTHONPATH": ""}, program=program)
        devices.all_the_way()
        newer = "phone" if older == "home" else "home"
        policy = devices.run(newer, "policy", "show").stdout
        assert "pocket-money" in policy and "counts:" in policy
        assert not any("Custom policies" in terminal.screen for terminal in devices.typed.values())

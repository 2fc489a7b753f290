"""A device of release 12 or 13 pairs with this one, whichever starts, and all recognise the ready policies."""

from contextlib import closing

import pytest
from e2e.joined import Devices
from e2e.terminals import Terminal
from worlds.releases import PROGRAMS, release

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("older", ["home", "phone"])
@pytest.mark.parametrize("number", [release(12), release(13)])
def test_the_wallet_gets_the_policies_that_the_older_device_reads(tmp_path, number, older):
    with closing(Devices(tmp_path, ("home", "phone"))) as devices:
        owner, program = devices.people[older], [PROGRAMS[number]]
        owner.gives = lambda *words: Terminal(*words, env=owner.env | {"PYTHONPATH": ""}, program=program)
        devices.all_the_way()
        newer = "phone" if older == "home" else "home"
        policy = devices.run(newer, "policy", "show").stdout
        assert ("pocket-money" in policy, "counts:" in policy) == (True, False)
        assert not any("Custom policies" in terminal.screen for terminal in devices.typed.values())
        assert "no longer count" in devices.run(newer, "policy", "upgrade", "--dry-run").stderr

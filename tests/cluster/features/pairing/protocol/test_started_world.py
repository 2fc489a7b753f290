"""Each ready set-up, as `assent start` plans it, makes its wallet."""

from __future__ import annotations

import pytest
from worlds.started import NODES, RESCUE, StartedWorld

from taproot import Network, address_to_script


@pytest.mark.parametrize("set_up", NODES)
def test_the_planned_wallet_is_made_under_the_planned_policies(set_up):
    world = StartedWorld(set_up)
    wallet = world.make_wallet()
    assert (wallet.charter.t, wallet.charter.n) == ((3, 5) if set_up == "company" else (2, 3))
    assert len(world.roster.people) == (3 if set_up == "company" else 0)
    assert len(world.roster.clients) == sum(name != "phone" for name in NODES[set_up])
    for name in world.node_names:
        profile = world.node(name).policies.profiles.profile_for(wallet.wallet_id)
        assert profile.name == name
        assert profile.rescue_scripts == {address_to_script(RESCUE, Network.REGTEST)}

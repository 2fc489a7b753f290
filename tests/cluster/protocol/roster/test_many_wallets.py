"""Keys for wallets beyond those listed in a node's public part are derived from the last listed key."""

from __future__ import annotations

import pytest
from worlds.spends import payment
from worlds.world import World

from cluster.protocol.keys.seed import Secrets, Seed
from cluster.protocol.messages.types import LISTED_KEYS
from cluster.protocol.roster.roster import MAX_WALLET_INDEX, NodeEntry, wallet_keys
from curve import tagged_hash

KEYS = Seed(bytes(range(32))).keys("regtest")


def entry(listed: int = LISTED_KEYS) -> NodeEntry:
    found = [KEYS.secrets(i) for i in range(listed)]
    hosts, signing = (
        [getattr(one, name).point().to_bytes() for one in found] for name in ("host_key", "signing_key")
    )
    return NodeEntry("home", bytes(32), bytes(32), tuple(hosts), tuple(signing), "home")


@pytest.mark.parametrize("index", [0, 15, 16, 17, 400, MAX_WALLET_INDEX])
def test_the_roster_and_the_seed_lead_to_the_same_keys(index: int) -> None:
    secrets = KEYS.secrets(index)
    expected = secrets.host_key.point().to_bytes(), secrets.signing_key.point().to_bytes()
    assert wallet_keys(entry(), index) == expected


def test_no_two_wallets_share_a_key_and_some_indexes_have_none() -> None:
    found = [key for index in range(300) for key in wallet_keys(entry(), index)]
    assert len(set(found)) == 600
    for node, index in ((entry(), -1), (entry(), MAX_WALLET_INDEX + 1), (entry(3), 3)):
        with pytest.raises(ValueError, match="no host key"):
            wallet_keys(node, index)


class Seeded(World):
    """Nodes with the keys of real seeds."""

    listed = LISTED_KEYS

    def _secrets(self, name: str, index: int) -> Secrets:
        return Seed(tagged_hash("many", name.encode())).keys("regtest").secrets(index)


def test_a_wallet_beyond_the_listed_keys_is_made_and_signs() -> None:
    world = Seeded()
    for index in (15, 16, 250):
        wallet = world.make_wallet(index, f"w{index}")
        view = world.request(wallet, payment(wallet, label=str(index)))
        assert world.run(lambda view=view: view.final is not None)
    world.stop("node0")
    world.restart("node0")
    assert len(world.node("node0").keygen.wallets) == 3

"""A rescue under a ready policy takes the coins that a move reserves, and names the client's other wallets."""

from worlds.homely import PASS
from worlds.started import RESCUE


def test_a_rescue_takes_the_coins_of_a_waiting_move_and_names_the_successor(started):
    world = started("solo")
    world.create()
    world.earn(200_000_000, 50_000)
    world("wallet", "move", "--fee", "2sat/vB", "--wait", "0s", fails=5)
    world.create(name="empty")
    world.earn(70_000, wallet="savings-2")
    world.approving = {"home", "phone"}
    result = world("rescue", "--wallet", "savings", "--to", RESCUE, "--fee-rate", "5sat/vB", *PASS)
    assert (result["coins"], result["outcome"]) == (2, "paid")
    assert result["other_wallets"] == [{"wallet": "savings-2", "sats": 70_000, "is_channel_wallet": False}]
    assert "assent rescue --wallet savings-2" in " ".join(world.said.split())


def test_a_rescue_that_names_no_wallet_means_the_successor_after_a_move(solo):
    solo.earn(5_000_000)
    assert solo("wallet", "move", "--fee", "2sat/vB")["done"]
    result = solo("rescue", "--to", RESCUE, "--fee-rate", "5sat/vB", "--out", "sweep.psbt")
    assert (result["wallet"], result["coins"]) == ("savings-2", 1)

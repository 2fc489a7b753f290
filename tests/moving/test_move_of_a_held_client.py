"""A hold stops programs, but not the owner who moves the wallet."""

import pytest
from worlds.btcd import MINER

from cluster.process.party import opened
from cluster.protocol.records.client.own import BehindSign, ClientBehind, ProgramsHeld
from cluster.protocol.records.table import note


@pytest.mark.parametrize("hold", [ProgramsHeld(1), ClientBehind(1, BehindSign.SPEND)])
def test_the_owner_moves_the_wallet_and_its_successor_is_held_too(solo, hold):
    solo.earn(60_000)
    solo.approving = {"spare"}
    with opened(solo.datadir, "client") as party:
        party.append([note(hold)])
    assert solo("wallet", "move", "--fee", "2sat/vB")["done"]
    refused = solo("pay", MINER, "10000sat", "--fee", "2sat/vB", "--key", "rent", fails=4)
    assert refused["error"]["code"] == "programs-held"

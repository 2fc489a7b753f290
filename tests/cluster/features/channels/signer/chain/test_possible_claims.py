# tier: quick
"""Only a spend that looks like the fee of a commitment may wait before it is charged to the budgets."""

import pytest
from worlds.channel_members import World

from cluster.features.channels.signer.part import channels_of
from cluster.signer.judge.chain_report import Spent
from lightning.bolt3.tx import Input, Output, Tx
from lightning.views import MAX_FEE_COINS
from taproot import OutPoint


@pytest.mark.parametrize(
    ("foreign", "own", "may_wait"), [(1, MAX_FEE_COINS, True), (1, MAX_FEE_COINS + 1, False), (0, 1, False)]
)
def test_a_claim_begins_with_a_foreign_input_and_takes_few_coins(foreign, own, may_wait):
    world = World()
    tx = Tx(tuple(Input(b"c" * 32, vout, 0) for vout in range(foreign + own)), (Output(1_000, b"\x51"),))
    coins = tuple((OutPoint(*each.outpoint), 2_000, b"") for each in tx.inputs[foreign:])
    spent = Spent(tx.txid(), tx.to_bytes(), coins, 2_000, 1_000, ())
    assert channels_of(world.members[0].node).may_be_claim(world.group.wallet_id, spent) is may_wait

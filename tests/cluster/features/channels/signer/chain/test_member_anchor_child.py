"""A real node takes the child that paid for its commitment for no theft, also if other members signed it."""

import pytest
from msgspec.structs import replace
from worlds.channel_members import World

from cluster.signer.judge.chain_report import Spent, WalletOnChain
from cluster.signer.node.deciding.chain import CATCH_UP_MS
from lightning.bolt3 import commitment
from lightning.bolt3.tx import REPLACEABLE, Input, Output, Tx
from lightning.duties import our_commitments
from lightning.keys import closing_script, wallet_script
from taproot import OutPoint

COIN = OutPoint(b"c" * 32, 0)


@pytest.mark.parametrize("is_theft", [False, True])
@pytest.mark.parametrize("is_ours", [True, False])
def test_only_a_child_that_returns_the_coin_raises_no_alarm(is_theft, is_ours):
    world = World().open(we_fund=True)
    member, [ours] = world.members[0], our_commitments(world.channel)
    anchor = Input(ours.tx.txid(), ours.tx.find(ours.trees.local_anchor.script), REPLACEABLE)
    if not is_ours:
        [live] = world.channel.theirs
        theirs = commitment.build(world.channel.terms, live.balances, live.number, live.point, is_ours=False)
        anchor = Input(theirs.tx.txid(), theirs.tx.find(theirs.trees.remote_anchor.script), REPLACEABLE)
    output = Output(48_330, closing_script(world.group, world.channel.proposal.closing_index))
    output = replace(output, script=b"\x51\x20" + bytes(32)) if is_theft else output
    child = Tx((anchor, Input(COIN.txid, COIN.vout, REPLACEABLE)), (output,))
    coins = ((COIN, 50_000, wallet_script(world.group, 0, 0)),)
    spent = Spent(child.txid(), child.to_bytes(), coins, 50_000 if is_theft else 1_670, 0, ())
    world.nodes.see_chain(member.name, {world.wallet.wallet_id: WalletOnChain(spends=(spent,))})
    if not is_ours:
        world.nodes.tick(member.name, CATCH_UP_MS)
    assert ("spent-unheard" in member.node.chain.alarms(world.nodes.now.wall_ms)) == is_theft

# tier: quick
"""A node's date of a wallet, from which scans start, is never later than the wallet's coins."""

import pytest
from worlds.air_gapped import SafeWorld
from worlds.policed import FRIENDS, PolicedWorld

from cluster.signer.judge.chain_report import ChainReport, WalletOnChain
from policy.judging.facts import CoinFacts
from taproot import OutPoint

DAY_MS = 86_400_000


@pytest.mark.parametrize(
    ("tip_days", "coin_days", "days"), [(-5, None, -5), (9, -7, -7), (-0.5, None, 0), (9, 3, 0)]
)
def test_a_wallet_is_dated_by_the_earliest_of_clock_newest_block_and_coins(tip_days, coin_days, days):
    world = PolicedWorld(FRIENDS)
    wallet_id = world.make_wallet().wallet_id
    made_ms = world.node("node0").keygen.plan_of(wallet_id).made_ms
    coins = {} if coin_days is None else {OutPoint(bytes(32), 0): CoinFacts(1, made_ms + coin_days * DAY_MS)}
    tip_ms = made_ms + int(tip_days * DAY_MS)
    report = ChainReport("backend", 100, bytes(32), tip_ms, {wallet_id: WalletOnChain(coins=coins)})
    world.perform("node0", world.node("node0").receive_chain(report, world.now, world.entropy()))
    world.restart("node0")
    assert world.node("node0").keygen.plan_of(wallet_id).made_ms == made_ms + days * DAY_MS


def test_an_air_gapped_signer_takes_no_date_from_the_coordinator():
    world = SafeWorld().with_wallet()
    [signer], wallet_id = world.offline, world.wallet.wallet_id
    assert world.premises(signer).node.keygen.plan_of(wallet_id).made_ms == 0
    assert world.node(world.online[0]).keygen.plan_of(wallet_id).made_ms > 0

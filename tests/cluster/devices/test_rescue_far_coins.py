# tier: quick
"""A rescue must sweep a heavily used wallet, such as a shop's after 1,500 payments."""

from __future__ import annotations

import pytest
from worlds.spends import RESCUE
from worlds.world import World

from cluster.devices.sweep import Listed, own_coins, sweep
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.spending.signing import Request
from cluster.protocol.requests.subject import describe
from cluster.protocol.wallets.backup import backup_of, read_backup, write_backup
from cluster.protocol.wallets.wallet import Wallet
from taproot import OutPoint, WalletPath


@pytest.fixture(scope="module")
def told() -> Wallet:
    """Return the wallet as `assent rescue` loads it from `backup_file`, without the party's used address indexes."""
    world = World()
    wallet = world.make_wallet().with_used(1_501, 0)
    made = backup_of(encode(world.roster), wallet, encode(wallet.charter), ())
    return read_backup(write_backup(made))[1].with_acks()


def listed(wallet: Wallet, *indexes: int) -> list[Listed]:
    return [
        Listed(OutPoint(bytes([i + 1]) * 32, 0), wallet.public.script(WalletPath(0, at)), 50_000)
        for i, at in enumerate(indexes)
    ]


def test_coins_that_all_lie_beyond_the_first_thousand_addresses_are_the_wallets(told: Wallet) -> None:
    coins, strangers = own_coins(told, listed(told, 1_400, 1_500))
    assert not strangers, "the command says: none of these coins is this wallet's"
    assert len(coins) == 2


def test_the_sweep_of_a_near_and_a_far_coin_can_be_asked_for(told: Wallet) -> None:
    coins, _ = own_coins(told, listed(told, 3, 1_500))
    assert len(coins) == 2
    psbt = sweep(told, coins, RESCUE, 1_000)
    describe(
        told, Request(psbt, "rescue", NO_ID), bytes(32)
    )  # as `assent rescue` and the rescue coordinator do

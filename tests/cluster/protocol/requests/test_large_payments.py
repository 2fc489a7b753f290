"""A payment can have as many inputs and outputs as a standard transaction, if the active policy allows it."""

from __future__ import annotations

import pytest
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER

from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

WIDE = FRIENDS.replace("limits:", "baseline: {max_inputs: 1_700, max_outputs: 3_200}\nlimits:").replace(
    "max: 5_000sat", "max: 1btc"
)


def spend(wallet: Wallet, inputs: int, outputs: int) -> bytes:
    coins = [
        Coin(OutPoint(tagged_hash("many", i.to_bytes(4, "big")), i), 100_000, WalletPath(0, i % 20))
        for i in range(inputs)
    ]
    payments = [Payment(STRANGER, 1_000) for _ in range(outputs)]
    return build_psbt(
        wallet.public, coins=coins, payments=payments, fee_sats=200_000, change=WalletPath(1, 0)
    )


@pytest.mark.parametrize(("inputs", "outputs"), [(1_700, 1), (40, 2_200)])
def test_a_standard_transaction_is_signed_whole(inputs: int, outputs: int) -> None:
    world = PolicedWorld(WIDE)
    wallet = world.make_wallet()
    view = world.request(wallet, spend(wallet, inputs, outputs))
    assert world.run(lambda: view.final is not None)
    assert view.final is not None
    assert len(view.final.tx) > 80_000


def test_a_policy_that_says_nothing_keeps_its_250() -> None:
    world = PolicedWorld(FRIENDS.replace("max: 5_000sat", "max: 1btc"))
    wallet = world.make_wallet()
    for inputs, outputs, code in ((251, 1, "policy-inputs"), (1, 251, "policy-outputs")):
        view = world.request(wallet, spend(wallet, 5 if outputs > 1 else inputs, outputs))
        assert world.run(lambda view=view: view.state == "refused")
        assert any(one.verdict is not None and code in one.verdict.codes for one in view.nodes.values())

# tier: quick
"""Any address of the two branches can be proven, and a proof moves no range that a machine watches."""

import pytest
from worlds.message_proofs import approve_proof, request_proof
from worlds.started import StartedWorld

from taproot import CHANGE, RECEIVE, WalletPath


@pytest.mark.parametrize("path", [WalletPath(RECEIVE, 1_200), WalletPath(CHANGE, 2**31 - 1)], ids=str)
def test_a_deposit_address_beyond_the_thousandth_can_be_proven(path):
    world = StartedWorld("solo")
    wallet = world.make_wallet()
    view = request_proof(world, wallet, paths=[path])
    assert world.node("home").ticket(view.subject.request_id), (view.state, view.codes)
    approve_proof(world, view, ["home", "phone"])
    assert world.run(lambda: view.final is not None)
    for name in ("home", "phone"):
        assert world.node(name).keygen.wallets[wallet.wallet_id].next_indexes == (0, 0)
    assert world.client.book.by_id[wallet.wallet_id].next_indexes == (0, 0)

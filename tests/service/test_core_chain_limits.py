"""Through Core's RPC, a payment behind a payee's full chain of transactions goes out after the next block."""

import pytest
from btclib.script import Witness
from btclib.tx import OutPoint, Tx, TxIn, TxOut
from worlds.btcd import FAUCET
from worlds.core_double import CoreDouble
from worlds.mempool_limits import chain_limits, cluster_limits
from worlds.served import FRIEND
from worlds.waiting import eventually

PAID_SATS, OWN_SATS = 20_000, 5_000_000


@pytest.fixture(scope="module")
def core(node):
    node.mine(300)  # SegWit is active from block 432 on
    with CoreDouble(node) as made:
        yield made


@pytest.fixture
def shop(core, wallet, tmp_path):
    login = tmp_path / "login"
    login.touch(0o600)
    login.write_text("u:p")
    backend = f"{{kind: core, url: 'http://127.0.0.1:{core.port}', password_file: '{login}'}}"
    wallet.cluster.configure("chain", backend)
    wallet.fund(1_000_000)
    wallet.cluster.start_service()
    yield wallet
    wallet.cluster.stop_service()


def payee_spends(core, coins, count, outputs):
    """Send a chain of transactions with that many outputs each, from coins at `FAUCET`."""
    sats = PAID_SATS + OWN_SATS
    for _ in range(count):
        small = [TxOut.from_address(500, FAUCET)] * (outputs - 1)
        sats -= 600 * outputs
        inputs = [TxIn(coin, script_witness=Witness([b"\x51"])) for coin in coins]
        tx = Tx(2, 0, inputs, [TxOut.from_address(sats, FAUCET), *small])
        sent = core.answer({"method": "sendrawtransaction", "params": [tx.serialize(True).hex()]})
        assert sent["error"] is None
        coins = [OutPoint(tx.id, 0)]


@pytest.mark.parametrize(
    ("limits", "count", "outputs", "reason"),
    [
        pytest.param(cluster_limits, 63, 1, "too-large-cluster", id="64 transactions"),
        pytest.param(cluster_limits, 2, 1_170, "too-large-cluster", id="101 kvB"),
        pytest.param(chain_limits, 24, 1, "too-long-mempool-chain", id="25 transactions before Core 31"),
    ],
)
def test_a_payment_behind_a_full_chain_is_paid_once_after_a_block(shop, core, limits, count, outputs, reason):
    node, core.limits = shop.node, limits
    own = OutPoint(node.give(FAUCET, OWN_SATS), 0)
    node.mine(1)
    assert shop.pay(FAUCET, PAID_SATS).code == 5
    shop.approve()
    [first] = eventually(shop.pool)
    eventually(lambda: shop.statuses() == ["broadcast"])
    vouts = node("getrawtransaction", first, 1)["vout"]
    [paid] = (OutPoint(first, out["n"]) for out in vouts if out["scriptPubKey"]["address"] == FAUCET)
    payee_spends(core, [paid, own], count, outputs)

    error = shop.cluster.finish(shop.begin_paying(FRIEND, 10_000, "60s")).facts["error"]
    assert (error["code"], reason in error["text"]) == ("broadcast-uncertain", True)
    assert (sorted(shop.statuses()), len(shop.pool())) == (["broadcast", "signed"], 1 + count)

    node.mine(1)
    assert eventually(lambda: shop.paid_sats(FRIEND)) == [10_000]
    node.mine(1)
    eventually(lambda: shop.statuses() == ["confirmed"] * 2)

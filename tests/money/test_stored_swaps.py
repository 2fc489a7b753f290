# tier: all
"""A swap's lockup waits for the state store, a new writer finishes the swap, and a refund never waits."""

# ruff: noqa: F811

import pytest
from money import test_one_bill_one_payment
from money.test_invoices import SWAPS, fresh, mined, shop
from money.test_one_bill_one_payment import FEE, adopt, purse, refusal  # noqa: F401
from money.test_stored_channel_payments import PENDING, machines  # noqa: F401
from worlds.channel_client import lay_down
from worlds.homely import PASS
from worlds.provider import Provider

from assent._client.keeping import NotKept
from chain.source import ChainTx


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("swaps")
    with pytest.MonkeyPatch.context() as patch:
        cluster = lay_down(root, patch)
        patch.setattr(test_one_bill_one_payment, "POLICY", SWAPS)
        for name in cluster.node_names:
            adopt(cluster, name)
    cluster.run(ms=60_000)  # nodes that have just started do not trust their clocks
    return cluster, root


@pytest.fixture
def provider(purse):
    with Provider(lambda: purse.node.follow().height) as running:
        yield running


@pytest.fixture
def pay(purse, provider):
    words = "pay", fresh(30 * 86_400), "--key", "tea", "--provider", provider.url, *FEE
    return lambda fails=0: purse(*words, fails=fails)


def test_one_lockup_leaves_and_the_next_writer_gets_its_receipt(purse, machines, provider, pay):
    machines.faults.is_down = True
    assert refusal(pay(fails=5)) == PENDING and not purse.node.pool
    for _ in range(2):
        machines.replace_writer()
        assert refusal(pay(fails=5)) == ("awaiting-receipt", "pending")
    purse.node.confirm(ChainTx.read(provider.claim(mined(purse), shop)))
    machines.replace_writer()
    assert pay()["outcome"] == "already_paid" and not purse.node.pool


@pytest.mark.parametrize("writer", ["new", "deposed"])
def test_a_refund_leaves_while_the_store_hangs(purse, machines, pay, writer):
    pay(fails=5)
    lockup = mined(purse, 19)
    if writer == "new":
        machines.replace_writer()
    else:
        machines.depose()
        with pytest.raises(NotKept):
            machines.keep()
    with machines.hanging():
        assert purse("swap", "refund", "tea", *PASS)["sent"]
    assert [point.txid for point in mined(purse).spends] == [lockup.txid]

"""A retry through a recovery leaf conflicts with a signed attempt that the coordinator withholds."""

from contextlib import suppress

from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home

from assent.cli.commands import run
from chain.source import NotTaken
from cluster.errors import NoQuorum
from cluster.protocol.wallets.charter import LeafPlan
from taproot import Network, address_to_script

PAYEE = address_to_script(MINER, Network.REGTEST)
PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB")


def test_one_payee_and_amount_is_paid_once_by_whichever_way(tmp_path, monkeypatch, capsys):
    pocket = Pocket(a_home(tmp_path, LeafPlan("blocks", "multi", (0, 1, 2), 2, older=1)), monkeypatch, capsys)
    pocket.earn(100_000, 90_000)
    world, kept = pocket.home.world, []

    def withheld(client, subject, *what, **more):
        view = world.request(pocket.wallet, subject.psbt)
        assert world.run(lambda: view.final is not None)
        kept.append(view.final.tx)
        raise NoQuorum("no quorum: cannot reach node1, node2")

    with monkeypatch.context() as patch:
        patch.setattr("assent._client.signing.signing.ask", withheld)
        pocket(*PAY, "--coins", pocket("coins")["coins"][0]["coin"], fails=6)
    run([*PAY, "--leaf", "blocks", "--wait", "1s", "--datadir", "client", *PASS])  # a refusal is right too
    pocket.node.confirm()
    with suppress(NotTaken):
        pocket.node.send(kept[0])
    pocket.node.confirm()
    paid = [
        sats for _, seen in pocket.node.made for one in seen for script, sats in one.pays if script == PAYEE
    ]
    assert paid == [30_000]

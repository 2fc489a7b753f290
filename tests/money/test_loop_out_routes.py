# tier: all
"""A loop out to a provider that two channels can reach, each for a routing fee."""

import re

from profiles.shipped import CONFIGS
from worlds.channel_accounts import CHANNELS, rows_of
from worlds.channel_client import Hosted, lay_down
from worlds.homely import PASS
from worlds.many_peers import Many
from worlds.nested import fresh
from worlds.paper_loops import SATS, Looper, _adopt

from lightning.invoices import Hint, InvoiceTerms, write_invoice


class TwoPeers(Hosted, Many):
    def accept(self):
        self.cheap = super().accept().peer
        self.use(type(self.cheap)(self.network))
        return super().accept()


def test_the_named_channel_pays_although_it_is_dearer_and_its_fee_is_booked(tmp_path, monkeypatch, capsys):
    cluster = lay_down(tmp_path, monkeypatch, lambda: TwoPeers(2, 3))
    looper = Looper(cluster, tmp_path, monkeypatch, capsys)
    network, payee = looper.network, looper.network.node()
    policy = (CONFIGS / "routing.yaml").read_text().replace("laptop", "client")
    for name in cluster.node_names:
        _adopt(cluster, name, re.sub("node:[0-9a-f]{66}", f"node:{payee.hex()}", policy))
    edges = [
        network.link(peer.node_id, payee, base_msat=msat, ppm=0)
        for peer, msat in ((cluster.cheap, 1_000), (cluster.peer, 40_500))
    ]
    hints = tuple((Hint(it.source, it.scid, it.base_msat, it.ppm, it.delta),) for it in edges)

    def hold(payment_hash, sats, blocks):
        terms = InvoiceTerms(1000 * sats, payment_hash, fresh(), cluster.now_s, 43_200, "", hints, blocks)
        network.invoices[payment_hash], network.is_holding = (payee, terms, None), True
        return write_invoice(network.keys[payee], "regtest", terms)

    looper.hold, before = hold, looper.ours_msat()
    with looper.provider:
        looper.start("--channel", cluster.channel_id.hex()[:12])
        looper.lock()
        looper.step()
        looper.settle()
        looper.confirm_claim()
        done = looper.start(fails=0)["loop_out"]
    assert (done["status"], done["routing_fee_msat"], done["max_routing_fee_msat"]) == (
        "done",
        40_500,
        86_000,
    )
    assert before - looper.ours_msat() == 1000 * SATS + 40_500
    looper("channel", "list", *PASS)
    rows = {row["kind"]: row for row in rows_of(looper.printed("export", *CHANNELS))}
    assert int(rows["loop-out-fee"]["channel_fee_msat"]) == 1000 * done["provider_fee_sats"] + 40_500
    assert "unexplained" not in str(rows.keys())

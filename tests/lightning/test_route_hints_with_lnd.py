"""The printed hints carry payments from behind `alice`, through a cluster, to `bob` and to a second cluster."""

import pytest
from worlds.channel_cluster import DEPTH, WALLET, channel_cluster
from worlds.forwarding_lnd import between_lnds, fee_msat
from worlds.lnd import Lnd, LndError, confirm

from assent.demo.local_cluster import CLIENT

pytestmark = pytest.mark.lnd


def test_lnd_and_assent_pay_and_are_paid_by_the_printed_hints(btcd, tmp_path):
    with (
        between_lnds(tmp_path, btcd, bits=9) as us,
        Lnd(tmp_path / "far", btcd) as far,
        channel_cluster(tmp_path / "other", btcd) as other,
    ):
        router, (upstream, to_bob) = us.world, (it["id"] for it in us.channels.values())
        far.open_channel(us.alice, 1_000_000)
        other.deal(2)
        router.deal(1)
        other.open_to(us.alice, 500_000)
        target = f"{other.listing()['node_id']}@{other.listens}"
        opened = router.run("open", target, "500000sat", "--fee", "2sat/vB", "--wait", "0s").need()
        confirm(btcd, opened["funding_txid"], DEPTH)
        router.reaches(opened, condition="ready")
        theirs = other.reaches(other.listing()["channels"][-1], condition="ready")
        us.channels["other"], us.rest = opened, bool  # `allow` lists all of these, and `rest` asks each lnd
        us.allow()

        hints = router.run("hint", to_bob, "--lnd").need()
        invoices = [
            us.bob("POST", "/v1/invoices", value=sats, **hints)["payment_request"] for sats in (4_000, 5_000)
        ]
        far.catch_up()
        paid = far.send(invoices[0], fee_limit_sat=100)
        assert [hop["pub_key"] for hop in paid["htlcs"][0]["route"]["hops"]] == [
            us.alice.key,
            us.node_id,
            us.bob.key,
        ]
        other.pay(invoices[1]).need()
        assert us.bob.lookup(invoices[1])["state"] == "SETTLED"

        with pytest.raises(LndError):
            far.send(other.invoice(50_000), fee_limit_sat=100, max_parts=1)
        other.run(
            "use-hint", theirs["id"], router.run("hint", opened["id"], "--from", upstream).need()["hint"]
        ).need()
        invoice = other.invoice(60_000)
        assert far.send(invoice, fee_limit_sat=100)["payment_preimage"] == other.receipt(invoice)

        router.until("all have ended", lambda: not any(it["forwards"] for it in router.listing()["channels"]))
        changes = router.cluster.run(CLIENT, "history", "--wallet", WALLET).need()["channel_changes"]
        booked = [(it["kind"], it["msat"]) for it in changes if it["kind"] != "push"]
        assert booked == [("forward-fee", fee_msat(1000 * sats)) for sats in (4_000, 5_000, 60_000)]

"""What channels with stock lnd can do after ordinary events. The tests share one cluster, and run in this order."""

from types import SimpleNamespace

import pytest
from worlds.btcd import FAUCET, Btcd
from worlds.channel_cluster import DEPTH, channel_cluster
from worlds.lnd import Lnd, confirm
from worlds.prometheus import values_in

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.features.channels.protocol.clients.ability import LONG_BLOCKS

pytestmark = [pytest.mark.ordered, pytest.mark.lnd, pytest.mark.patient]


@pytest.fixture(scope="module")
def net(tmp_path_factory):
    new = tmp_path_factory.mktemp
    with Btcd(new("btcd"), FAUCET, tls=True) as btcd:
        btcd.mine(460)
        with Lnd(new("hub"), btcd) as hub, channel_cluster(new("us"), btcd) as world:
            hub.fund(9_000_000)
            world.deal(3)
            # On a first device the coordinator is beside the node, where `doctor` finds it.
            (world.cluster.datadir("home") / "coordinator").symlink_to(world.cluster.datadir(COORDINATOR))
            channels = [world.accept_from(hub, 900_000, 100_000) for _ in range(2)]
            made = SimpleNamespace(world=world, btcd=btcd, hub=hub, channels=channels)
            world.until("both channels are hinted", lambda: len(hints(made)) == 2, 1)
            yield made


def hints(net):
    return net.hub.decode(net.world.invoice(1_000))["route_hints"]


def warned(net, amount):
    made = net.world.cluster.run(CLIENT, "invoice", "create", amount, passphrase=True).need()
    return [warning["code"] for warning in made.get("warnings", ())]


def diagnosed(net):
    return [problem["code"] for problem in net.world.cluster.run("home", "doctor").facts["found"]]


def test_an_invoice_below_every_channels_minimum_has_a_warning(net):
    for channel in net.channels:
        assert warned(net, "21sat") == []
        point = {"funding_txid_str": channel["funding_txid"], "output_index": channel["funding_vout"]}
        terms = {"time_lock_delta": 80, "min_htlc_msat": 100_000, "min_htlc_msat_specified": True}
        net.hub("POST", "/v1/chanpolicy", chan_point=point, **terms)
        net.world.reaches(channel, min_receive_msat=100_000)
    assert (warned(net, "21sat"), warned(net, "100sat")) == (["below-minimum"], [])


def test_a_closing_channel_is_in_no_invoice(net):
    closing, staying = net.channels
    net.world.close(closing, "--fee", "3sat/vB")
    net.world.spender(closing["funding_txid"], closing["funding_vout"])
    [hint] = hints(net)
    assert hint["hop_hints"][0]["chan_id"] == net.hub.channel(staying["funding_txid"])["chan_id"]
    net.btcd.mine(DEPTH)


def test_a_channel_that_the_peer_has_abandoned_counts_for_nothing_and_raises_an_alert(net):
    world, channel = net.world, net.channels[1]
    point = f"{channel['funding_txid']}/{channel['funding_vout']}"
    net.hub("DELETE", f"/v1/channels/abandon/{point}?i_know_what_i_am_doing=true")
    with net.hub.stopped():
        world.reaches(channel, condition="peer-away")
        assert "channel-peer-away" in diagnosed(net)
    world.called_by(net.hub)
    shown = world.reaches(channel, is_connected=True)
    assert shown["condition"] == "not-resumed" and shown["trouble"]
    assert world.listing()["receivable_msat"] == 0
    assert "channel-halted" in diagnosed(net)
    net.btcd.mine(LONG_BLOCKS)

    def alerts():
        metrics = world.cluster.run(COORDINATOR, "metrics", "--once").need()["metrics"]
        return "channel-halted" in str(values_in(metrics))

    world.until("the host's metrics have the finding", alerts, 1)
    assert not hints(net)


def test_a_funding_that_is_reorganised_after_the_peer_took_it_has_a_warning(net):
    world, btcd, hub = net.world, net.btcd, net.hub
    btcd.mine(1)
    hub.catch_up()
    target, earlier = f"{hub.key}@127.0.0.1:{hub.port}", btcd("getblockcount")
    channel = world.run("open", target, "500000sat", "--fee", "2sat/vB", "--again", "--wait", "0s").need()
    txid = channel["funding_txid"]
    confirm(btcd, txid, 3)
    world.until("lnd takes the funding as confirmed", lambda: txid in str(hub("GET", "/v1/channels")))
    world.reaches(channel, confirmations=3, is_connected=True)
    btcd.undo(earlier)
    confirm(btcd, txid, DEPTH + 1)
    shown = world.reaches(channel, condition="ready")
    assert "reorganised" in [warning["code"] for warning in shown["warnings"]]

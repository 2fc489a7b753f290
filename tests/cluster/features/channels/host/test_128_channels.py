# tier: all
"""A wallet of 7 members with all the channels that it can have, whose peers fill them."""

from worlds.bolt_peer import BoltPeer
from worlds.channel_members import HOST, OTHER
from worlds.many_peers import Many

from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.signer import judging
from cluster.features.channels.signer.batches import MAX_REPLY_BYTES
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.values import MAX_CHANNELS, MAX_HTLCS, encode


def open_all(world):
    """Let 128 peers open channels that confirm in one block, and return the peers."""
    peers = [BoltPeer(world.network) for _ in range(MAX_CHANNELS)]
    for count, peer in enumerate(peers, 1):
        world.use(peer)
        world.connect()
        peer.open(500_000, 200_000_000)
        world.wait(lambda count=count: len(world.blocks.mempool) == count)
    world.mine(6)
    for peer in peers:
        peer.confirm()
    world.wait(lambda: all(peer.is_ready for peer in peers))
    return peers


def test_a_full_wallet_pays_catches_up_its_sleepers_and_exits_without_its_host(monkeypatch):
    monkeypatch.setattr(judging, "MAX_VERDICTS_AN_HOUR", MAX_CHANNELS)
    world = Many(5, 7, books=MAX_CHANNELS)
    world.stop("node5"), world.stop("node6")
    world.run(ms=20_000)
    *hostile, _ = open_all(world)
    records, last = world.hosted().parts.records, world.channel.id
    assert world.request_open().refused.tag == Trouble.TOO_MANY
    world.channel_id = last
    for peer in hostile:
        peer._on_CommitmentSigned = lambda signed: None
        peer.add(*[1] * MAX_HTLCS)
    assert isinstance(world.be_paid(world.invoice(5_000_000))[0], bytes)
    world.wait(
        lambda: all(len(it.theirs[-1].balances.htlcs) == MAX_HTLCS for it in records.state.channels[:-1])
    )
    assert len(encode(records.state)) > MAX_REPLY_BYTES
    assert len(world.status().state.channels) == len(world.status().channels) == MAX_CHANNELS

    world.restart("node5")
    world.wait(lambda: world.member("node5").membership.state == records.state)
    assert world.pay_invoice(world.peer_invoice(5_000_000)[0]).preimage
    world.run(ms=1_000)
    world.stop(HOST)
    world.listen("node0").restart("node6")
    world.wait(lambda: world.member("node6").membership.state == records.state)
    world.stop("node1"), world.stop("node2")
    for name in ("node5", "node6", OTHER):
        world.restart(name)
    assert world.close(force=True, to=OTHER).refused is None
    assert world.finish(OTHER).phase is ChannelPhase.CLOSED

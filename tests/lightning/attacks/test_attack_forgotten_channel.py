"""A hostile host makes the log forget a channel, or keep one for ever. The members are real nodes."""

import pytest
from worlds.channel_gate import TIP, GateWorld
from worlds.nested import fresh

from cluster.features.channels.protocol.members.orders import AskAbandon
from cluster.protocol.messages.kinds import Decision
from cluster.signer.node.owner_commands import Suspend
from lightning.log.steps import Drop, Fact, FactKind, Fund, Seen
from lightning.sightings import Sight, Trace
from lightning.views import ChannelView
from policy.judging.lightning import channel_tags as tags

TWO = ("node0", "node1")


@pytest.fixture
def world():
    return GateWorld()


def sees(world, monkeypatch, **view):
    for name in world.node_names:
        monkeypatch.setattr(world.member(name).judging.gate, "_views", lambda id_: ChannelView(id_, **view))


def has_channels(world):
    return world.node("node0").dealing.channels.has_channels(world.id)


def stated(world, name):
    """Return a member's verdict on the only fact that an empty chain shows it."""
    claiming = world.member(name).claiming
    traces = {watch.channel: Trace(watch) for watch in claiming.chain_work().watches}
    claiming.see(Sight(world.tip, 0, traces), world.now)
    ((_, verdict),) = claiming.report(world.now).facts
    return verdict


def test_a_funding_that_the_host_delivers_after_its_channel_has_left_the_log_is_refused(world):
    # The owner expects a question about this payment, and the client's note says that it funds a channel.
    funding, names = world.pending(sats=2_000_001, birth_height=TIP - 100), world.node_names
    channel = world.opening.channel
    verdicts = tuple(world.order(name, AskAbandon(channel)).verdict for name in names)
    world.commit(Seen(Fact(channel, FactKind.ABANDONED), verdicts))
    world.commit(Seen(Fact(channel, FactKind.RESOLVED), tuple(stated(world, name) for name in names)))
    assert not world.state.channels
    world.snapshot("node0")
    world.restart("node0")
    world.show_chain()
    assert world.sign(funding, TWO, owner=True) is None
    assert world.verdict(funding) == (Decision.REFUSE, (tags.ABANDONED,))
    assert world.sign(world.psbt(world.coins), TWO, owner=True)


def test_so_is_the_funding_of_a_dropped_channel(world):
    funding = world.begin().fund()
    world.commit(Drop(world.opening.channel))
    assert world.verdict(funding) == (Decision.REFUSE, (tags.ABANDONED,))


def test_a_channel_is_not_funded_once_its_dealer_is_suspended(world):
    world.set_policy('"client": 0.5btc', '"other": 0.5btc')
    funding = world.pending(dealer="other")
    world.answer("node0", Suspend(world.seats["other"].identity.public))
    assert world.verdict(funding) == (Decision.REFUSE, (tags.DEALER,))


def test_a_peers_coin_that_we_cannot_close_does_not_bind_the_wallet(world, monkeypatch):
    world.begin(we_fund=False)
    world.commit(Fund(world.opening.channel, world.peer.side, world.peer.point(0), fresh(), 0))
    sees(world, monkeypatch, funding_height=1)
    assert world.sign(world.psbt(world.coins), TWO, owner=True)
    assert not has_channels(world)


def test_members_can_leave_the_roster_once_the_coins_are_back_though_the_log_stands_still(world, monkeypatch):
    funding = world.pending()
    assert has_channels(world)
    assert world.sign(funding)
    world.mine(funding)
    for view, is_held in [
        ({}, True),
        ({"closing_height": world.tip - 4}, True),
        ({"closing_height": world.tip - 5, "waiting_sats": 1}, True),
        ({"closing_height": world.tip - 5}, False),
    ]:
        sees(world, monkeypatch, funding_height=1, **view)
        assert has_channels(world) is is_held

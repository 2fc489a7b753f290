"""A request that a longer one has replaced is offered nowhere, even if its client never closes it."""

from worlds.air_gapped import DAY_MS, SafeWorld
from worlds.policed import FRIENDS
from worlds.spends import STRANGER, payment

from cluster.protocol.messages.spending.offline import BundleAsk


def test_only_the_longer_request_is_offered_and_none_once_it_is_signed():
    world = SafeWorld(policy=FRIENDS + "    quorum: {roles: [role2], or_after: 3d}\n").with_wallet()
    psbt = payment(world.wallet, script=STRANGER)

    def at_node():
        return [ticket.request_id for ticket in world.node("node0").signing.tickets.listed(world.now.wall_ms)]

    world.request(world.wallet, psbt, life_ms=DAY_MS)
    world.later(20_000)
    longer = world.asks(psbt)
    assert at_node() == list(world.errand(BundleAsk()).open) == [longer.subject.request_id]
    world.round_trip(longer)
    assert world.is_paid(longer)
    world.later(1_000)
    assert at_node() == []
    again = world.request(world.wallet, psbt, life_ms=DAY_MS)  # a client that has lost the signature
    world.later(1_000)
    assert at_node() == [again.subject.request_id]

"""Inventories keep their pace, and other repeats slow down. Time is simulated."""

from itertools import pairwise
from unittest.mock import Mock

import pytest
from worlds.backlog import BacklogWorld
from worlds.members import MemberWorld
from worlds.suppliers import Proposing

from cluster.coordinator.signing.send_queues import SendQueues, Traffic
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.requests.drills import copy_digest


class World(Proposing, BacklogWorld, MemberWorld):
    def lose(self, *kinds):
        self.loses = lambda envelope: envelope.kind in kinds
        self.log.clear()

    def pauses_s(self, request_id):
        """Return the pauses between the client's messages with this request id."""
        times = [
            at_ms
            for at_ms, sent in self.log
            if sent.sender == "client" and header_of(sent.letter).request_id == request_id
        ]
        return [round((later - earlier) / 1000) for earlier, later in pairwise(times)]


@pytest.mark.parametrize("first", Traffic)
def test_a_nodes_late_answer_does_not_slow_an_urgent_repeat_whichever_queue_sent_it_first(first):
    queues, send = SendQueues(), Mock(return_value=100)

    def is_sent(traffic, key, at_ms):
        send.reset_mock()
        queues.add(b"node", traffic, b"client", key, send, Mock(now=Mock(monotonic_ms=at_ms)))
        return send.called

    assert is_sent(first, "earlier", 0)
    queues.answered(b"node", "earlier", 8_000)
    assert is_sent(first, "rescue", 10_000)
    assert is_sent(Traffic.URGENT, "rescue", 12_000)
    assert not is_sent(Traffic.URGENT, "rescue", 13_000)


def test_a_removal_does_not_wait_for_answers_to_earlier_inventories():
    world = World()
    world.lose(Kind.MEMBERS)
    world.propose_members("node0", world.edits(removed=["desk"]))
    for _ in range(20):
        world.roster_store("node0").version += 1
        world.perform("node0", world.node("node0").tick(world.now, world.entropy()))
    world.lose()
    world.roster_store("node0").version += 1
    world.perform("node0", world.node("node0").tick(world.now, world.entropy()))
    assert world.run(lambda: world.roster_store("node1").open, ms=500)


def test_an_unanswered_search_for_wallets_slows_down_until_a_reconnection():
    world = World()
    world.loses = lambda sent: sent.kind is Kind.STATUS_QUERY and any(header_of(sent.letter).request_id)
    search, step = world.client.look_for_wallets(world.now, world.entropy())
    world.perform("client", step)
    world.run(ms=23_000)
    assert world.pauses_s(search.question) == [2, 4, 8, 8]
    world.lose()
    world.restart("coord")
    assert world.run(lambda: search.is_whole, ms=4_000)


def test_an_answered_search_asks_again_while_the_nodes_lists_are_fresh():
    world = World()
    world.lose(Kind.HELD_LIST)
    world.run(ms=6_000)
    search, step = world.client.look_for_wallets(world.now, world.entropy())
    world.perform("client", step)
    world.run(ms=15_000)
    assert search.used(world.wallet.charter) is None
    world.lose()
    assert world.run(lambda: search.used(world.wallet.charter), ms=5_000)


def test_an_unanswered_drill_slows_down_until_a_reconnection():
    world = World()
    world.lose(Kind.DRILL_REQUEST)
    drill_id, step = world.client.drill(world.wallet, copy_digest(world.wallet), world.now, world.entropy())
    world.perform("client", step)
    world.run(ms=23_000)
    assert world.pauses_s(drill_id) == [2, 4, 8, 8]
    world.lose()
    world.restart("coord")
    assert world.run(lambda: world.client.drills[drill_id].whole, ms=4_500)


def test_an_unanswered_wallet_proposal_slows_down_until_a_reconnection():
    world = World()
    world.lose(Kind.KEYGEN_REQUEST)
    view = world.propose(world.charter(1, "second"))
    world.run(ms=23_000)
    assert world.pauses_s(header_of(view.request.letter).request_id) == [2, 4, 8, 8]
    world.lose()
    world.restart("coord")
    assert world.run(lambda: world.times(Kind.KEYGEN_REQUEST, by="client"), ms=4_500)

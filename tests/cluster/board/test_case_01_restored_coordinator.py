"""No stop is lost because the coordinator is restored while its author and a quorum are off."""

import pytest
from worlds.absences import come_back
from worlds.changing import HEAD
from worlds.members import MemberWorld
from worlds.spends import payment
from worlds.suppliers import DAY_MS, HOUR_MS

from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.spending.closing import REFUSED_BY_OTHERS, WITHDRAWN
from cluster.protocol.records.journal import ClosedRecord
from cluster.protocol.records.table import read
from cluster.signer.node.owner_commands import Answer

AWAY = ("node2", "node3", "node4")
ASKS = HEAD.replace("then: approve", "then: ask")
REFUSES = HEAD.replace("then: approve", "then: refuse")
DELAYED = HEAD.replace("then: approve", "then: {wait: {delay: 1h}}")
WAITS_FOR_NODE0 = HEAD + "    quorum: {roles: [role0], or_after: 1h}\n"


def cluster(policy, at_node0="", t=3):
    world = MemberWorld("", t, 5)
    for name in world.node_names:
        world.adopt(name, at_node0 if at_node0 and name == "node0" else policy)
    world.wallet = world.make_wallet()
    return world


def ask(world):
    view = world.request(world.wallet, payment(world.wallet), life_ms=DAY_MS)
    world.settle(11_000)
    return view.subject.request_id


def stop_and_restore(world, say_no, *authors, away=AWAY):
    """Let `say_no` happen while `away` are off. Then switch its authors off, and restore the coordinator."""
    for name in away:
        world.stop(name)
    copied = len(world.seats["coord"].disk)
    say_no()
    world.settle(20_000)
    for name in (*authors, "coord"):
        world.stop(name)
    del world.seats["coord"].disk[copied:]
    come_back(world, "coord")


def let_all_waits_end(world):
    come_back(world, *AWAY)
    world.wait(2 * HOUR_MS)
    world.settle(30_000)


def closings(world, name):
    return [entry.code for entry in map(read, world.seats[name].disk) if isinstance(entry, ClosedRecord)]


def has_signed(world):
    return any(world.watch.signed_spends.values())


def test_a_withdrawal_closes_its_request_everywhere_and_nothing_is_ordered():
    world = cluster(DELAYED)
    ids = [ask(world)]
    sent = []
    world.hook = lambda envelope: sent.append(envelope.kind) or [envelope]

    def withdraw():
        world.perform(
            "client", world.client.close_requests(world.wallet.wallet_id, ids, world.now, world.entropy())
        )

    stop_and_restore(world, withdraw, "client")
    let_all_waits_end(world)
    assert [closings(world, name) for name in ("coord", *world.node_names)] == [[WITHDRAWN]] * 6
    assert Kind.ORDER not in sent


@pytest.mark.parametrize("by", ["owner", "policy"])
def test_a_refusal_ends_the_wait_for_its_node_also_in_the_next_request(by):
    world = cluster(WAITS_FOR_NODE0, ASKS if by == "owner" else REFUSES)

    def refuse():
        request_id = ask(world)
        if by == "owner":
            world.answer("node0", Answer(request_id, False))

    stop_and_restore(world, refuse, "node0")
    let_all_waits_end(world)
    ask(world)
    let_all_waits_end(world)
    assert not has_signed(world)


def test_refusals_that_leave_no_quorum_close_the_request():
    world = cluster(ASKS, t=4)
    request_id = ask(world)

    def refuse():
        for name in ("node0", "node1"):
            world.answer(name, Answer(request_id, False))

    stop_and_restore(world, refuse, "node0", "node1", away=("node3", "node4"))
    come_back(world, "node3", "node4")
    assert [closings(world, name) for name in ("coord", *AWAY)] == [["refused"], *[[REFUSED_BY_OTHERS]] * 3]

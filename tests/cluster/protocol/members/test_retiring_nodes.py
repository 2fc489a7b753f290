"""A node that is replaced while it works signs until the new shares count, and is asked last."""

from functools import partial

import pytest
from msgspec.structs import replace
from worlds.controlled import call, shown
from worlds.forging import Forger
from worlds.members import DAY_MS, HOUR_MS
from worlds.nodes import OPEN, NodeWorld, started
from worlds.older_disks import put_back
from worlds.spends import STRANGER, payment
from worlds.suppliers import PEOPLE, Proposing, with_rule
from worlds.wire import honest

from assent._device.members.reviewing import suspendable
from cluster.admin.control.requests import EndQuarantine
from cluster.admin.signing.precedent_lines import precedents_at_node
from cluster.coordinator.awaited import awaited
from cluster.devices.taking import is_common
from cluster.protocol.members.exchange import everything
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.roster.roster import Standing, wallet_keys
from cluster.protocol.wallets.charter import CharterMember
from cluster.signer.node.owner_commands import Answer, ClockConfirmed


def stalled(way=Exit.RETIRED, policy=OPEN):
    """Return a 2-of-3 in which node0 has been replaced by a node that has not started."""
    return stall(started(policy=policy), way)


def stall(world, way=Exit.RETIRED):
    edits = world.node_edits("node1", world.new_node("new", replaces="node0"), node0=way)
    world.vote(world.propose_members("node1", edits), "node2")
    world.wait(15 * DAY_MS)
    assert world.epochs("node1", "node2") == {2}
    return world


def start_without_share(world, policy, monkeypatch):
    """Start the successor, and keep the dealers' contributions from it."""
    monkeypatch.setattr("worlds.members.everything", partial(everything, with_statements=False))
    world.hook = lambda message: [] if message.kind is Kind.MEMBERS else [message]
    world.admit_node("new", policy)


def force(world, edits, parent):
    forger = Forger(world, ["node1", "node2"])
    link = forger.link(forger.proposal("node2", edits), parent)
    known = len(world.roster_store("node1").history.links)
    forger.deliver("node1", [replace(link, acknowledgements=())])
    assert len(world.roster_store("node1").history.links) == known + 1


def is_out(world):
    return not world.node("node1").roster.standing(world.key("node0"), world.wallet.wallet_id).may_act


def test_a_retiring_node_signs_only_when_the_others_are_too_few():
    world = stalled()
    assert world.signers(world.wallet) == {"node1", "node2"}
    assert world.signers(world.wallet, "node2") == {"node0", "node1"}
    assert world.signers(world.wallet) == {"node1", "node2"}


def test_a_retiring_node_signs_while_its_successor_runs_without_a_share(monkeypatch):
    world = stalled()
    start_without_share(world, OPEN, monkeypatch)
    world.stop("node2")
    assert world.signers(world.wallet) == {"node0", "node1"}
    assert not any(record.kind == "complaint" for seat in world.seats.values() for record in seat.disk)


def test_a_retiring_node_cannot_stay_by_withholding_its_acknowledgement():
    world = stalled()
    world.stop("node0")
    world.admit_node("new", OPEN)
    world.settle(12_000)
    assert not world.is_final("node1", world.wallet)
    assert is_out(world)


def test_a_suspended_retiring_node_neither_signs_nor_uses_up_the_request():
    world = stalled()
    assert suspendable(shown(world, "node1"), ["node0"])[0].identity == world.key("node0").hex()
    world.suspend("node0", "node1")
    wallet = world.current(world.wallet)
    world.stop("node2")
    orders = []
    world.hook = lambda message: orders.append(message.kind is Kind.ORDER) or [message]
    view = world.request(wallet, payment(wallet, script=STRANGER))
    assert not world.run(lambda: view.final is not None, ms=40_000)
    assert sum(orders) == 2
    world.restart("node2")
    assert world.run(lambda: view.final is not None, ms=40_000)


@pytest.mark.parametrize("way", [Exit.RENEWED, Exit.LOST, Exit.STOLEN])
def test_a_node_that_does_not_retire_is_out_at_once(way):
    assert is_out(stalled(way))


@pytest.mark.parametrize("by_rival", [False, True])
@pytest.mark.parametrize("way", [Exit.LOST, Exit.STOLEN])
def test_a_retiring_node_that_any_link_calls_lost_or_stolen_is_out(way, by_rival):
    world = stalled()
    replaced = world.roster_store("node1").history.current
    force(world, world.edits(world.newcomer("till", "viewer")), replaced)
    assert not is_out(world)
    parent = replaced.parent if by_rival else world.roster_store("node1").history.current
    force(world, world.node_edits("node1", node0=way), parent)
    assert world.roster_store("node1").history.current.follows(replaced)
    assert is_out(world)


def test_a_node_without_a_successor_is_out_at_once():
    world = started()
    force(world, world.node_edits("node1", node0=Exit.RETIRED), world.roster_store("node1").history.current)
    assert is_out(world)


def test_a_later_resharing_does_not_bring_a_retired_node_back():
    world = started()
    edits = world.node_edits("node1", world.new_node("new", replaces="node0"), node0=Exit.RETIRED)
    force(world, replace(edits, wallets=()), world.roster_store("node1").history.current)
    force(world, world.node_edits("node1"), world.roster_store("node1").history.current)
    assert is_out(world)


def test_a_retiring_node_gives_no_consent_and_delays_no_change():
    world = stalled()
    assert not world.node("node1").judge.suspensions.counted([world.key("node0")], world.wallet.wallet_id)
    world.stop("node0")
    edits = world.edits(world.newcomer("ann", "person", roles=("treasurer",)), spares=["new"])
    world.vote(world.propose_members("node1", edits), "node2")
    world.wait(49 * HOUR_MS)
    assert world.epochs("node1") == {3}


def test_a_successor_does_not_spend_again_what_the_retiring_node_has_just_spent(monkeypatch):
    policy = OPEN.replace("velocity: unlimited", "velocity: [{window: 2d, count: 2}]")
    world = stalled(policy=policy)
    start_without_share(world, policy, monkeypatch)
    world.answer("new", ClockConfirmed())
    world.wait(3 * DAY_MS)
    assert world.signers(world.wallet, "node2") == {"node0", "node1"}
    world.hook = honest
    world.settle(30_000)
    assert world.is_final("new", world.wallet)
    assert world.signers(world.wallet, "node1") is None
    world.wait(3 * DAY_MS)
    assert world.signers(world.wallet, "node1") == {"new", "node2"}


# The roster lists a retiring node beside its successor, under the same name.


def test_a_retiring_owners_refusal_is_not_also_taken_for_the_successors():
    world = stalled(policy=OPEN.replace("then: approve", "then: ask"))
    wallet = world.current(world.wallet)
    request_id = world.request(wallet, payment(wallet, script=STRANGER)).subject.request_id
    world.settle(6_000)
    world.answer("node0", Answer(request_id, False))
    world.settle(6_000)
    node = world.node("node1")
    tickets = node.signing.tickets
    assert [it.party for it in tickets.precedents.refused.of_request(request_id)] == [world.key("node0")]
    assert len(precedents_at_node(node, tickets.whole[request_id], world.now.wall_ms)) == 1


def test_an_owner_ends_the_doubt_about_a_retiring_node_by_its_name():
    world = stalled()
    disk = list(world.seats["node0"].disk)
    assert world.signers(world.wallet, "node2") == {"node0", "node1"}
    put_back(world, "node0", disk)
    world.settle(30_000)
    peer = world.node("node1").beats.peers[world.key("node0")]
    assert peer.doubt
    call(world, "node1", EndQuarantine("node0"), as_owner=True)
    assert not peer.doubt


def test_a_wallet_of_all_staying_nodes_is_common_while_one_retires(monkeypatch):
    world = stalled()
    world.look_up("client")
    start_without_share(world, OPEN, monkeypatch)
    staying = world.roster_store("node1").history.current.roster.nodes
    members = tuple(CharterMember(node.identity, *wallet_keys(node, 1)) for node in staying)
    charter = replace(world.charter(1, "second"), members=members)
    monkeypatch.setattr(world, "charter", lambda *_: charter)
    wallet = world.make_wallet()
    assert world.roster_store("client").roster.standing(world.key("node0")) is Standing.RETIRING
    assert is_common(wallet, world.roster_store("client"))


def test_a_retiring_node_is_not_called_to_vote():
    world = stalled()
    edits = world.edits(world.newcomer("ann", "person", roles=("treasurer",)))
    change_id = world.propose_members("node1", edits)
    assert awaited(world.coordinator, world.now)[change_id] == {world.key("new"), world.key("node2")}


class PayeeWorld(Proposing, NodeWorld):
    """A world in which nodes change and payees are proposed."""


def test_a_retiring_nodes_owner_can_still_cancel_a_proposed_payee():
    world = PayeeWorld(
        with_rule("people: {treasurer: 2}, cooldown: 48h, cancel: [role0]"), 2, 3, people=PEOPLE
    )
    world.make_wallet()
    payee_id = stall(world).propose_payee("ann")
    world.reply(payee_id, "node0", yes=False)
    assert world.ends(payee_id) == {("cancelled", "none")}

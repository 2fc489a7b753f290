# tier: all
"""Changes of the roster from proposal to final epoch, with the real policies' delays."""

import pytest
from worlds.members import DAY_MS, HOUR_MS, MemberWorld
from worlds.spends import STRANGER, payment
from worlds.twins import unlike

from cluster.signer.node.owner_commands import NothingToAnswer

COMPANY = """\
schema: 1
name: company
network: regtest
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers:
  - {name: treasurers, when: {pays_only: anyone}, then: {ask: {people: {treasurer: 2}}}}
change: {people: {treasurer: 2}, cooldown: 48h}
"""
TREASURERS = dict.fromkeys(("ann", "ben", "eve"), ("treasurer",))


@pytest.fixture
def world():
    world = MemberWorld(COMPANY, people=TREASURERS)
    world.wallet = world.make_wallet()
    world.settle()
    yield world
    assert not unlike(world)


def pays(world, *approvers):
    view = world.request(world.wallet, payment(world.wallet, script=STRANGER))
    world.settle()
    for approver in approvers:
        world.says(approver, view.subject.request_id, True)
    return world.run(lambda: view.final is not None, ms=5_000)


def test_a_cluster_that_changes_nothing_sends_and_stores_nothing_new(world):
    kinds = {record.kind for seat in world.seats.values() for record in seat.disk}
    assert not kinds & {"roster-link", "member-statement", "proposal-seen"}
    assert all(world.roster_store(seat).is_empty for seat in world.seats)
    assert all(peer.sent is None for peer in world.coordinator.members._peers.values())


def test_a_second_client_is_added_at_once_and_the_epoch_becomes_final(world):
    dora = world.newcomer("dora", "client")
    change = world.propose_members("node0", world.edits(dora))
    assert world.epochs() == {1}
    world.vote(change, "node1")
    world.settle(6_000)
    assert world.epochs() == world.epochs("coord") == {2}
    assert {world.roster_store(name).history.final.number for name in world.node_names} == {2}
    assert world.node("node2").roster.role_of(dora.identity) == "client"
    assert not any(world.node(name).complaints.counts for name in world.node_names)


def test_a_treasurer_is_replaced_after_the_cooldown_and_the_successor_approves(world):
    cara = world.newcomer("cara", "person", replaces="ben", roles=("treasurer",))
    change = world.propose_members("ann", world.edits(cara))
    world.vote(change, "eve", "node0", "node1")
    world.wait(47 * HOUR_MS)
    assert world.epochs() == {1}
    world.wait(HOUR_MS)
    assert world.epochs() == {2}
    world.admit("cara", cara)
    assert pays(world, "ann", "cara")


def test_an_approver_who_takes_minutes_at_the_prompts_is_still_heard(world):
    world.look_up("ann")
    world.advance(120_000)
    change = world.propose_members("ann", world.edits(removed=["ben"]))
    assert world.person("ann").members.has_left(change)
    world.look_up("eve")
    world.advance(120_000)
    world.perform("eve", world.person("eve").answer_members(change, True, world.now, world.entropy()))
    world.settle()
    assert world.key("eve") in world.roster_store("node0").votes(change)


@pytest.mark.parametrize("fault", ["refusal", "missing approval", "missing receipt"])
def test_a_contested_change_takes_fourteen_days(world, fault):
    if fault == "missing receipt":
        world.stop("node2")
    change = world.propose_members("node0", world.edits(removed=["ben"]))
    world.vote(change, "node1", "ann", *["eve"] * (fault != "missing approval"))
    if fault == "refusal":
        world.vote(change, "ben", yes=False)
    world.wait(14 * DAY_MS - HOUR_MS)
    assert world.epochs() == {1}
    world.wait(HOUR_MS)
    assert world.epochs() == {2}


def test_a_spare_that_was_switched_off_is_not_waited_for_and_catches_up(world):
    world.stop("node2")
    world.wait(15 * DAY_MS)
    change = world.propose_members("node0", world.edits(removed=["ben"], spares=["node2"]))
    world.vote(change, "node1", "ann", "eve")
    world.wait(48 * HOUR_MS)
    assert world.epochs() == {2}
    assert world.roster_store("node0").history.unacknowledged() == (world.key("node2"),)
    world.restart("node2")
    world.settle(6_000)
    assert world.epochs() == {2}
    assert world.roster_store("node0").history.unacknowledged() == ()


def test_another_change_neither_stops_nor_restarts_a_removal(world):
    removal = world.propose_members("node0", world.edits(removed=["ben"]))
    world.vote(removal, "node1")
    world.wait(13 * DAY_MS)
    world.vote(world.propose_members("node1", world.edits(world.newcomer("till", "viewer"))), "node2")
    assert world.epochs() == {2}
    world.wait(DAY_MS + HOUR_MS)
    assert world.epochs() == {3}
    assert world.node("node2").roster.role_of(world.key("ben")) == ""
    assert world.node("node2").roster.role_of(world.key("till")) == "viewer"


def test_two_changes_that_ripen_together_both_count(world):
    changes = [
        world.propose_members(node, world.edits(world.newcomer(name, "person", roles=("treasurer",))))
        for node, name in (("node0", "cara"), ("node1", "dan"))
    ]
    for change in changes:
        world.vote(change, *world.node_names)
    world.wait(14 * DAY_MS)
    world.settle(6_000)
    assert world.epochs() == {3}
    assert {person.name for person in world.node("node2").roster.people} == {*TREASURERS, "cara", "dan"}
    assert world.roster_store("node2").history.final.number == 3


def test_the_only_coordinator_is_replaced_and_every_node_finds_the_new_one(world):
    second = world.newcomer("second", "coordinator", replaces="coord")
    world.vote(world.propose_members("node0", world.edits(second)), "node1")
    world.settle(6_000)
    assert world.epochs() == {2}
    world.look_up("client")
    for name in TREASURERS:
        world.look_up(name)
    world.stop("coord")
    world.admit("second", second)
    world.settle(12_000)
    assert pays(world, "ann", "ben")


def test_a_proposer_has_one_change_at_a_time_and_may_withdraw_it(world):
    first = world.propose_members("node0", world.edits(world.newcomer("dora", "client")))
    viewer = world.edits(world.newcomer("till", "viewer"))
    with pytest.raises(NothingToAnswer):
        world.propose_members("node0", viewer)
    world.vote(first, "node0", yes=False)
    assert not world.roster_store("node1").open
    assert world.propose_members("node0", viewer) in world.roster_store("node1").open


def test_a_suspension_is_immediate_and_ending_it_is_a_loosening(world):
    world.suspend("client", "node0", "node1")
    assert not pays(world)
    [refused] = world.node("node0").signing.tickets.whole.values()
    assert refused.judgement.codes == ("request-suspended",)
    change = world.propose_members("node0", world.edits(resumed=["client"]))
    world.vote(change, "node1", "ann", "ben")
    world.wait(47 * HOUR_MS)
    assert world.node("node1").judge.suspensions.keys == {world.key("client")}
    world.wait(HOUR_MS)
    assert pays(world, "ann", "ben")
    assert world.epochs() == {1}


def test_snapshots_keep_an_open_change_and_drop_its_old_votes(world):
    change = world.propose_members("node0", world.edits(removed=["ben"]))
    world.vote(change, "node1")
    for _ in range(3):
        world.wait(4 * DAY_MS)
    for name in ("node0", "node1", "coord"):
        world.snapshot(name)
        world.restart(name)
        statements = [r for r, _ in world.chain(name).standing() if r.kind == "member-statement"]
        assert len(statements) == 1 + 2 * len(world.node_names), "a vote and a countdown of each"
    world.settle(6_000)
    world.wait(2 * DAY_MS + HOUR_MS)
    assert world.epochs() == {2}


def test_two_of_five_change_the_roster_with_their_wallet_as_proof():
    world = MemberWorld(COMPANY, 2, 5, people=TREASURERS)
    world.make_wallet()
    for name in world.node_names[2:]:
        world.stop(name)
    world.vote(world.propose_members("node0", world.edits(world.newcomer("dora", "client"))), "node1")
    world.look_up("ann")
    assert world.epochs() == world.epochs("ann") == {2}


def test_a_change_does_not_repeat_the_rollback_check_that_a_lost_node_would_stall(world):
    world.vouched = False
    world.stop("node2")
    world.vote(world.propose_members("node0", world.edits(world.newcomer("till", "viewer"))), "node1")
    world.settle(6_000)
    assert world.epochs() == {2}
    assert pays(world, "ann", "ben")


def test_a_quick_change_does_not_make_a_running_node_pass_for_a_spare(world):
    world.settle(11_000)
    world.hook = lambda letter: [] if "node2" in {letter.sender, letter.addressee} else [letter]
    world.vote(world.propose_members("node0", world.edits(world.newcomer("till", "viewer"))), "node1")
    change = world.propose_members("node0", world.edits(removed=["ben"], spares=["node2"]))
    world.vote(change, "node1", "ann", "eve")
    world.wait(3 * DAY_MS)
    assert world.epochs("node0") == {2}


def test_an_owner_cannot_take_back_a_signature_or_suspend_the_node_itself(world):
    change = world.propose_members("node0", world.edits(world.newcomer("till", "viewer")))
    with pytest.raises(NothingToAnswer, match="cannot suspend itself"):
        world.suspend("node1", "node1")
    with pytest.raises(NothingToAnswer, match="not in the cluster"):
        world.suspend("till", "node1")
    with pytest.raises(NothingToAnswer, match="no open change"):
        world.vote(bytes(32), "node1")
    world.stop("coord")
    world.vote(change, "node1")
    with pytest.raises(NothingToAnswer, match="cannot be taken back"):
        world.vote(change, "node1", yes=False)

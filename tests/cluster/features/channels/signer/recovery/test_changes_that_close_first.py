"""Where the members of a channel wallet cannot change safely, the proposer and each approver say to close first."""

import pytest
from msgspec.structs import replace
from worlds.channel_changes import MORE, Changing, dealt
from worlds.channel_members import World, made
from worlds.channel_returns import bring_back, lose
from worlds.channels import under_rules_3

from cluster.admin.members.member_verbs import origins_at
from cluster.admin.members.node_changes import node_change
from cluster.protocol.members import channel_changes
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Resharing
from cluster.protocol.wallets.origin import origin_of
from cluster.signer.node.members.dealing import Hold
from lightning.notes import note_of
from lightning.values import MAX_MEMBERS


@pytest.fixture(scope="module")
def cluster():
    return Changing(3, 4).accept()


def change(cluster, successors=(), t=0, **leaving):
    joining = [cluster.new_node(f"after-{old}", replaces=old) for old in successors]
    return cluster.node_edits("node0", *joining, t=t, **leaving)


def naming(cluster, edits, t=0):
    """Return the change as a careless or hostile proposer would make it."""
    return replace(edits, wallets=(Resharing(origin_of(cluster.wallet), t),))


def left_out(cluster, edits):
    [shown] = node_change(cluster.roster_store("node0"), edits).left_out
    assert not edits.wallets and "close its channels first" in str(shown)
    return str(shown)


def refusal(cluster, edits):
    with pytest.raises(ValueError, match="close its channels first") as refused:
        cluster.node("node1").members.check(edits)
    assert "\n" not in str(refused.value)
    return str(refused.value)


@pytest.mark.parametrize("way", [Exit.RETIRED, Exit.RENEWED, Exit.LOST])
def test_one_member_can_be_replaced(cluster, way):
    edits = change(cluster, ["node3"], node3=way)
    assert edits.wallets and not node_change(cluster.roster_store("node0"), edits).left_out
    cluster.node("node1").members.check(edits)


@pytest.mark.parametrize(
    ("successors", "t", "leaving", "why"),
    [
        ((), 0, {"node3": Exit.RETIRED}, "3-of-3 with 1 hostile breaks the rule"),
        (["node2", "node3"], 0, {"node2": Exit.RETIRED, "node3": Exit.RETIRED}, "3 of its members must stay"),
        (["node2", "node3"], 0, {"node2": Exit.RENEWED, "node3": Exit.RENEWED}, "only 2 would be left"),
    ],
)
def test_a_working_member_stays_where_the_log_could_not_be_handed_over(cluster, successors, t, leaving, why):
    edits = change(cluster, successors, t, **leaving)
    assert why in left_out(cluster, edits) and why in refusal(cluster, naming(cluster, edits, t))
    refusal(cluster, edits)


@pytest.mark.parametrize(
    ("leaving", "why"),
    [
        ({"node3": Exit.STOLEN}, "was stolen"),
        ({"node2": Exit.LOST, "node3": Exit.LOST}, "only 2 would be left"),
    ],
)
def test_a_lost_or_stolen_node_leaves_the_roster_and_the_wallet_gets_no_new_shares(cluster, leaving, why):
    edits = change(cluster, leaving, **leaving)
    assert why in left_out(cluster, edits)
    for either in (edits, naming(cluster, edits)):
        cluster.node("node1").members.check(either)


@MORE
def test_nobody_deals_for_a_theft_even_if_the_change_names_the_wallet(cluster):
    fork = cluster.fork()
    fork.stop("node3")
    fork.settle(6_000)
    fork.approve(naming(fork, change(fork, ["node3"], node3=Exit.STOLEN)))
    fork.settle(3_000)
    assert Hold.CHANNELS in [duty.hold for duty in fork.node("node1").dealing.duties() if duty.is_dealing]


def test_a_working_member_is_not_replaced_by_a_change_that_leaves_the_wallet_out(cluster):
    refusal(cluster, replace(change(cluster, ["node3"], node3=Exit.RETIRED), wallets=()))


def test_a_threshold_that_breaks_the_shape_is_refused(cluster):
    assert "4-of-4 with 1 hostile breaks the rule" in refusal(cluster, naming(cluster, change(cluster), 4))


def test_a_further_node_joins_the_roster_but_not_the_wallet(cluster):
    edits = cluster.node_edits("node0", cluster.new_node("further"))
    assert "no further nodes" in left_out(cluster, edits) and "no further" in refusal(
        cluster, naming(cluster, edits)
    )
    cluster.node("node1").members.check(edits)


def test_a_log_that_lacks_its_upgrade_holds_the_change_back():
    with under_rules_3():
        cluster = Changing(3, 4).accept()
        assert "upgrade" in refusal(cluster, change(cluster, ["node3"], node3=Exit.RETIRED))


def test_a_second_change_waits_until_the_first_is_handed_over():
    cluster = dealt()
    edits = change(cluster, ["node2"], node2=Exit.RETIRED)
    assert "not handed over" in left_out(cluster, edits) and "not handed over" in refusal(
        cluster, naming(cluster, edits)
    )
    assert not origins_at(cluster.node("node0"))


def obstacle_at(member):
    """Return why a member offers its wallet to no change of nodes."""
    assert not origins_at(member.node)
    return member.node.dealing.channels.obstacle(member.world.wallet.wallet_id)


def test_a_member_with_an_empty_log_holds_the_change_back(monkeypatch):
    monkeypatch.setattr(World, "commit", lambda *_: None)
    assert "knows of no channel" in obstacle_at(World().members[0])


def test_a_member_that_has_only_a_note_of_a_channel_says_that_it_has_lost_its_records():
    world = World()
    member = world.members[0]
    world.open()
    lose(member, made(2, 3)[0][member.name][0])
    member.member.membership.take_notes((note_of(world.channel, ""),))
    assert "`assent channel recover`" in obstacle_at(member)


def test_a_change_waits_until_enough_members_can_vouch_for_each_channel_again():
    world = World(2, 3)
    restored = world.members[2]
    disk = list(restored.seat.disk)
    world.open()
    lose(restored, disk)
    bring_back(world, restored)
    assert "cannot vouch" in obstacle_at(world.members[0])


@pytest.mark.parametrize("n", [MAX_MEMBERS, MAX_MEMBERS + 1])
def test_no_more_holders_get_the_key_than_the_log_can_have_members(cluster, n):
    roster_store, first = cluster.roster_store("node0"), cluster.wallet.first_charter
    holders = [*cluster.group.members, *(bytes([i]) * 32 for i in range(n - cluster.group.n))]
    why = channel_changes.holders_obstacle(
        roster_store, first, roster_store.history.current.nodes, holders, 3
    )
    assert (f"at most {MAX_MEMBERS} members" in why) if n > MAX_MEMBERS else not why


def test_the_limit_on_members_is_that_of_the_log():
    assert channel_changes.MAX_MEMBERS == MAX_MEMBERS

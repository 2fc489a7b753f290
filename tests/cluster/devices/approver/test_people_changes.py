# tier: quick
"""Approvers and policy changes: what their devices show and sign, and how either can be attacked."""

import pytest
from msgspec.structs import replace
from worlds.absences import come_back, cut_off, drop
from worlds.changing import HOUR_MS, OWNER_ALONE, WITH_PEOPLE, ChangingWorld, looser

from assent.cli.policy.shown import change_shown
from cluster.admin.policy.approver_changes import change_at_approver
from cluster.devices.approver.person_changes import MAX_SHOWN, RETENTION_MS
from cluster.protocol.messages.changes.board import SignedStatement, StatementKind
from cluster.protocol.messages.changes.policies import MAX_WAIT_MS
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import NO_ID, PolicyEnded
from cluster.protocol.records.changes import ChangeConsented


def seen(world, name="ann"):
    return world.person(name).changes


def view_of(world, pending, name="ann"):
    assert world.run(lambda: world.person(name).has_proposals, ms=10_000)
    world.run(ms=100)
    return seen(world, name).views[pending.terms.id]


def says(world, pending, yes, name="ann", ms=5_000):
    """Send an approver's reply and run the world until it takes effect."""
    world.answer_change(name, pending.terms.id, yes)
    view = seen(world, name).views[pending.terms.id]
    world.run(lambda: view.heard, ms=ms)
    return view


def shown(world, view, name="ann"):
    return change_at_approver(world.person(name), view, world.roster, world.now.wall_ms)


def replies(world, name="ann"):
    board = world.person(name).board
    kinds = StatementKind.CONSENT, StatementKind.CANCELLATION
    return [kept for kind in kinds for kept in board.of_kind(kind, board.me)]


@pytest.fixture
def world():
    world = ChangingWorld(WITH_PEOPLE)
    world.loosen(policy=WITH_PEOPLE)
    return world


# An approver's actions.


def test_a_person_reads_a_change_agrees_and_it_takes_force(world):
    pending = world.pending()
    view = view_of(world, pending)
    assert (view.terms, view.state, view.heard) == (pending.terms, "pending", False)
    assert [one.path for one in view.reading.diff.changes] == ["limits.amount.sent"]
    headline, change, wait = view.lines("node0")
    assert headline.startswith("node0 wants a looser policy: version 2, ")
    assert change == "looser: `limits.amount.sent`: 50_000sat -> 60_000sat"
    assert wait.startswith("takes effect 1h after")
    assert seen(world).rights(view) == ["consent", "cancel"]
    view = says(world, pending, True)
    assert (view.state, view.heard) == ("consented", True)
    assert pending.agreed == {world.identity("node0").public, world.identity("ann").public}
    assert len(world.kept("node0", ChangeConsented)) == len(replies(world)) == 1
    other = shown(world, view_of(world, pending, "bob"), "bob")
    assert (other.consents, other.open_at, world.limit()) == (["ann", "node0"], ["node0"], "50_000sat")
    world.wait(HOUR_MS)
    assert world.limit() == "60_000sat"
    assert (view_of(world, pending).state, shown(world, view).open_at) == ("in-force", None)


def test_whoever_may_only_cancel_cancels(world):
    pending = world.pending()
    view = view_of(world, pending, "bob")
    assert seen(world, "bob").rights(view) == ["cancel"]
    with pytest.raises(ValueError, match="does not allow you"):
        world.answer_change("bob", pending.terms.id, True)
    assert view.answered is None
    view = says(world, pending, False, "bob")
    assert (view.state, view.ended, view.end.by) == ("cancelled", "cancelled", world.identity("bob").public)
    assert world.node("node0").policies.own.pending == {}
    world.run(ms=100)
    with pytest.raises(ValueError, match="cancelled"):
        says(world, pending, True)
    assert seen(world).rights(view) == seen(world, "bob").rights(view) == []


def test_where_the_owner_alone_decides_a_person_only_looks():
    world = ChangingWorld(OWNER_ALONE)
    pending = world.loosen()
    assert seen(world).rights(view_of(world, pending)) == []
    for yes in (True, False):
        with pytest.raises(ValueError, match="does not allow you"):
            world.answer_change("ann", pending.terms.id, yes)
    assert not replies(world)


def test_what_was_said_is_a_record_and_a_rejection_is_for_good(world):
    pending = world.pending()
    says(world, pending, True)
    world.restart("ann")
    view = view_of(world, pending)
    assert (view.state, view.heard, seen(world).rights(view)) == ("consented", True, ["cancel"])
    world.stop("node0")
    view = says(world, pending, False)
    assert (view.state, view.ended, view.heard) == ("cancelled", "", False)
    world.restart("ann")
    view = view_of(world, pending)
    with pytest.raises(ValueError, match="cancelled"):
        world.answer_change("ann", pending.terms.id, True)
    assert seen(world).rights(view) == []
    says(world, pending, False)
    assert len(replies(world)) == 2


def test_a_node_that_is_away_hears_of_it_when_it_comes_back(world):
    pending = world.pending()
    world.stop("node0")
    assert not says(world, pending, True).heard, "the receipts of other nodes do not count"
    world.stop("ann")
    come_back(world, "node0")
    assert world.identity("ann").public in world.pending().agreed
    world.restart("ann")
    assert view_of(world, pending).heard


def test_a_restored_coordinator_is_told_again_and_shows_it():
    world = ChangingWorld(WITH_PEOPLE)
    world.stop("ann")
    copied = len(world.seats["coord"].disk)
    pending = world.loosen(policy=WITH_PEOPLE)
    world.stop("coord")
    del world.seats["coord"].disk[copied:]
    come_back(world, "coord", "ann")
    assert says(world, pending, True).heard


def test_a_change_that_ended_is_shown_so_for_a_while(world):
    pending = world.pending()
    world.decide("node0", pending.terms.id, False)
    assert view_of(world, pending).state == "cancelled"
    world.advance(RETENTION_MS + 1_000)
    world.restart("ann")
    assert seen(world).views == {}
    with pytest.raises(ValueError, match="is over"):
        world.person("ann").answer_change(pending.terms.id, False, world.now, world.entropy())


def test_a_change_is_shown_while_its_node_is_off_until_it_expires(world):
    world.stop("node0")
    world.wait(MAX_WAIT_MS)
    [view] = seen(world).views.values()
    assert seen(world).rights(view) == ["consent", "cancel"]
    world.wait(HOUR_MS)
    assert seen(world).views == {}


def test_messages_may_be_lost():
    world = ChangingWorld(WITH_PEOPLE, seed=4)
    pending = world.loosen(policy=WITH_PEOPLE)
    drop(world, lambda one: {one.sender, one.addressee} == {"ann", "coord"} and world.random.random() < 0.5)
    assert says(world, pending, True, ms=60_000).heard


@pytest.mark.parametrize("is_off", [True, False])
def test_a_cancellation_is_shown_as_unconfirmed_while_the_node_is_off(world, is_off):
    pending = world.pending()
    if is_off:
        world.stop("node0")
    text = change_shown(shown(world, says(world, pending, False)))
    assert ("you cancelled it, but node0 has not confirmed" in text) == is_off
    assert "it needs the consent" not in text
    other = change_shown(shown(world, view_of(world, pending, "bob"), "bob"))
    assert ("ann cancelled it, but node0 has not confirmed" in other) == is_off


# A coordinator or a node that lies.


def made_up(world, number=1, **lie):
    return replace(world.heard("node1").change, nonce=bytes([number]) * 32, **lie)


@pytest.mark.parametrize("author", ["coord", "client", "bob"])
def test_only_a_node_announces_a_change(world, author):
    world.carry("ann", world.proposal(author, made_up(world)))
    assert list(seen(world).views) == [world.pending().terms.id]


def test_a_change_of_one_node_is_none_of_another(world):
    change_id = world.pending().terms.id
    world.carry("ann", world.statement("node1", StatementKind.POLICY_PROPOSAL, change_id, made_up(world)))
    [view] = seen(world).views.values()
    assert (view.terms, seen(world).unread) == (world.pending().terms, {})


@pytest.mark.parametrize(
    ("lie", "code"),
    [
        ({"text": WITH_PEOPLE}, "change-digest"),
        ({"old_text": looser(WITH_PEOPLE)}, "change-digest"),
        ({"text": WITH_PEOPLE, "old_text": looser(WITH_PEOPLE)}, "change-digest"),
        ({"old_text": OWNER_ALONE}, "change-digest"),
        ({"text": "schema: 9\n"}, "change-text"),
        ({"old_base": "\x00"}, "change-text"),
    ],
)
def test_texts_that_are_not_what_the_digests_say_are_not_read(world, lie, code):
    world.carry("ann", world.proposal("node0", made_up(world, **lie)))
    assert (list(seen(world).views), list(seen(world).unread.values())) == (
        [world.pending().terms.id],
        [code],
    )


def test_an_altered_announcement_is_nobodys(world):
    good = world.proposal("node0", made_up(world))
    with pytest.raises(BadMessage) as refused:
        world.carry("ann", SignedStatement(good.data.replace(b"60_000", b"50_001"), good.signature))
    assert refused.value.code == "statement-signature"


def test_a_consent_to_a_change_that_ended_unheard_of_changes_nothing(world):
    change_id = world.pending().terms.id
    cut_off(world, "ann")
    world.decide("node0", change_id, False)
    world.answer_change("ann", change_id, True)
    drop(world)
    view = seen(world).views[change_id]
    assert world.run(lambda: view.ended, ms=20_000)
    assert (view.state, world.node("node0").policies.own.pending) == ("cancelled", {})


def test_a_consent_is_good_for_one_change_only(world):
    pending = world.pending()
    says(world, pending, True)
    world.decide("node0", pending.terms.id, False)
    again = world.loosen(policy=WITH_PEOPLE)
    world.wait(2 * HOUR_MS)
    assert (again.agreed, world.limit()) == ({world.identity("node0").public}, "50_000sat")


def test_only_the_node_itself_says_how_a_change_ended(world):
    change_id = world.pending().terms.id
    for author in ("coord", "node1", "bob"):
        end = PolicyEnded(change_id, "in-force", NO_ID)
        world.carry("ann", world.statement(author, StatementKind.POLICY_END, change_id, end))
    assert seen(world).views[change_id].state == "pending"


def test_a_node_that_floods_hides_only_its_own_changes(world):
    world.carry("ann", *(world.proposal("node1", made_up(world, number)) for number in range(MAX_SHOWN + 5)))
    assert len(seen(world).views) == MAX_SHOWN + 1
    assert world.pending().terms.id in seen(world).views

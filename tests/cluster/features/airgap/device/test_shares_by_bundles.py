# tier: all
"""An air-gapped signer deals, receives and acknowledges shares by bundles and members files, days later."""

import pytest
from worlds.air_gapped import body, forged
from worlds.air_gapped_nodes import POLICY, SPARE, DealingWorld
from worlds.codes import has_code
from worlds.members import DAY_MS

from cluster.errors import Refused, UsageError
from cluster.features.airgap.device.envelope import BundleEnvelope, unwrap, wrap
from cluster.features.airgap.device.errors import signer_names
from cluster.features.airgap.device.waiting import awaited_acknowledgements, awaited_dealings
from cluster.features.airgap.protocol import bundled_members
from cluster.protocol.members.dealing_statements import WalletCopy
from cluster.protocol.members.limit import LIMIT
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.members.statements import read_statement
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.spending.offline import Outcome


@pytest.fixture
def world():
    world = DealingWorld().with_wallet()
    yield world
    assert not world.complaints()


@pytest.fixture
def four():
    """A 2-of-4, whose spare is node3."""
    world = DealingWorld(2, 4).with_wallet()
    yield world
    assert not world.complaints()


def awaited(world, seat=SPARE):
    roster_store, key = world.roster_store("node0"), world.key(seat)
    return [
        step.split()[0]
        for step in (*awaited_dealings(roster_store, key), *awaited_acknowledgements(roster_store, key))
    ]


def test_one_round_trip_replaces_a_lost_node_and_a_payment_acknowledges_it(world):
    world.loses_node1()
    assert world.epochs("node0") == {1}
    screen = world.trip()
    assert "has dealt its share" in screen and "checked its new share" in screen and LIMIT not in screen
    assert "waits for node0, node1 to receive" in screen and "done" not in screen
    world.admit_node("new1", POLICY)
    world.settle(12_000)
    assert world.holders("node0", world.wallet) == (2, ("node0", "new1", SPARE))
    assert not world.is_final("node0", world.wallet) and awaited(world) == ["acknowledge"]
    world.wait(5 * DAY_MS)
    world.switch_off("node0")
    assert world.pays_with(SPARE) and world.visits == 2
    assert "done: every node has acknowledged" in world.screen()
    world.settle(6_000)
    assert world.is_final("new1", world.wallet)
    assert world.trip() == "", "a finished change is not mentioned again"


@pytest.mark.parametrize(("yes", "wait_ms"), [(None, 3 * DAY_MS), (False, 3 * DAY_MS), (True, DAY_MS)])
def test_nothing_is_dealt_without_an_approval_after_the_delay(world, yes, wait_ms):
    world.loses_node1(wait_ms)
    world.keepers[SPARE].yes = yes
    world.trip()
    assert not [record for record in world.seats[SPARE].disk if record.kind == "share-dealt"]
    assert world.epochs("node0") == {1}


def test_a_holder_that_only_receives_is_told_and_not_asked(world):
    world.refreshes()
    assert awaited(world) == ["receive"]
    screen = world.trip()
    assert not world.keepers[SPARE].asked
    assert "new shares for node0, node1, node2; any 2 of them" in screen and LIMIT not in screen
    assert world.is_final("node0", world.wallet) and awaited(world) == []


def test_a_lost_answer_is_repeated_by_the_next_round_trip(world):
    world.refreshes()
    world.visit(world.export(None, SPARE))
    world.wait(3 * DAY_MS)
    world.trip()
    assert world.is_final("node0", world.wallet)


@pytest.mark.parametrize("writes", range(9))
def test_a_power_failure_at_any_write_costs_no_round_trip(world, writes):
    world.loses_node1()
    bundle = world.export(None, SPARE)
    world.cut_short(bundle, writes)
    world.hand_in(world.visit(bundle))
    world.settle(6_000)
    world.admit_node("new1", POLICY)
    world.settle(12_000)
    assert world.holders("node0", world.wallet) == (2, ("node0", "new1", SPARE))


def test_members_files_carry_the_whole_change(world):
    world.loses_node1()
    assert "has dealt its share" in world.by_file()
    world.admit_node("new1", POLICY)
    world.settle(12_000)
    assert "done: every node has acknowledged" in world.by_file()
    assert world.is_final("new1", world.wallet)


def test_a_new_air_gapped_node_receives_takes_the_wallet_and_acknowledges_in_one_round_trip(world):
    edits = world.node_edits("node0", world.new_node("new2", replaces=SPARE), node2=Exit.LOST)
    world.approves(edits, "node1")
    world.admit_air_gapped("new2")
    assert awaited(world, "new2") == ["receive"]
    screen = world.trip("new2")
    assert "holds a new share and has acknowledged" in screen and not world.keepers["new2"].asked
    assert world.is_final("node0", world.wallet)
    world.switch_off("node1")
    assert world.pays_with("new2")
    with pytest.raises(UsageError, match="choose the device"):
        world.export(None, SPARE)


def test_a_newcomer_reads_a_bundle_to_which_a_node_has_added_that_only_the_wallet_keeps():
    world = DealingWorld(2, 2, away=0).with_wallet()
    world.approves(
        world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.RETIRED), "node1"
    )
    world.admit_air_gapped("new1")
    assert world.coordinator.roster.node(world.key("node1"))
    world.trip("new1")
    assert world.is_final("node0", world.wallet)


def test_only_a_newcomer_gets_copies_of_the_wallet(world):
    world.approves(world.node_edits("node0", world.new_node("vault")), "node1")
    world.admit_air_gapped("vault")

    def copies(seat):
        world.trip(seat)
        statements = world.keepers[seat].visit.brought.bundle.statements
        return sum(isinstance(read_statement(statement), WalletCopy) for statement in statements)

    assert (copies(SPARE), copies("vault"), copies("vault")) == (0, 2, 0)


def test_a_retiring_signer_gets_only_what_it_needs_to_acknowledge(four):
    four.approves(four.node_edits("node0", node3=Exit.RETIRED), "node1")
    assert [node.name for node in four.coordinator.roster.leaving] == ["node3"]
    four.switch_off("node1", "node2")
    four.wallet = four.current(four.wallet)
    with pytest.raises(UsageError, match="choose the device"):
        four.export(four.asks(), "node3")
    four.restart("node1")
    four.restart("node2")
    bundle = four.export(None, "node3", drill=bytes(32))
    assert (body(unwrap(bundle).bundle).reserved, body(unwrap(bundle).bundle).drill) == ((), None)
    answer = four.visit(bundle)
    assert "holds no new share and has acknowledged" in four.screen("node3")
    for _ in range(2):
        assert four.hand_in(answer).outcome is Outcome.TAKEN
        four.settle(6_000)
    assert four.is_final("node0", four.wallet)
    with pytest.raises(UsageError, match="choose the device"):
        four.export(None, "node3")


def test_a_retiring_signer_deals_if_the_others_are_too_few(four):
    four.suspend("node2", "node1")  # so node1 signs the change, but does not deal
    four.approves(four.node_edits("node0", node3=Exit.RETIRED), "node1")
    assert four.coordinator.roster.leaving and awaited(four, "node3") == ["deal"]
    assert "has dealt its share" in four.trip("node3")
    assert four.holders("node0", four.wallet) == (2, ("node0", "node1", "node2"))
    four.trip("node3")
    assert four.is_final("node0", four.wallet)


def test_a_removed_signer_signs_no_payment(four):
    four.switch_off("node1", "node2")
    old = unwrap(four.export(four.asks(), "node3")).bundle
    four.restart("node1")
    four.restart("node2")
    four.approves(four.node_edits("node0", node3=Exit.RETIRED), "node1")
    links = body(unwrap(four.export(None, "node3")).bundle).links
    with pytest.raises(Refused, check=has_code("signer-removed")):
        four.visit(wrap(BundleEnvelope(forged(four, old, links=links))))
    assert not four.signed("node3")


def test_the_acknowledgement_that_ends_a_retirement_does_not_cost_its_payment_the_nonces(four):
    four.switch_off("node2")
    four.approves(four.node_edits("node0", node1=Exit.RETIRED), "node1", wait_ms=15 * DAY_MS)
    four.trip("node3")
    four.restart("node2")
    four.settle(20_000)
    assert awaited(four, "node3") == ["acknowledge"] and four.coordinator.roster.leaving
    four.switch_off("node1", "node2")
    assert four.pays_with("node3")
    four.settle(6_000)
    assert four.is_final("node0", four.wallet) and not four.coordinator.roster.leaving


def test_a_retiring_signer_and_its_successor_have_different_names(world):
    world.approves(
        world.node_edits("node0", world.new_node("new2", replaces=SPARE), node2=Exit.RETIRED), "node1"
    )
    names = signer_names(world.coordinator.roster)
    assert (names[world.key("new2")], names[world.key(SPARE)]) == ("node2", "node2.old")


def test_a_long_history_leaves_out_the_share_links_that_the_signer_has_acknowledged(world, monkeypatch):
    monkeypatch.setattr(bundled_members, "ALL_LINKS_BYTES", 0)
    for _ in range(3):
        world.refreshes()
        world.trip()
    answer = world.visit(world.export(None, SPARE))
    assert sum(map(is_share_link, world.keepers[SPARE].visit.brought.bundle.links)) == 1
    assert answer is None and world.is_final("node0", world.wallet)


def test_bundles_and_answers_name_no_share_epoch_before_the_first_resharing(world):
    world.switch_off("node1")
    bundle = world.export(world.asks())
    answer = unwrap(world.visit(bundle)).answer
    messages = (unwrap(bundle).bundle, answer, *body(answer).letters)
    assert {header_of(message.letter).session_id for message in messages} == {NO_ID}


def test_a_signer_that_takes_a_new_seed_phrase_deals_with_the_old_one_and_is_not_waited_for(world):
    world.stop("node1")
    successors = (world.new_node("new1", replaces="node1"), world.new_node("new2", replaces=SPARE))
    world.approves(world.node_edits("node0", *successors, node1=Exit.LOST, node2=Exit.RENEWED))
    assert "has dealt its share" in world.trip()
    world.admit_node("new1", POLICY)
    world.admit_air_gapped("new2")
    world.trip("new2")
    assert world.holders("node0", world.wallet) == (2, ("node0", "new1", "new2"))
    assert world.is_final("node0", world.wallet)

"""An air-gapped signer follows changes of members, and signs them in one round trip."""

import pytest
from worlds.air_gapped import SafeWorld, body, forged
from worlds.codes import has_code
from worlds.members import DAY_MS, MemberWorld
from worlds.policed import FRIENDS

from cluster.admin.control.end_replies import Act, ChangeEnd
from cluster.admin.members.member_verbs import members_at
from cluster.errors import Refused, StateError, UsageError
from cluster.features.airgap.device.envelope import BundleEnvelope, unwrap, wrap
from cluster.features.airgap.device.members import ask_about_changes, without_bundle
from cluster.features.airgap.protocol import bundled_members
from cluster.protocol.members.exchange import Offer, accept, everything
from cluster.protocol.messages.spending.offline import Outcome
from cluster.protocol.records.members import StatementRecord
from cluster.protocol.records.table import note, read
from cluster.signer.node.owner_commands import Suspend

SPARE = "node2"
POLICY = FRIENDS + "change: {cooldown: 48h}\n"


class SpareWorld(SafeWorld, MemberWorld):
    def epoch(self, seat=SPARE):
        return self.roster_store_on_disk(seat).history.current.number

    def made_online(self, edits):
        self.vote(self.propose_members("node0", edits), "node1")
        self.settle(6_000)
        self.look_up("client")

    def trip(self, at="client"):
        answer = self.visit(self.export(None, SPARE, at=at))
        if answer:
            assert self.hand_in(answer, at).outcome is Outcome.TAKEN
        self.settle(6_000)

    def store_at_spare(self, offer):
        roster_store = self.roster_store_on_disk(SPARE)

        def store(entry):
            self.seats[SPARE].disk.append(note(entry))
            roster_store.apply(entry)

        accept(roster_store, offer, self.now.wall_ms, store)

    def by_file(self):
        """Carry node1's members file to the spare, have its owner answer, and carry the spare's file back."""
        self.store_at_spare(everything(self.roster_store("node1")))
        run = without_bundle(self.premises(SPARE))
        ask_about_changes(run, self.keepers[SPARE])
        self.carry(SPARE, "node1")


@pytest.fixture
def world():
    return SpareWorld(policy=POLICY, safe=POLICY).with_wallet()


def new_approver(world):
    return world.edits(world.newcomer("ann", "person", roles=("treasurer",)), spares=[SPARE])


def test_the_spare_and_the_online_nodes_show_the_same_date_and_it_is_true(world):
    def end_at(node, judge, now):
        return members_at(node, judge, now).changes[0].end

    def online():
        return end_at(world.node("node0"), world.watch.judges["node0"], world.now)

    world.propose_members("node0", new_approver(world))
    until_ms = world.now.wall_ms + 2 * DAY_MS
    world.wait(DAY_MS)
    world.trip()
    run = without_bundle(world.premises(SPARE))
    for end in (online(), end_at(run.node, run.premises.judge, run.now)):
        assert end.until_ms == pytest.approx(until_ms, abs=60_000)
        assert end.acts == (Act("keep-on", "node0"), Act("approve-then", SPARE), Act("stay-on", "node1"))
    world.wait(until_ms - world.now.wall_ms - 120_000)
    world.trip()
    assert world.epochs() == {1}
    world.wait(180_000)
    assert online() == ChangeEnd(None, (Act("approve-again", SPARE),))
    world.trip()
    assert world.epochs() == {2}


def test_one_round_trip_after_the_delay_completes_a_change(world):
    unchanged = body(unwrap(world.export()).bundle)
    assert not unchanged.links and not unchanged.statements
    world.propose_members("node0", new_approver(world))
    world.wait(2 * DAY_MS)
    assert world.epochs() == {1}
    world.trip()
    assert world.epochs() == world.epochs("coord") == {world.epoch()} == {2}
    assert world.roster_store("node0").history.final.number == 2


def test_an_approval_before_the_delay_signs_nothing_by_itself(world):
    world.propose_members("node0", new_approver(world))
    world.trip()
    assert "approve it again" in world.keepers[SPARE].screen[-1]
    world.wait(2 * DAY_MS)
    world.keepers[SPARE].yes = None
    world.trip()
    assert world.epochs() == {world.epoch()} == {1}
    world.keepers[SPARE].yes = True
    world.trip()
    assert world.epochs() == {2}


def test_a_refusal_reaches_the_online_nodes(world):
    change = world.propose_members("node0", new_approver(world))
    world.keepers[SPARE].yes = False
    world.trip()
    standing = world.node("node0").members.standing(world.roster_store("node0").open[change], world.now)
    assert standing.delay.reasons == ("node2 refused it",)


def test_a_new_clients_payment_brings_its_link_and_the_answer_acknowledges_it(world):
    dora = world.newcomer("dora", "client")
    world.made_online(world.edits(dora))
    world.admit_client("dora", dora)
    world.switch_off("node1")
    view = world.asks()
    assert world.round_trip(view, SPARE).outcome is Outcome.FINAL
    assert world.coordinator.roster_store.history.final.number == 2


def test_nothing_is_signed_for_a_client_that_a_link_in_the_same_bundle_removes(world):
    world.switch_off("node1")
    old = unwrap(world.export(world.asks())).bundle
    world.restart("node1")
    world.made_online(world.edits(world.newcomer("dora", "client"), removed=["client"]))
    links = body(unwrap(world.export(None, SPARE, at="node0")).bundle).links
    mixed = wrap(BundleEnvelope(forged(world, old, links=links)))
    with pytest.raises(Refused, match="request-not-member"):
        world.visit(mixed)
    assert (world.epoch(), world.signed(SPARE)) == (2, [])


def test_a_bundle_is_not_read_if_stored_votes_complete_the_removal_of_its_sender(world):
    world.switch_off("node1")
    bundle = world.export(world.asks(), SPARE)
    world.restart("node1")
    world.made_online(world.edits(world.newcomer("coord2", "coordinator", replaces="coord")))
    records = map(read, world.seats["coord"].disk)
    world.store_at_spare(Offer((), tuple(it.statement for it in records if isinstance(it, StatementRecord))))
    assert (world.epoch("node0"), world.epoch()) == (2, 1)
    with pytest.raises(StateError, check=has_code("roster-changed")):
        world.visit(bundle)
    assert (world.epoch(), world.keepers[SPARE].asked, world.signed(SPARE)) == (2, 0, [])


def test_a_long_history_leaves_out_what_the_signer_has_acknowledged(world, monkeypatch):
    monkeypatch.setattr(bundled_members, "ALL_LINKS_BYTES", 0)
    for name in ("dora", "emil"):
        world.made_online(world.edits(world.newcomer(name, "viewer")))
    world.trip()
    world.made_online(world.edits(world.newcomer("finn", "viewer")))
    world.trip()
    assert [link.number for link in world.keepers[SPARE].visit.brought.bundle.links] == [3, 4]
    assert world.roster_store("node0").history.final.number == 4


def test_after_a_stolen_first_device_the_spare_suspends_it_and_follows_the_new_coordinator(world):
    run = without_bundle(world.premises(SPARE))
    for stolen in ("node0", "client", "coord"):
        run.apply_owner_command(Suspend(world.key(stolen)))
    world.switch_off("node1")
    assert world.round_trip(world.asks(), SPARE).outcome is Outcome.REFUSED
    assert not world.signed(SPARE)

    world.restart("node1")
    world.switch_off("node0", "coord", "client")
    coordinator = world.newcomer("coord2", "coordinator", replaces="coord")
    client = world.newcomer("client2", "client", name="client", replaces="client")
    world.propose_members("node1", world.edits(coordinator, client))
    world.by_file()
    assert world.epochs("node1") == {world.epoch()} == {2}
    world.admit("coord2", coordinator, "node1")
    world.admit_client("client2", client, "node1")
    world.settle(20_000)
    assert world.round_trip(world.asks(), SPARE).outcome is Outcome.FINAL


def test_the_spare_does_not_sign_with_a_node_that_it_has_suspended(world):
    without_bundle(world.premises(SPARE)).apply_owner_command(Suspend(world.key("node0")))
    world.switch_off("node1")
    with pytest.raises(UsageError, match="node0 is suspended"):
        world.round_trip(world.asks(), SPARE)
    assert not world.signed(SPARE)


def test_a_proposal_from_a_file_is_not_as_old_as_the_last_bundle(world):
    world.wait(30 * DAY_MS)
    change = world.propose_members("node1", new_approver(world))
    world.by_file()
    world.settle(6_000)
    world.trip()
    vote = world.roster_store("node1").votes(change)[world.key(SPARE)]
    assert (vote.body.age_ms, vote.body.endorsement) == (0, None)

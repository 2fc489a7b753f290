# tier: all
"""Attacks on changes of nodes, each of which must fail."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.liars import Liar, finished_by
from worlds.members import DAY_MS, HOUR_MS
from worlds.nodes import OPEN, started
from worlds.spends import STRANGER, payment

from cluster.protocol.members.copies import verified_history
from cluster.protocol.members.dealing_statements import (
    Accused,
    Certified,
    Contributed,
    DealersChosen,
    WalletCopy,
)
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Resharing, statement_id
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import RosterError
from cluster.protocol.wallets.origin import origin_of
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.members.dealing import DealingHandler, Hold
from cluster.signer.node.owner_commands import Freeze, MembersAnswered, NothingToAnswer, Thaw
from cluster.signer.node.wallets.wallet_copies import received
from frost.reshare import ReshareProposal
from taproot import FURTHER


@pytest.fixture
def world():
    return started()


def linked(world, edits, proposer, *voters):
    """Let a change become a roster link, and return the attempt that follows, if it is still open."""
    world.vote(world.propose_members(proposer, edits), *voters)
    world.wait(15 * DAY_MS)
    return next(iter(world.roster_store(proposer).dealings.attempts.values()), None)


def dealt(world, seat):
    return sum(record.kind == "share-dealt" for record in world.seats[seat].disk)


def holds(world, seat):
    return {(duty.is_dealing, duty.hold) for duty in world.node(seat).dealing.duties()}


def lies(world, seat="coord"):
    attempts = world.roster_store(seat).dealings.attempts.values()
    return {(world._by_key[lie.liar], lie.what) for attempt in attempts for lie in attempt.lies()}


def replacing(world, lost="node1", way=Exit.LOST):
    world.stop(lost)
    return world.node_edits("node0", world.new_node("new", replaces=lost), **{lost: way})


# Who says yes.


def test_a_node_deals_only_after_its_own_owner_has_approved_and_its_own_delay_has_passed(world):
    edits = world.node_edits("node0", world.new_node("thief"), world.new_node("thief2"))
    forger = Forger(world, ["node1", "node2"])
    link = forger.link(forger.proposal("node1", edits), world.roster_store("node0").history.current)
    forger.deliver("node0", [replace(link, acknowledgements=())])
    world.wait(30 * DAY_MS)
    assert world.epochs("node0") == {2} and (True, Hold.UNAPPROVED) in holds(world, "node0")
    assert not any(dealt(world, seat) for seat in world.node_names)


def test_a_link_that_arrives_early_does_not_shorten_a_dealers_delay(world):
    forger = Forger(world, ["node1", "node2"])
    proposal = forger.proposal("node1", world.node_edits("node0", world.new_node("office")))
    forger.deliver(
        "node0",
        [replace(forger.link(proposal, world.roster_store("node0").history.current), acknowledgements=())],
    )
    world.vote(statement_id(proposal), "node0")
    world.wait(47 * HOUR_MS)
    assert not dealt(world, "node0")
    world.wait(15 * DAY_MS)
    assert dealt(world, "node0")


def test_dealing_waits_as_long_as_the_slowest_payment():
    world = started(policy=OPEN.replace("then: approve", "then: {wait: {delay: 5d}}"))
    world.vote(world.propose_members("node0", world.node_edits("node0")), "node1", "node2")
    world.wait(5 * DAY_MS - HOUR_MS)
    assert world.epochs() == {1} and not dealt(world, "node0")
    world.wait(2 * HOUR_MS)
    assert world.is_final("node0", world.wallet)


def test_one_owners_approval_deals_nothing_that_the_newcomers_alone_could_open(world):
    world.stop("node1")
    joining = (world.new_node("new", replaces="node1"), world.new_node("thief"))
    linked(world, world.node_edits("node0", *joining, node1=Exit.LOST), "node0")
    assert world.epochs() == {1} and not dealt(world, "node0")


def test_a_node_deals_before_the_link_only_if_every_dealer_is_needed_and_no_change_competes(world):
    linked(world, world.node_edits("node0"), "node0")
    assert not dealt(world, "node0")
    world = started()
    rival = world.propose_members("node2", world.node_edits("node2"))
    linked(world, replacing(world), "node0")
    assert not dealt(world, "node0")
    world.vote(rival, "node2", yes=False)
    assert dealt(world, "node0") and world.epochs() == {1}


@pytest.mark.parametrize(("way", "deals"), [(Exit.LOST, False), (Exit.STOLEN, True)])
def test_a_freeze_holds_dealing_unless_the_change_reports_a_theft(world, way, deals):
    world.answer("node0", Freeze(world.wallet.wallet_id))
    linked(world, replacing(world, way=way), "node0", "node2")
    assert world.epochs() == {2} and bool(dealt(world, "node0")) is deals
    world.answer("node0", Thaw(world.wallet.wallet_id))
    world.settle()
    assert dealt(world, "node0")


def test_nobody_deals_to_a_holder_that_is_suspended_there(world):
    world.suspend("node2", "node0")
    linked(world, world.node_edits("node0"), "node0", "node1")
    assert (True, Hold.DISTRUSTED) in holds(world, "node0") and not dealt(world, "node0")


def test_a_change_with_an_invented_key_for_a_real_wallet_cannot_be_approved(world):
    other = origin_of(world.make_wallet(1, "other"))
    invented = replace(origin_of(world.wallet), thresh_pk=other.thresh_pk, pubshares=other.pubshares)
    forger = Forger(world, ["node1"])
    proposal = forger.proposal("node1", replace(world.node_edits("node0"), wallets=(Resharing(invented),)))
    forger.deliver("node0", statements=[proposal])
    with pytest.raises(NothingToAnswer, match="not the one that this node has"):
        world.answer("node0", MembersAnswered(statement_id(proposal), True))


# What a change must not loosen.


def test_a_stalled_resharing_keeps_no_removed_key_in(world):
    edits = world.node_edits("node0", world.new_node("new", replaces="node1"), node1=Exit.STOLEN)
    linked(world, edits, "node0", "node2")
    assert world.holders("node0", world.wallet)[1] == ("node0", "node1", "node2")
    for seat in ("node0", "node2", "coord"):
        roster = world.seats[seat].machine.roster
        assert roster.standing(world.key("node1")).is_gone and not roster.leaving
    assert world.signers(world.wallet, "node2") is None


def test_a_small_quorum_neither_adds_a_node_to_a_larger_wallet_nor_removes_one():
    world = started(2, 5)
    world.t = 4
    cold = world.make_wallet(1, "cold")
    joining = (world.new_node("new", replaces="node4"), world.new_node("new2"))
    world.change_nodes(world.node_edits("node0", *joining, node4=Exit.LOST), OPEN, "node0", "node1")
    assert world.holders("node2", world.wallet)[1][-2:] == ("new", "new2")
    assert world.holders("node2", cold) == (4, tuple(f"node{i}" for i in range(5)))
    roster = world.node("node2").roster
    assert [roster.standing(world.key(seat), cold.wallet_id).may_act for seat in ("node4", "new")] == [
        True,
        False,
    ]


def test_nodes_that_a_small_quorum_added_do_not_help_it_to_remove_from_a_larger_wallet():
    world = started(2, 5, people={"ann": ("treasurer",)})
    world.t = 4
    cold = world.make_wallet(1, "cold")
    edits = world.node_edits("node0", world.new_node("a"), world.new_node("b"))
    linked(world, replace(edits, wallets=edits.wallets[:1]), "node0", "node1")
    forger = Forger(world, ["node0", "node1", "a", "b"])
    proposal = forger.proposal("node0", world.edits(removed=["ann"]), serial=9)
    forger.deliver(
        "node4",
        [replace(forger.link(proposal, world.roster_store("node4").history.current), acknowledgements=())],
    )
    assert world.epochs("node4") == {3}
    assert world.node("node4").roster.standing(world.key("ann"), cold.wallet_id).may_act


def test_a_removed_node_no_longer_counts_towards_the_quorum(world):
    world.change_nodes(replacing(world, way=Exit.STOLEN), OPEN, "node0", "node2")
    forger = Forger(world, ["node1", "node2"])
    link = forger.link(
        forger.proposal("node2", world.edits(world.newcomer("till", "viewer"))),
        world.roster_store("node0").history.current,
    )
    with pytest.raises(RosterError, match="too few"):
        world.roster_store("node0").history.verified(replace(link, acknowledgements=()))


def test_a_new_node_does_not_escape_never_only_until_a_loosening_names_it():
    policy = OPEN.replace("then: approve", "then: approve, quorum: {never_only: [role0, role1]}")
    world = started(policy=policy)
    world.change_nodes(world.node_edits("node0", world.new_node("office")), OPEN, "node0", "node1")
    assert world.signers(world.wallet, "node1", "node2") is None
    assert world.signers(world.wallet, "node1", "office") == {"node0", "node2"}
    naming = Texts(policy.replace("change: {", "change: {nodes: [office], "))
    assert world.node("node0").policies.profiles.weigh(naming, NO_WALLET).loosens


def test_a_change_of_nodes_refills_no_budget():
    policy = OPEN.replace("velocity: unlimited", "velocity: [{window: 60d, count: 3}]")
    world = started(policy=policy)
    signed = [world.signers(world.wallet, "node1") for _ in range(3)]
    assert signed[0] and not signed[-1]
    world.change_nodes(replacing(world), policy, "node0", "node2", wait_ms=49 * HOUR_MS)
    assert world.is_final("new", world.wallet)
    wallet = world.current(world.wallet)
    view = world.request(wallet, payment(wallet, script=STRANGER, label="after"))
    world.settle(20_000)
    for seat in ("node0", "new", "node2"):
        judged = [read(record) for record in world.seats[seat].disk if record.kind == "judged"]
        assert "policy-velocity" in str(
            [r.codes for r in judged if r.request_id == view.subject.request_id]
        ), seat
    world.wait(61 * DAY_MS)
    assert world.signers(world.wallet, "node0") == {"new", "node2"}


@pytest.mark.parametrize("change", [{"t": 3}, {"node1": Exit.LOST}], ids=["3-of-3", "2-of-2"])
def test_a_larger_part_refills_no_budget_and_applies_to_the_next_window(change):
    policy = OPEN.replace("velocity: unlimited", "velocity: [{window: 60d, count: 2}]")
    world = started(policy=policy)
    assert world.signers(world.wallet, "node1") == {"node0", "node2"}
    world.change_nodes(world.node_edits("node0", **change), policy, "node0", "node2", wait_ms=49 * HOUR_MS)
    assert world.is_final("node0", world.wallet)
    for seat in ("node0", "node2"):
        world.snapshot(seat)
        world.restart(seat)
    wallet = world.current(world.wallet)
    view = world.request(wallet, payment(wallet, script=STRANGER, label="after"))
    world.settle(20_000)
    judged = [read(record) for record in world.seats["node0"].disk if record.kind == "judged"]
    assert "policy-velocity" in str([r.codes for r in judged if r.request_id == view.subject.request_id])
    world.wait(61 * DAY_MS)
    assert world.signers(world.wallet) and world.signers(world.wallet)


# Liars.


def test_a_wrong_share_ends_the_change_and_names_its_dealer(world, monkeypatch):
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new", replaces="node1"), node1=Exit.LOST)
    change = world.propose_members("node0", edits)
    world.vote(change, "node2")
    with monkeypatch.context() as patch:
        tick = DealingHandler.tick
        patch.setattr(
            DealingHandler, "tick", lambda self, turn: self._me == world.key("node2") or tick(self, turn)
        )
        world.wait(3 * DAY_MS)
    liar = Liar(world, "node2")
    [attempt] = world.roster_store("node0").dealings.attempts.values()
    liar.says(liar.wrong_share(attempt, "new"))
    world.admit_node("new", OPEN)
    world.settle(12_000)
    assert lies(world) == {("node2", "dealt a wrong share")}
    assert world.holders("node0", world.wallet)[1] == ("node0", "node1", "node2")
    assert not holds(world, "new") and not world.node("new").keygen.wallets


@pytest.fixture
def waiting(world):
    """A refresh that `node0` and `node1` have linked, with `node2` as the liar. Only `node0` has dealt."""
    world.liar = Liar(world, "node2")
    world.suspend("node2", "node1")
    world.attempt = linked(world, world.node_edits("node0"), "node0", "node1")
    return world


def test_a_false_accusation_is_not_stored_and_stops_nothing(waiting):
    world, attempt = waiting, waiting.attempt
    [honest] = attempt.dealt().values()
    opening = world.liar.vault.accuse(0, attempt.proposal, attempt.contribution(honest))
    forged = opening[:1] + world.wallet.charter.members[0].host_pubkey + opening[34:]
    world.liar.says(*(Accused(attempt.proposal.id, honest, proof) for proof in (opening, forged)))
    assert not lies(world) and not any(
        world.roster_store("node0").dealings.attempts[attempt.proposal.id].of_kind(Accused)
    )
    world.restart("node2")
    world.settle(6_000)
    world.vote(next(iter(world.roster_store("node0").open)), "node2")
    world.wait(15 * DAY_MS)
    assert world.is_final("node0", world.wallet)


@pytest.mark.parametrize("how", ["invalid", "another's", "two"])
def test_a_lying_dealer_is_named_and_not_chosen(waiting, how):
    world, attempt, liar = waiting, waiting.attempt, waiting.liar
    honest = attempt.contribution(*attempt.dealt().values()).raw
    bodies = {
        "invalid": [liar.contribution(attempt, lambda body: body.extend(bytes(33)))],
        "another's": [Contributed(attempt.proposal.id, honest)],
        "two": [liar.contribution(attempt), liar.wrong_share(attempt, "node2")],
    }[how]
    liar.says(*bodies)
    what = "sent two different contributions" if how == "two" else "sent an invalid contribution"
    assert lies(world) == {("node2", what)}
    assert not world.roster_store("node0").dealings.attempts[attempt.proposal.id].certificates()


@pytest.mark.parametrize("how", ["invalid", "two", "other"])
def test_a_lying_holder_is_named_and_no_link_results(waiting, how):
    world, attempt, liar = waiting, waiting.attempt, waiting.liar
    liar.says(liar.contribution(attempt))
    ids = attempt.chosen([world.key("coord")])
    chosen = [attempt.contribution(key) for key in ids]
    transcript, certificate = liar.vault.certify(0, attempt.parent.public, attempt.proposal, chosen)
    true, false = (
        Certified(attempt.proposal.id, ids, transcript.id, certificate),
        liar.certified(attempt, ids, bytes(32)),
    )
    bodies = {
        "invalid": [replace(true, certificate=bytes(64))],
        "two": [false, liar.certified(attempt, ids, b"2" * 32)],
        "other": [false],
    }
    liar.says(*bodies[how])
    assert {seat for seat, _ in lies(world)} == {"node2"} and len(lies(world)) == len(bodies[how])
    assert not world.shares("node0", world.wallet).links


def test_a_holder_signs_one_transcript_even_if_the_coordinator_chooses_again():
    world = started(2, 4)
    world.stop("node3")
    attempt = linked(world, world.node_edits("node0"), "node0", "node1", "node2")
    attempt = world.roster_store("node0").dealings.attempts[attempt.proposal.id]
    first = attempt.certificates()[world.key("node0")]
    forger = Forger(world, ["coord"])
    choice = DealersChosen(attempt.proposal.id, tuple(reversed(first.contributions)))
    forger.deliver("node0", statements=[forger.signatures.statement(choice, world.seats["coord"].identity)])
    world.restart("node0")
    world.settle(6_000)
    assert sum(record.kind == "share-certified" for record in world.seats["node0"].disk) == 1


@pytest.mark.parametrize("author", ["ann", "client", "node1"])
def test_only_holders_speak_for_their_shares_and_only_coordinators_choose(author):
    world = started(people={"ann": ("treasurer",)})
    attempt = linked(world, replacing(world), "node0", "node2")
    topic, ids = attempt.proposal.id, tuple(attempt.dealt().values())
    copy = WalletCopy(attempt.target.id, b"", b"", (), 0, 0, 0)
    bodies = [
        Contributed(topic, b"x"),
        DealersChosen(topic, ids),
        Certified(topic, ids, bytes(32), bytes(64)),
        copy,
    ]
    forger, before = Forger(world, [author]), len(world.seats["node0"].disk)
    forger.deliver(
        "node0",
        statements=[forger.signatures.statement(body, world.seats[author].identity) for body in bodies],
    )
    assert not [record for record in world.seats["node0"].disk[before:] if record.kind == "member-statement"]


def test_a_member_cannot_fill_a_disk_with_statements(waiting):
    world, before = waiting, len(waiting.seats["node0"].disk)
    world.liar.says(*(Contributed(world.attempt.proposal.id, bytes([i])) for i in range(50)))
    world.liar.says(*(Contributed(bytes([i]) * 32, b"x") for i in range(50)))
    assert sum(record.kind == "member-statement" for record in world.seats["node0"].disk[before:]) == 2


def test_a_newcomer_takes_no_other_wallet_and_no_wild_address_index(world):
    other = world.make_wallet(1, "other")
    plans = {plan.charter.name: plan for plan in world.node("node2").keygen.plans.values()}
    edits = replacing(world)
    attempt = linked(world, replace(edits, wallets=edits.wallets[:1]), "node0", "node2")
    forger, identity, target = Forger(world, ["node2"]), world.seats["node2"].identity, attempt.target.id
    wild = WalletCopy(
        target, plans["vault"].exact, world.wallet.recovery_data, plans["vault"].acks, 10**9, 10**9, 0
    )
    false = WalletCopy(target, plans["vault"].exact, other.recovery_data, plans["other"].acks, 0, 0, 0)
    forger.deliver("node0", statements=[forger.signatures.statement(wild, identity)])
    forger.deliver("node0", statements=[forger.signatures.statement(false, world.seats["node0"].identity)])
    world.admit_node("new", OPEN)
    world.settle(12_000)
    [held] = world.node("new").keygen.wallets.values()
    assert held.public.descriptor() == world.wallet.public.descriptor() and held.next_change <= FURTHER


def test_no_single_dealer_chooses_the_day_from_which_a_newcomer_scans(world):
    plan = world.node("node2").keygen.plan_of(world.wallet.wallet_id)
    attempt = linked(world, replacing(world), "node0", "node2")
    late = WalletCopy(
        attempt.target.id, plan.exact, world.wallet.recovery_data, plan.acks, 0, 0, 2 * plan.made_ms
    )
    copies = [(world.key("node2"), late)]
    roster_store = SimpleNamespace(
        history=world.roster_store("node0").history, dealings=SimpleNamespace(copies=lambda _: copies)
    )
    assert received(roster_store, attempt.target.origin).made_ms == 0
    world.admit_node("new", OPEN)
    world.settle(12_000)
    dates = {world.node(seat).keygen.plan_of(world.wallet.wallet_id).made_ms for seat in ("node0", "node2")}
    assert world.node("new").keygen.plan_of(world.wallet.wallet_id).made_ms == min(dates) > 0


# Links.


@pytest.mark.parametrize("differs", ["threshold", "holders", "number"])
def test_a_link_must_have_the_threshold_and_holders_that_the_owners_approved(waiting, differs):
    world, true = waiting, waiting.attempt.proposal
    t, keys = (3 if differs == "threshold" else 2), true.hostpubkeys[: 2 if differs == "holders" else 3]
    other = ReshareProposal(true.parent, true.number + (differs == "number"), true.context, t, keys)
    history = world.roster_store("coord").history
    assert history.verified(finished_by(world, world.attempt, true, world.node_names))
    with pytest.raises(RosterError, match="not those of its change"):
        history.verified(finished_by(world, world.attempt, other, world.node_names))


def test_a_share_link_without_its_roster_link_is_refused(world):
    world.change_nodes(world.node_edits("node0"), OPEN, "node0", "node1")
    with pytest.raises(RosterError, match="no known change"):
        verified_history(world.roster, world.shares("node0", world.wallet).links.values())


# Changes that add up.


def test_a_node_does_not_deal_for_a_sum_of_changes_that_its_owner_has_not_seen():
    world, owners = started(3, 5), ("node0", "node1", "node2", "node3", "node4")
    lower = world.propose_members("node0", world.node_edits("node0", t=2))
    adding = world.propose_members(
        "node1", world.node_edits("node1", world.new_node("x"), world.new_node("y"))
    )
    world.vote(lower, *owners[1:])
    world.vote(adding, "node0", *owners[2:])
    world.wait(15 * DAY_MS)
    for seat in ("x", "y"):
        world.admit_node(seat, OPEN)
    world.settle(12_000)
    assert world.epochs() == {3} and "x" not in world.holders("node0", world.wallet)[1]
    assert all((True, Hold.UNSEEN) in holds(world, seat) for seat in owners)
    world.vote(next(iter(world.roster_store("node0").open)), *owners[:3])
    world.settle(12_000)
    assert world.holders("x", world.wallet) == (2, (*owners, "x", "y"))


def test_an_earlier_threshold_gives_later_holders_no_power_to_remove():
    world, joining = started(people={"ann": ("treasurer",)}), ["a", "b", "c", "d"]
    world.change_nodes(world.node_edits("node0", *map(world.new_node, joining), t=5), OPEN, "node0", "node1")
    forger = Forger(world, joining)
    link = forger.link(
        forger.proposal("a", world.edits(removed=["ann"])), world.roster_store("node0").history.current
    )
    forger.deliver("node0", [replace(link, acknowledgements=())])
    assert world.epochs("node0") == {3}
    assert world.node("node0").roster.standing(world.key("ann"), world.wallet.wallet_id).may_act


def test_an_earlier_change_cannot_be_proposed_again_to_lower_the_threshold_unseen(world):
    lowering = world.node_edits("node0", t=2)
    world.change_nodes(lowering, OPEN, "node0", "node1")
    world.change_nodes(world.node_edits("node0", t=3), OPEN, "node0", "node1")
    with pytest.raises(RosterError, match="made before"):
        world.roster_store("node0").check(lowering)

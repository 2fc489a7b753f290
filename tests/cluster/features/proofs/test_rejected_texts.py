"""A rejection covers a text with any addresses, reaches the nodes that were off, and can be taken back."""

import pytest
from worlds.absences import come_back
from worlds.air_gapped import DAY_MS, SafeWorld
from worlds.audited_worlds import audit_of
from worlds.couples import ANN, BOB, SPARE, CoupleWorld
from worlds.message_proofs import TEXT, approve_proof, request_proof
from worlds.policed import FRIENDS, PolicedWorld
from worlds.proof_texts import part
from worlds.spends import STRANGER, payment

from cluster.admin.signing.answered import Answered
from cluster.admin.signing.precedent_lines import precedents_at_approver, precedents_at_node
from cluster.admin.signing.request_shown import request_shown
from cluster.protocol.messages.spending.offline import Outcome
from cluster.protocol.requests import precedents

PEOPLE = dict.fromkeys(("ann", "bob", "cy"), ("treasurer",))
BY_TREASURERS = FRIENDS + "proofs: {people: {treasurer: 2}}\n"


@pytest.fixture
def world():
    world = PolicedWorld(BY_TREASURERS, people=PEOPLE)
    world.wallet = world.make_wallet()
    return world


def ask(world, size=1, text=TEXT):
    return request_proof(world, world.wallet, text, part(0, size), life_ms=7 * DAY_MS)


def say(world, view, *names, yes=True):
    for name in names:
        world.says(name, view.subject.request_id, yes)
    world.run(ms=1_000)


def is_signed(world, view):
    return world.run(lambda: view.final is not None, ms=6_000)


def warnings(world, view, name="node1"):
    node = world.node(name)
    return "\n".join(precedents_at_node(node, node.ticket(view.subject.request_id), world.now.wall_ms))


@pytest.mark.parametrize("size", [1, 2])
def test_a_refused_text_needs_whoever_refused_it_with_any_addresses(world, size):
    say(world, refused := ask(world), "ann", yes=False)
    assert refused.state == "refused"
    say(world, again := ask(world, size), "bob", "cy")
    say(world, other := ask(world, size, "another"), "bob", "cy")
    assert is_signed(world, other) and not is_signed(world, again)
    assert "ann refused this text" in warnings(world, again)
    say(world, again, "ann")
    assert is_signed(world, again)


def test_an_approver_is_reminded_of_having_refused_a_text(world):
    say(world, ask(world), "ann", yes=False)
    views = ask(world, 2), ask(world, 2, "another")
    person = world.person("ann")
    world.perform("ann", person.look(None, world.now, world.entropy()))
    world.run(ms=1_000)
    answered = Answered(world.seats["ann"].identity.public).add(world.seats["ann"].disk)
    shown = (person.views[view.subject.request_id] for view in views)
    [line], [] = (precedents_at_approver(person, view, answered, world.now.wall_ms) for view in shown)
    assert "you refused this text" in line


def test_the_rejection_of_a_text_reaches_the_nodes_that_were_off(world):
    world.stop("node1")
    world.stop("node2")
    say(world, request_proof(world, world.wallet, TEXT, part(0, 1)), "ann", yes=False)
    for _ in range(2):
        world.advance(DAY_MS)
        world.run(ms=10_000)
    world.stop("node0")
    for name in ("coord", "node1", "node2"):
        world.restart(name)
    world.run(ms=20_000)
    say(world, again := ask(world, 2), "bob", "cy")
    assert not is_signed(world, again)
    say(world, again, "ann")
    assert is_signed(world, again)


def test_refusing_one_part_of_reserves_ends_that_approvers_approval_of_the_others(world):
    first, second = (request_proof(world, world.wallet, TEXT, part(number)) for number in range(2))
    say(world, first, "ann")
    say(world, second, "ann", yes=False)
    say(world, first, "bob", "cy")
    assert not is_signed(world, first)
    say(world, first, "ann")
    assert is_signed(world, first)


@pytest.mark.parametrize("restarts", [False, True])
def test_an_owners_refusal_covers_the_text_even_if_the_policy_asks_no_owner(world, restarts):
    world.stop("node2")
    first, second = ask(world), ask(world, 2)
    approve_proof(world, first, ["node0"])
    approve_proof(world, second, ["node0"], yes=False)
    if restarts:
        world.restart("node0")
    world.run(ms=2_000)
    say(world, first, "bob", "cy")
    assert not is_signed(world, first)
    assert "the owner of node0 refused this text" in warnings(world, first)
    approve_proof(world, first, ["node0"])
    assert is_signed(world, first)


def test_many_refused_texts_cover_no_other_text_and_no_payment(monkeypatch):
    monkeypatch.setattr(precedents, "MAX_REFUSED_PROOFS", 2)
    policy = BY_TREASURERS.replace("then: approve", "then: {ask: {people: {treasurer: 2}}}")
    world = PolicedWorld(policy, people=PEOPLE)
    world.wallet = world.make_wallet()

    def pay(label):
        view = world.request(world.wallet, payment(world.wallet, label=label))
        world.run(ms=1_000)
        return view

    for number in range(4):
        say(world, ask(world, text=f"text {number}"), "ann", yes=False)
    say(world, proof := ask(world), "bob", "cy")
    say(world, paid := pay("first"), "bob", "cy")
    assert is_signed(world, paid) and is_signed(world, proof)


def test_owners_refusals_of_texts_displace_none_of_payments():
    world = PolicedWorld(FRIENDS.replace("then: approve", "then: ask"))
    world.wallet = world.make_wallet()
    world.stop("node2")
    paying = world.request(world.wallet, payment(world.wallet, script=STRANGER))
    world.run(ms=1_000)
    approve_proof(world, paying, ["node0"], yes=False)
    for number in range(16):
        approve_proof(world, view := ask(world, text=f"text {number}"), ["node0", "node1"], yes=False)
        assert world.run(lambda view=view: view.state == "refused")
    come_back(world, "node2")
    assert world.node("node2").signing.tickets.precedents.refused.of_request(paying.subject.request_id)


def test_an_air_gapped_signer_is_brought_the_rejection_of_a_text():
    world = SafeWorld(policy=FRIENDS, safe=BY_TREASURERS, people=PEOPLE)
    world.with_wallet()
    say(world, ask(world), "ann", yes=False)
    say(world, again := ask(world, 2), "bob", "cy")
    approve_proof(world, again, ["node0"])
    world.run(ms=1_000)
    assert world.round_trip(again, "node2").outcome is not Outcome.FINAL
    say(world, again, "ann")
    assert world.round_trip(again, "node2").outcome is Outcome.FINAL


# The ready couple.


def test_both_partners_prove_at_once():
    world = CoupleWorld()
    world.approve(view := ask(world), ANN, BOB)
    assert is_signed(world, view)


@pytest.mark.parametrize("air_gapped", [False, True])
def test_one_partner_and_the_spare_prove_only_after_three_days(air_gapped):
    world = CoupleWorld(air_gapped=air_gapped)
    world.approve(view := ask(world), *([ANN] if air_gapped else [ANN, SPARE]))
    world.later(3 * DAY_MS - 3_600_000)
    assert not is_signed(world, view)
    world.later(3_600_000)
    if air_gapped:
        world.round_trip(view, SPARE)
    assert is_signed(world, view)


def test_the_audit_accepts_a_proof_for_which_the_spare_stood_in():
    world = CoupleWorld()
    world.reject(ask(world, text="another"), BOB)
    world.approve(view := ask(world), ANN, SPARE)
    world.later(3 * DAY_MS)
    assert is_signed(world, view)
    world.run(ms=5_000)
    report = audit_of(world)
    assert not list(report.findings), report.lines


def test_a_screen_says_that_a_proof_waits_for_the_other_partner():
    world = CoupleWorld()
    world.approve(view := ask(world), ANN, SPARE)
    node = world.node(ANN)
    shown = request_shown(node, world.watch.judges[ANN], node.ticket(view.subject.request_id), world.now)
    assert shown.awaited_nodes == [ANN, BOB] and shown.approvals.still.names("owner") == [BOB]


def test_a_partners_refusal_keeps_the_spare_from_standing_in_for_that_text():
    world = CoupleWorld()
    world.reject(refused := ask(world), BOB)
    assert world.run(lambda: refused.state == "refused")
    world.approve(again := ask(world, 2), ANN, SPARE)
    world.later(4 * DAY_MS)
    assert not is_signed(world, again)
    world.approve(again, BOB)
    assert is_signed(world, again)


def test_withdrawing_the_request_that_a_partner_is_reading_does_not_evade_the_refusal():
    world = CoupleWorld()
    shown, other, unrelated = ask(world), ask(world, 2), ask(world, text="another")
    ids = [shown.subject.request_id]
    world.perform(
        "client", world.client.close_requests(world.wallet.wallet_id, ids, world.now, world.entropy())
    )
    assert world.run(lambda: world.node(BOB).ticket(ids[0]).closed)
    for view in (other, unrelated):
        world.approve(view, ANN, SPARE)
    world.reject(shown, BOB)
    world.later(4 * DAY_MS)
    assert is_signed(world, unrelated) and not is_signed(world, other)

"""How a member judges a loop out, what it keeps of it, and what its owner sees and can do."""

import dataclasses
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.audited_worlds import audit_of, blamed
from worlds.controlled import call
from worlds.lending_members import ASKS, COST, OPEN, Lenders, lending, terms_of
from worlds.nested import fresh
from worlds.paying_members import DAY_MS, policy

from assent.cli.status.member_status import channel_lines
from cluster.admin.control.channel_replies import LoopDebts
from cluster.admin.control.requests import GetStatus
from cluster.features.channels.protocol.members.loop_returns import takers
from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.features.channels.protocol.members.payment_orders import UNDECIDED
from cluster.features.channels.signer.batches import INVALID
from cluster.features.channels.signer.loans import Loans
from cluster.protocol.records.channel.channels import ChannelVerdictRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.bad_request import BadRequest
from cluster.signer.judge.judgement import NO_REPLIES
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Freeze, Suspend
from lightning.log.steps import Pay
from policy.judging.judge import judge
from policy.judging.lightning.channel_tags import LOOP_FEE, LOOP_OPEN, LOOP_TERMS
from policy.trying.simulate import Event, simulate
from policy.verdict import Outcome


@pytest.fixture
def world():
    return Lenders()


def test_a_loop_out_asks_nobody_uses_no_budget_and_is_lent_again_after_its_return(world):
    world.pay(order := world.loop())
    world.pay(order)
    assert world.used() == (0, 0, 0)
    world.compact()
    world.succeed(order, fee_msat=1_000)
    assert (world.debts(), world.used()) == (LoopDebts(OPEN, False, 0, 30_000 - COST + 4), (0, 0, 0))
    assert world.tags(world.order()) == {UNDECIDED}
    proof = world.mined(order, *world.claimed(order))
    receipts = world.show(proof)
    world.compact()  # the coin is no longer in the view
    assert world.show(proof) == receipts and takers(world.group, proof, receipts) == {0, 1, 2}
    assert not takers(world.group, replace(proof, payment_hash=fresh()), receipts)
    assert not takers(world.group, proof, [replace(receipts[0], member=1)])
    assert world.tags(world.loop(invoice=order.invoice)) == {"policy-invoice-twice"}
    world.paid()


def test_a_failure_frees_debt_and_cost_and_leaves_no_record_to_replay(world):
    world.pay(order := world.loop())
    world.fail(order)
    world.compact()
    assert world.debts() == LoopDebts(0, False, OPEN, 30_000)
    assert not any(
        isinstance(read(it), ChannelVerdictRecord) for it, _ in world.nodes.chain("node0").standing()
    )


def test_a_raised_fee_moves_to_fees_as_far_as_it_fits_and_the_rest_stays_owed():
    world = Lenders(text=lending(fees=COST + 1_000))
    claimed = world.claimed(order := world.paid(), raised=1_300)
    for days, fees_left in ((0, 0), (29, 0), (2, COST + 1_000)):
        world.compact(days * DAY_MS)
        world.show(world.mined(order, *claimed))
        assert world.debts() == LoopDebts(300, False, OPEN - 300, fees_left)


def test_without_the_section_it_is_a_payment_of_which_the_owner_is_warned():
    world = Lenders(text=ASKS)
    assert world.tags(world.loop()) == {"policy-velocity-sum"}
    order = world.loop(100)
    assert world.tags(order) == {UNDECIDED}
    question = world.members[0].node.signing.tickets.whole[order.payment.id].judgement.question
    assert any("NOT PROVEN" in line for line in question)
    world.owners_say(order, yes=True)
    world.commit(world.pay(order))
    assert (world.used(), world.debts()) == ((100 + COST, 1, 5), None)
    assert world.show(world.mined(order, *world.claimed(order), depth=0))


@pytest.mark.parametrize(
    ("base", "codes"),
    [(lending(), ("policy-tier",)), (lending(fees=1), (LOOP_FEE,)), (ASKS, ("policy-velocity-sum",))],
    ids=["alike", "stricter", "without"],
)
def test_an_extension_lends_only_what_its_base_does(world, base, codes):
    world.approval(order := world.loop(), 0)
    node = world.members[0].node
    facts = node.judge.facts(
        node.signing.tickets.whole[order.payment.id].subject, NO_REPLIES, world.nodes.now
    )
    own, below = (node.judge.profiles.read_whole(Texts(text)) for text in (lending(), base))
    assert judge(dataclasses.replace(own, base=below), facts).codes == codes
    for broken in (None, object()):
        assert judge(own, replace(facts, debts=broken)).outcome is Outcome.REFUSE


def test_a_replay_counts_neither_todays_debts_nor_a_loan_against_a_budget(world):
    node, now, events = world.members[0].node, world.nodes.now, []
    for order, said in ((world.loop(), Outcome.APPROVE), (world.order(), Outcome.ASK)):
        world.approval(order, 0)
        subject = node.signing.tickets.whole[order.payment.id].subject
        world.asked(order)
        facts = replace(node.judge.facts(subject, NO_REPLIES, now), chain=None)
        events.append(Event(said.name, now.wall_ms, facts, said, signed=False))
    assert not simulate(node.judge.profiles.profile_for(world.wallet_id), events).surprises


def test_new_shares_keep_a_member_lending_unless_the_number_of_members_changes(world):
    member, first = world.members[0].member, world.group
    for more in (0, 1):
        member.membership.group = SimpleNamespace(n=first.n + more, w=first.w, of_epoch=lambda _: first)
        assert member.loans.debts(world.nodes.now).is_incomplete == bool(more)


STOPS = {
    "policy-frozen": lambda world: world.nodes.answer("node0", Freeze(world.wallet_id)),
    "request-suspended": lambda world: world.nodes.answer(
        "node0", Suspend(world.nodes.seats["client"].identity.public)
    ),
    "policy-receive-only": lambda world: world.adopt(
        world.members[0], lending(policy("")).replace("tiers: []", "") + "receive_only: true"
    ),
    "policy-deny": lambda world: world.adopt(
        world.members[0], lending() + "deny: [{name: all, when: {pays_only: anyone}}]"
    ),
}


@pytest.mark.parametrize("tag", STOPS)
def test_what_stops_every_payment_stops_a_loop_out(world, tag):
    STOPS[tag](world)
    assert world.tags(world.loop(), [0]) == {tag}
    assert not world.debts().owed_sats


def test_invalid_terms_are_no_order(world):
    for changes in (
        {"timeout": 500_000_000},
        {"claim_fee_sats": -1},
        {"sats": 200},
        {"claim_key": b""},
        {"claim_key": terms_of().provider_key},
        {"provider_key": bytes(33)},
    ):
        with pytest.raises(BadRequest) as bad:
            world.loop(**changes)
        assert bad.value.code == LOOP_TERMS


def test_no_receipt_is_given_before_a_possible_loan_or_for_a_malformed_proof_or_without_a_view(world):
    order, member = world.loop(), world.members[0]
    proof = world.mined(order, *world.claimed(order))
    world.commit(Pay(order.payment))
    assert member.refusal(proof) == NOT_READY
    world.pay(order)
    assert member.refusal(replace(proof, claim=proof.claim[:-1])) == INVALID
    world.nodes.see_chain(member.name)
    assert member.refusal(proof) == NOT_READY


def test_a_policy_forgives_older_debts_at_its_node_and_their_cost_one_window_later(world):
    world.pay(world.loop())
    assert "loop outs owe 90" in channel_lines(call(world.nodes, "node0", GetStatus()).channels[0])[1]
    world.forgive(world.members[0])
    assert world.debts() == LoopDebts(0, False, OPEN, 30_000 - COST)
    assert [world.tags(world.loop(), [index]) for index in (1, 0, 0)] == [{LOOP_OPEN}, {None}, {LOOP_OPEN}]
    world.compact(31 * DAY_MS)
    assert world.debts() == LoopDebts(OPEN, False, 0, 30_000 - COST)


def test_a_time_in_the_future_forgives_nothing_yet(world):
    text = lending(forgiven_ms=world.nodes.now.wall_ms + DAY_MS)
    world.adopt(world.members[0], text.replace("providers:", "started_by: [client], providers:"))
    world.paid()
    assert world.tags(world.loop(1), [0]) == {LOOP_OPEN}


def test_the_audit_leaves_loans_out_of_budgets_and_finds_a_false_one(world, monkeypatch):
    world.pay(world.loop())
    assert not audit_of(world.nodes).findings
    monkeypatch.setattr(Loans, "lend", lambda *_: True)
    world.asked(order := world.order())
    world.owners_say(order, yes=True)
    world.pay(order, [1])
    assert {party for party, _ in blamed(audit_of(world.nodes))} == {"node1"}

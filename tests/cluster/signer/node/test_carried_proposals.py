"""A waiting payee or raise outlasts an owner's tightening of her node and keeps it, or else she is told first."""

import pytest
from worlds.audited_worlds import audit_of, blamed
from worlds.suppliers import ACME, COMPANY, COOLDOWN_MS, HOUR_MS, OTHER, SupplierWorld

from cluster.admin.policy.endings import ended_by_amounts, ended_by_policy, ended_by_removal
from cluster.io.settings.payees import with_payee, without_payee
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.table import note
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import PolicyProposed
from policy.profile.payee_lists import packed, payees_digest

POLICY = with_payee(COMPANY.partition("\ntests:")[0], "suppliers", OTHER, "other")
OWNER = "node1"


def edit(old, new):
    assert old in POLICY
    return lambda text: text.replace(old, new, 1)


lower_payment = edit("sent_up_to: 0.5btc", "sent_up_to: 0.4btc")
lower_total = edit("sum: 5btc", "sum: 4btc")
lower_fee = edit("max: 2_000_000sat", "max: 1_000_000sat")
longer_wait = edit("cooldown: 48h", "cooldown: 49h")
no_proposals = edit(", payees: suppliers", "")
denied = edit("\ntiers:", f"\ndeny:\n  - {{name: not-acme, when: {{pays_any: [{ACME}]}}}}\ntiers:")


def other_removed(text):
    return without_payee(text, "suppliers", OTHER.__eq__)


def payee(world):
    return world.propose_payee(OWNER)


def listed_payee(world):
    return world.propose_payee(OWNER, OTHER, "other")


def higher_payment(world):
    return world.propose_amounts({"usual": "1btc"}, OWNER)


def higher_fee(world):
    return world.propose_amounts({"fee.max": "3_000_000sat"}, OWNER)


def with_acme(text):
    return with_payee(text, "suppliers", ACME, "acme")


def waiting(propose, policy=POLICY):
    world = SupplierWorld(policy)
    proposal = propose(world)
    world.reply(proposal, "ann", "ben")
    world.wait(47 * HOUR_MS)
    return world, proposal


def announced(world, text):
    return list(ended_by_policy(world.node(OWNER), Texts(text), NO_WALLET))


def digest_of(world, text):
    return world.node(OWNER).policies.profiles.read(Texts(text)).digest


@pytest.mark.parametrize(
    ("propose", "loosen", "tighten"),
    [
        (payee, with_acme, lower_payment),
        (payee, with_acme, other_removed),
        (listed_payee, str, lower_payment),
        (higher_payment, edit("sent_up_to: 0.5btc", "sent_up_to: 1btc"), lower_fee),
        (higher_payment, edit("sent_up_to: 0.5btc", "sent_up_to: 1btc"), lower_total),
        (higher_fee, edit("max: 2_000_000sat", "max: 3_000_000sat"), lower_payment),
    ],
)
def test_both_hold_when_the_first_wait_is_over_and_the_audit_agrees(propose, loosen, tighten):
    world, proposal = waiting(propose)
    assert announced(world, tighten(POLICY)) == []
    assert not world.propose_policy(OWNER, tighten(POLICY)).notify
    world.snapshot(OWNER)
    world.restart(OWNER)
    world.settle(11_000)
    assert world.text(OWNER) == tighten(POLICY)
    world.wait(COOLDOWN_MS - 47 * HOUR_MS)
    assert world.ends(proposal, OWNER) == {("in-force", "none")}
    assert digest_of(world, world.text(OWNER)) == digest_of(world, loosen(tighten(POLICY)))
    assert not blamed(audit_of(world))


@pytest.mark.parametrize(
    ("propose", "tighten"),
    [
        (payee, longer_wait),
        (payee, no_proposals),
        (payee, denied),
        (listed_payee, other_removed),
        (higher_payment, lower_payment),
        (higher_payment, longer_wait),
        (higher_fee, lower_fee),
    ],
)
def test_a_tightening_that_concerns_it_ends_it_and_says_so_first(propose, tighten):
    world, proposal = waiting(propose)
    assert announced(world, tighten(POLICY)) == [proposal.hex()]
    world.propose_policy(OWNER, tighten(POLICY))
    world.wait(COOLDOWN_MS)
    assert (world.text(OWNER), world.ends(proposal, OWNER)) == (tighten(POLICY), {("cancelled", "tightened")})


def test_a_raise_of_another_tier_ends_since_it_could_take_over_what_was_tightened():
    second = "  - {name: small, when: {pays_only: anyone, sent_up_to: 1_000sat}, then: approve}\n"
    policy = POLICY.replace("\ntiers:\n", f"\ntiers:\n{second}")
    world, proposal = waiting(lambda world: world.propose_amounts({"small": "0.5btc"}, OWNER), policy)
    world.propose_policy(OWNER, lower_payment(policy))
    assert world.ends(proposal, OWNER) == {("cancelled", "tightened")}


def test_a_raise_that_then_meets_other_amounts_asks_an_owner_who_has_not_consented():
    world, proposal = waiting(lambda world: world.propose_amounts({"usual": "1btc"}))
    world.propose_policy(OWNER, lower_total(POLICY))
    world.wait(COOLDOWN_MS)
    assert (world.text(OWNER), world.asked(OWNER)) == (lower_total(POLICY), [proposal])


@pytest.mark.parametrize(("first", "state"), [(lower_fee, "pending"), (denied, "cancelled")])
def test_each_tightening_of_a_stopped_node_counts(first, state):
    world, proposal = waiting(payee)
    profiles = world.node(OWNER).policies.profiles
    world.stop(OWNER)
    for text in (first(POLICY), lower_payment(first(POLICY))):
        record = profiles.adopt(Texts(text), NO_WALLET, at_ms=world.now.wall_ms, policy_ms=0)
        world.seats[OWNER].disk.append(note(record))
    world.restart(OWNER)
    assert world.dossier(proposal, OWNER).state_at(world.key(OWNER)) == state


def test_a_snapshot_keeps_the_payee_files_that_the_decision_needs():
    data = packed([b"\x00\x14" + bytes([9] * 20)])
    files = ((payees_digest(data), data),)
    policy = POLICY.replace("\nlists:\n", f"\nlists:\n  many: [file:staff.csv#{files[0][0].hex()}]\n")
    world = SupplierWorld(POLICY)
    world.answer(OWNER, PolicyProposed(policy, payees=files))
    proposal = payee(world)
    for text in (lower_fee(policy), lower_payment(lower_fee(policy))):
        world.answer(OWNER, PolicyProposed(text, payees=files))
    world.snapshot(OWNER)
    world.restart(OWNER)
    world.settle(11_000)
    assert world.text(OWNER) == text
    assert world.dossier(proposal, OWNER).is_open_at(world.key(OWNER))


def test_a_lowering_and_a_removal_name_what_they_end():
    world, raised = waiting(higher_payment)
    added, node = payee(world), world.node(OWNER)
    assert not ended_by_amounts(node, world.parts({"usual.sum": "4btc"}), NO_WALLET)
    assert not ended_by_removal(node, [OTHER], NO_WALLET)
    assert list(ended_by_amounts(node, world.parts({"usual": "0.1btc"}), NO_WALLET)) == [raised.hex()]
    assert list(ended_by_removal(node, [ACME], NO_WALLET)) == [added.hex()]
    world.propose_amounts({"usual": "0.1btc"}, OWNER)
    world.disallow(OWNER)
    assert not node.policies.payees.pending()

"""A lowering does not wait, end by an unrelated edit, miss a spare that was off for a year, or reach a looser tier."""

import pytest
from worlds.audited_worlds import audit_of, blamed
from worlds.suppliers import COMPANY, COOLDOWN_MS, DAY_MS, SupplierWorld
from worlds.twins import unlike

from cluster.admin.policy.limit_verbs import _amounts
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import ProposedAmounts

HALF, LOW = 50_000_000, 1_000
BARE = COMPANY[: COMPANY.index("\ntests:")] + "\n"
PETTY = BARE.replace(
    "  - name: by-two-treasurers",
    "  - {name: petty, when: {pays_only: anyone, sent_up_to: 1btc}, then: approve}\n  - name: by-two-treasurers",
).replace("    then: approve\n", "    limits: {each_up_to: 0.1btc}\n    then: approve\n", 1)
"""A payment that the tier `usual` refuses is approved by the next one if `usual` is lowered."""


def lower(world, *consenting):
    lowering = world.propose_amounts({"usual": "1000sat"})
    world.reply(lowering, *consenting)
    return lowering


def come_back(world, node, after_ms):
    world.wait(after_ms)
    world.restart(node)
    world.settle(11_000)


def test_a_lowering_binds_as_soon_as_it_has_its_consents():
    world = SupplierWorld(t=3, n=5)
    world.add()
    lowering = lower(world, "ann")
    assert (world.usual(), world.is_paid_unasked()) == ([LOW] + [HALF] * 4, True)
    assert world.seen_by("ben", lowering).missing == ["ben or cara"]
    world.reply(lowering, "ben")
    assert (world.usual(), world.is_paid_unasked()) == ([LOW] * 5, False)
    assert not world.seen_by("cara", lowering).is_asked
    world.reply(lowering, "cara")
    assert not blamed(audit_of(world))
    assert not unlike(world)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("max: 2_000_000sat", "max: 1_000_000sat"),
        ("fee_up_to: 200_000", "fee_up_to: 90_000"),
        ("0.5btc", "0.2btc"),
    ],
)
def test_no_other_edit_ends_a_lowering(old, new):
    world = SupplierWorld()
    lowering = lower(world, "ann")
    for name in ("node1", "node2"):
        world.propose_policy(name, BARE.replace(old, new))
    world.wait(100 * DAY_MS)
    world.reply(lowering, "ben")
    assert world.usual() == [LOW] * 3
    assert new in world.text("node1") or new == "0.2btc"


def test_a_lowering_reaches_a_spare_that_was_off_for_a_year():
    world = SupplierWorld(t=3, n=5)
    world.stop("node4")
    lowering = lower(world, "ann", "ben")
    assert world.seen_by("ann", lowering).open_at == ["node4"]
    world.wait(365 * DAY_MS)
    for name in ("coord", *world.node_names[:4]):
        world.snapshot(name)
        world.restart(name)
    come_back(world, "node4", 1_000)
    assert world.usual() == [LOW] * 5


def test_a_lowering_reaches_a_spare_after_one_who_consented_has_left():
    world = SupplierWorld()
    world.stop("node2")
    lower(world, "ann", "ben")
    world.vote(world.propose_members("ann", world.edits(removed=["ben"])), "cara", "node0", "node1")
    come_back(world, "node2", 30 * DAY_MS)
    world.settle(30_000)
    assert (world.epochs(), world.usual()) == ({2}, [LOW] * 3)


def test_a_lowering_binds_a_returning_node_that_has_suspended_one_who_consented():
    world = SupplierWorld()
    world.suspend("ben", "node2")
    world.stop("node2")
    lowering = lower(world, "ann", "ben")
    world.push([world.signed("cara", StatementKind.CANCELLATION, lowering)], to=("node0",))
    come_back(world, "node2", DAY_MS)
    assert world.usual() == [LOW] * 3


def test_no_cancellation_keeps_the_higher_amount_at_a_spare():
    world = SupplierWorld()
    world.stop("node2")
    lowering = lower(world, "ann", "ben")
    world.push(
        [world.signed(who, StatementKind.CANCELLATION, lowering) for who in ("ann", "node0")], to=("node0",)
    )
    come_back(world, "node2", DAY_MS)
    assert world.usual() == [LOW] * 3


def test_a_treasurer_cannot_cancel_a_lowering_that_has_had_its_consents():
    world = SupplierWorld()
    world.stop("node2")
    lowering = lower(world, "ann")
    assert "cancel" in world.seen_by("cara", lowering).can
    world.reply(lowering, "ben")
    assert "cancel" not in world.seen_by("cara", lowering).can


def test_a_lowering_that_reaches_a_looser_tier_waits_for_the_cooldown():
    world = SupplierWorld(PETTY)
    lower(world, "ann", "ben")
    world.wait(DAY_MS)
    assert world.usual() == [HALF] * 3
    world.wait(COOLDOWN_MS - DAY_MS)
    assert world.usual() == [LOW] * 3
    assert not blamed(audit_of(world))


def test_a_vetoed_lowering_does_not_reach_a_looser_tier_at_a_spare_once_the_veto_has_expired():
    world = SupplierWorld(PETTY)
    world.stop("node2")
    lowering = lower(world, "ann", "ben")
    world.reply(lowering, "cara", yes=False)
    come_back(world, "node2", 365 * DAY_MS)
    world.wait(COOLDOWN_MS)
    assert (world.usual(), world.asked("node2")) == ([HALF] * 3, [lowering])


@pytest.mark.parametrize("typed", [{"fee.max": "1sat"}, {"usual": "1btc"}])
def test_nothing_else_passes_for_a_lowering(typed):
    world = SupplierWorld()
    key, statements = world.packed("ann", StatementKind.LOWERING, ProposedAmounts(world.parts(typed)), "ben")
    world.push(statements)
    world.wait(COOLDOWN_MS)
    assert (key in world.node("node0").policies.payees.dossiers, world.text()) == (False, COMPANY)


def test_a_node_applies_a_lowering_once():
    world = SupplierWorld()
    lowering = lower(world, "ann", "ben")
    raised = world.propose_amounts({"usual": "0.5btc"})
    assert "proposed to lower usual" in world.seen_by("ann", raised).warnings[-1]
    world.reply(raised, "ann", "ben")
    world.wait(COOLDOWN_MS)
    world.wait(100 * DAY_MS)
    world.snapshot("node1")
    world.restart("node1")
    world.push([world.signed("cara", StatementKind.LOWERING_CONSENT, lowering)])
    assert (world.usual(), world.ends(lowering)) == ([HALF] * 3, {("removed", "none")})


def test_a_spare_that_obeys_a_lifted_lowering_says_so_and_one_proposal_mends_it():
    world = SupplierWorld()
    world.stop("node2")
    lower(world, "ann", "ben")
    world.reply(world.propose_amounts({"usual": "0.5btc"}), "ann", "ben")
    world.wait(COOLDOWN_MS)
    come_back(world, "node2", 365 * DAY_MS)
    assert world.usual() == [HALF, HALF, LOW]
    [advice] = world.lifted("node2")
    assert "assent policy amounts usual=AMOUNT" in advice
    world.reply(world.propose_amounts({"usual": "0.5btc"}, "node2"), "ann", "ben")
    world.wait(COOLDOWN_MS)
    assert (world.usual(), world.lifted("node2")) == ([HALF] * 3, [])


def test_a_node_whose_tier_lacks_one_amount_takes_the_others_and_says_so():
    world = SupplierWorld()
    world.propose_policy(
        "node0", BARE.replace("      fee_up_to:", "      each_up_to: 0.4btc\n      fee_up_to:")
    )
    lowering = world.propose_amounts({"usual": "1000sat", "usual.each": "1000sat"})
    world.reply(lowering, "ann", "ben")
    assert (world.usual(), world.ends(lowering, "node1")) == ([LOW] * 3, {("in-force", "partly")})


def test_a_waiting_policy_does_not_undo_a_lowering_at_a_node_that_was_lower_already():
    world = SupplierWorld()
    world.propose_policy("node1", BARE.replace("to: 0.5btc", "to: 500sat"))
    world.propose_policy("node1", BARE.replace("to: 0.5btc", "to: 2btc"))
    own = world.node("node1").policies.own
    [change_id] = (pending.terms.id for pending in own.pending.values())
    world.push([world.signed(who, StatementKind.CONSENT, change_id) for who in ("ann", "ben")])
    lowering = lower(world, "ann")
    assert own.find(change_id)
    world.reply(lowering, "ben")
    world.wait(COOLDOWN_MS)
    assert (world.usual(), own.ended[change_id].code) == ([LOW, 500, LOW], "overtaken")


def test_a_lowering_of_the_default_policy_names_the_wallets_that_it_misses():
    world = SupplierWorld()
    wallet = world.wallet
    world.propose_policy("node1", COMPANY, wallet.wallet_id)
    lowering = world.propose_amounts({"usual": "1000sat"})
    world.reply(lowering, "ann", "ben")
    for _ in range(2):
        [missed] = [line for line in world.seen_by("ann", lowering).standing if "NOT LOWERED" in line]
        assert missed.startswith("at node1: in force; ")
        assert f"wallet {wallet.charter.name};" in missed
        world.restart("node1")
        world.settle(6_000)


def test_the_command_warns_of_the_wallets_with_a_separate_policy():
    world = SupplierWorld()
    node, shared = world.node("node0"), world.wallet
    separate = world.make_wallet(1, name="savings")
    world.propose_policy("node0", COMPANY, separate.wallet_id)
    shown = [_amounts(node, node.judge, it, {"usual": "1000sat"}) for it in (shared, separate)]
    assert ["separate policy: savings" in " ".join(it.warnings) for it in shown] == [True, False]

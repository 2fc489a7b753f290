"""One proposal changes amounts on every node, each by its own rule."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from worlds.audited_worlds import audit_of, blamed
from worlds.seeded_company import SeededCompany
from worlds.suppliers import COMPANY, COOLDOWN_MS, DAY_MS, HOUR_MS, RULE, SupplierWorld, with_rule
from worlds.twins import unlike

from cluster.admin.control.pending import AmountsProposed
from cluster.errors import UsageError
from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import PartRow, PayeeReport, ProposedAmounts
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.payee_proposals import Action
from cluster.signer.judge.profiles import Texts
from policy.profile.wording import sats

IN_FORCE = {("in-force", "none")}
HALF, ONE, TWO = (sats(amount) for amount in (50_000_000, 100_000_000, 200_000_000))
BARE = COMPANY[: COMPANY.index("\ntests:")] + "\n"
RELEASE_14 = COMPANY.replace(RULE, "change: {people: {treasurer: 2}, cooldown: 48h, payees: suppliers}")


def usual(world, *nodes: str) -> list[str]:
    """Return the largest payment of the tier `usual` at these nodes, or at all."""
    profiles = (
        world.node(name).policies.profiles.profile_for(NO_WALLET) for name in nodes or world.node_names
    )
    return [
        sats(next(it.value for it in profile.tiers[0].clauses if it.key == "sent_up_to"))
        for profile in profiles
    ]


def change(world, typed: str, node: str = "node0") -> bytes:
    proposal = world.propose_amounts({"usual": typed}, node)
    world.reply(proposal, "ann", "ben")
    world.wait(COOLDOWN_MS)
    return proposal


def test_a_proposal_and_two_consents_raise_a_limit_and_a_node_that_was_off_follows_after_its_cooldown() -> (
    None
):
    world = SupplierWorld(t=3, n=5)
    running = world.node_names[:4]
    world.stop("node4")
    proposal = world.propose_amounts({"usual": "1btc"})
    shown = world.seen_by("ann", proposal)
    assert isinstance(shown, AmountsProposed)
    assert [(it.name, it.is_raised) for it in shown.amounts] == [("usual", True)]
    assert (shown.is_asked, shown.missing, world.asked("node1")) == (True, ["2 of ann, ben and cara"], [])
    assert world.propose_amounts({"usual": "1btc"}) == proposal
    world.reply(proposal, "ann", "ben")
    world.wait(47 * HOUR_MS)
    assert usual(world, *running) == [HALF] * 4
    world.wait(HOUR_MS + 120_000)
    assert usual(world, *running) == [ONE] * 4
    world.restart("node4")
    world.settle(11_000)
    world.wait(47 * HOUR_MS)
    assert usual(world, "node4") == [HALF]
    world.wait(HOUR_MS + 120_000)
    assert (usual(world, "node4"), world.ends(proposal)) == ([ONE], IN_FORCE)
    assert not blamed(audit_of(world))
    assert not unlike(world)


def test_each_node_keeps_what_is_its_own_and_one_whose_tier_differs_says_so() -> None:
    world = SupplierWorld()
    world.add()
    waiting = world.propose_payee(
        "ann", "node:0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798", ""
    )
    world.propose_policy("node1", world.text("node1").replace("cooldown: 48h", "cooldown: 72h") + "# mine\n")
    world.propose_policy(
        "node2",
        world.text("node2").replace(
            "      fee_up_to: 200_000sat\n", "      fee_up_to: 200_000sat\n      each_up_to: 1btc\n"
        ),
    )
    proposal = change(world, "1btc")
    assert (usual(world), world.ends(proposal, "node2")) == ([ONE, HALF, HALF], {("not-taken", "differs")})
    assert world.ends(waiting, "node0") == {("pending", "none")}
    world.wait(DAY_MS)
    assert usual(world) == [ONE, ONE, HALF]
    assert "cooldown: 72h" in world.text("node1")
    assert world.listing() == world.everyone


@pytest.mark.parametrize("typed", [{"fee.max": "1000sat"}, {"fee.max": "1000sat", "usual": "1000sat"}])
def test_a_tighter_limit_waits_too_and_only_a_node_s_owner_applies_it_at_once(typed) -> None:
    world = SupplierWorld()

    def tightened():
        return ["max: 1_000sat" in world.text(name) for name in world.node_names]

    proposal = world.propose_amounts(typed)
    world.reply(proposal, "ann", "ben")
    assert tightened() == [True, False, False]
    world.reply(proposal, "node1")
    assert tightened() == [True, True, False]
    world.wait(COOLDOWN_MS)
    assert tightened() == [True] * 3
    assert not blamed(audit_of(world))


def test_a_node_whose_amount_differs_from_the_one_that_a_raise_shows_asks_its_owner() -> None:
    world = SupplierWorld()
    world.propose_policy("node2", BARE.replace("sent_up_to: 0.5btc", "sent_up_to: 0.1btc"))
    world.wait(1_000)
    proposal = change(world, "1btc")
    assert (world.ends(proposal, "node2"), world.asked("node2")) == (
        {("pending", "other-amounts")},
        [proposal],
    )
    [question] = world.node("node2").questions(world.now)
    assert "raised from 0.1 BTC to 1 BTC" in question.lines[-1]
    world.reply(proposal, "node2")
    assert usual(world) == [ONE] * 3
    assert not blamed(audit_of(world))


def test_an_owner_s_consent_does_not_shorten_a_loosening() -> None:
    world = SupplierWorld()
    proposal = world.propose_amounts({"usual": "1btc", "usual.fee": "1000sat"})
    world.reply(proposal, "node1", "ann", "ben")
    assert usual(world) == [HALF] * 3


def test_one_treasurer_cancels_it_everywhere() -> None:
    world = SupplierWorld()
    proposal = world.propose_amounts({"usual": "1btc"})
    world.reply(proposal, "ann", "ben")
    world.reply(proposal, "cara", yes=False)
    world.wait(COOLDOWN_MS)
    assert (usual(world), world.ends(proposal)) == ([HALF] * 3, {("cancelled", "none")})


def test_a_suspended_treasurer_s_consent_is_void_and_no_screen_asks_for_it() -> None:
    world = SupplierWorld()
    proposal = world.propose_amounts({"usual": "1btc"})
    world.reply(proposal, "ann")
    world.suspend("ben", *world.node_names)
    world.settle()
    assert (world.seen_by("ann", proposal).missing, world.seen_by("ben", proposal).is_asked) == (
        ["cara"],
        False,
    )
    world.reply(proposal, "ben")
    world.wait(COOLDOWN_MS)
    assert (usual(world), world.seen_by("ann", proposal).missing) == ([HALF] * 3, ["cara"])


@pytest.mark.parametrize("typed", ["1btc", "1000sat"])
@pytest.mark.parametrize("thief", ["ben", "node0"])
@pytest.mark.parametrize(
    "rule", ["people: {treasurer: 2}, ", "people: {treasurer: 1, board: 1}, ", "nodes: [role0], ", ""]
)
def test_one_device_and_the_coordinator_change_no_other_node(rule: str, thief: str, typed: str) -> None:
    world = SupplierWorld(with_rule(f"{rule}cooldown: 1h, amounts: true"))
    _, dossier = world.made_up_amounts(thief, world.parts({"usual": typed}))
    world.push(dossier)
    world.wait(COOLDOWN_MS)
    assert usual(world, "node1", "node2") == [HALF] * 2


@pytest.mark.parametrize("typed", ["1btc", "1000sat"])
def test_a_policy_of_release_14_changes_only_with_its_owner(typed: str) -> None:
    world = SupplierWorld(RELEASE_14)
    proposal = change(world, typed)
    assert (usual(world, "node1", "node2"), world.asked("node1")) == ([HALF] * 2, [proposal])
    world.reply(proposal, "node1")
    assert usual(world, "node1") == usual(world, "node0") != usual(world, "node2")


@pytest.mark.parametrize(
    "row", [PartRow("then", "approve", "ask"), PartRow("when.velocity.window", "604800000", "1000")]
)
def test_a_proposal_that_changes_more_than_amounts_is_ignored(row: PartRow) -> None:
    world = SupplierWorld()
    [part] = world.parts({"usual": "1btc"})
    rows = tuple(replace(it, new=row.new) if it.path == row.path else it for it in part.rows)
    assert rows != part.rows
    body = ProposedAmounts((replace(part, rows=rows),))
    proposal, dossier = world.packed("ann", StatementKind.AMOUNTS_PROPOSAL, body, "ben")
    world.push(dossier)
    assert proposal not in world.node("node0").policies.payees.dossiers


def test_a_replay_does_not_undo_a_later_change() -> None:
    world = SupplierWorld()
    withheld, dossier = world.made_up_amounts("ann", world.parts({"usual": "2btc"}), "ben")
    replay = world.replay_of(change(world, "1btc"))
    change(world, "0.5btc")
    for name in world.node_names:
        world.restart(name)
    world.push(replay, dossier)
    world.wait(COOLDOWN_MS)
    assert (usual(world), world.ends(withheld)) == ([HALF] * 3, {("not-taken", "overtaken")})


def test_a_withheld_proposal_does_not_undo_an_owner_s_later_tightening() -> None:
    world = SupplierWorld()
    change(world, "1btc")
    before = world.text("node1")
    _, dossier = world.made_up_amounts("ann", world.parts({"usual.sum": "4btc"}), "ben")
    world.wait(HOUR_MS)
    world.propose_policy("node1", before.replace("max: 2_000_000sat", "max: 1_000_000sat"))
    tightened = world.text("node1")
    world.push(dossier)
    world.wait(COOLDOWN_MS)
    assert world.text("node0") != before != tightened == world.text("node1")


@pytest.mark.parametrize(("second", "last"), [("2btc", TWO), ("0.5btc", HALF)])
def test_a_node_that_was_off_during_two_changes_ends_at_the_later(second: str, last: str) -> None:
    world = SupplierWorld()
    world.stop("node2")
    change(world, "1btc")
    change(world, second)
    world.restart("node2")
    world.settle(11_000)
    world.wait(COOLDOWN_MS)
    assert usual(world) == [last] * 3


def test_a_node_that_already_has_the_amounts_says_so() -> None:
    world = SupplierWorld()
    world.propose_policy(
        "node2", COMPANY[: COMPANY.index("\ntests:")].replace("up_to: 0.5btc", "up_to: 0.1btc")
    )
    assert world.ends(world.propose_amounts({"usual": "0.1btc"}), "node2") == {("in-force", "unchanged")}


def test_a_change_of_amounts_refills_no_budget() -> None:
    world = SupplierWorld(COMPANY.replace("sum: 5btc", "sum: 5btc, count: 2"), t=3, n=3)
    world.add()
    assert [world.is_paid_unasked() for _ in range(3)] == [True, True, False]
    change(world, "1btc")
    assert usual(world) == [ONE] * 3
    assert not world.is_paid_unasked()
    world.reply(world.propose_amounts({"usual.count": "3"}), "ann", "ben")
    world.wait(COOLDOWN_MS)
    assert [world.is_paid_unasked() for _ in range(2)] == [True, False]


def test_a_restored_node_takes_no_earlier_proposal(tmp_path) -> None:
    world = SeededCompany()
    proposal = change(world, "1btc")
    world.recover("node2", tmp_path, COMPANY)
    world.wait(COOLDOWN_MS)
    assert (usual(world), world.ends(proposal, "node2")) == (
        [ONE, ONE, HALF],
        {("not-taken", "before-recovery")},
    )
    assert world.ends(change(world, "1btc", "node2"), "node0", "node1") == {("in-force", "unchanged")}
    assert usual(world) == [ONE] * 3


def test_the_audit_finds_amounts_that_were_raised_without_their_consents() -> None:
    world = SupplierWorld()
    proposal = world.propose_amounts({"usual": "1btc"})
    node = world.node("node1")

    def say(turn) -> None:
        node.policies.payees.decisions.end(world.dossier(proposal, "node1"), PayeeReport("in-force"), turn)

    world.perform("node1", node.visited(say, world.now, world.entropy()))
    assert [name for name, _ in blamed(audit_of(world))] == ["node1"]


def test_a_withheld_raise_does_not_undo_the_later_lowering():
    world = SupplierWorld(t=3, n=5)
    key, raised = world.made_up_amounts("ann", world.parts({"usual": "1btc"}), "ben")
    world.withhold(key)
    world.push(raised, to=("node0",))
    world.wait(COOLDOWN_MS)
    assert usual(world) == [ONE] + [HALF] * 4
    down, lowered = world.made_up_amounts("ann", world.parts({"usual": "0.5btc"}), "ben")
    world.push(lowered)
    world.wait(COOLDOWN_MS)
    assert usual(world) == [HALF] * 5 and {s for s, _ in world.ends(down)} == {"in-force"}
    world.push(raised)
    world.wait(COOLDOWN_MS)
    assert usual(world) == [HALF] * 5


def test_a_withheld_first_proposal_does_not_undo_an_owner_s_tightening():
    world = SupplierWorld()
    _, dossier = world.made_up_amounts("ann", world.parts({"usual": "1btc"}), "ben")
    world.wait(HOUR_MS)
    world.propose_policy(
        "node1", COMPANY[: COMPANY.index("\ntests:")].replace("max: 2_000_000sat", "max: 1_000_000sat")
    )
    world.push(dossier)
    world.wait(COOLDOWN_MS)
    assert usual(world)[1] == HALF


def test_a_second_change_of_a_tier_is_refused_while_the_first_waits():
    world = SupplierWorld()
    first = world.propose_amounts({"usual": "1btc"})
    with pytest.raises(UsageError, match=f"assent refuse {first.hex()[:16]}"):
        world.propose_amounts({"usual.sum": "5btc"}, "node1")
    world.reply(first, "node1", yes=False)  # this ends it only there
    with pytest.raises(UsageError, match="still waits"):
        world.propose_amounts({"usual": "2btc"}, "node1")
    world.reply(first, "node0", yes=False)
    both = world.propose_amounts({"usual": "1btc", "usual.sum": "5btc"}, "node1")
    assert world.ends(both) == {("pending", "none")}


@pytest.mark.parametrize(("typed", "is_told"), [("0.1btc", True), ("1btc", False)])
def test_owners_are_told_that_they_can_lower_an_amount_at_once(typed, is_told):
    world = SupplierWorld()
    standing = world.seen_by("ann", world.propose_amounts({"usual": typed})).standing
    assert any("need not wait" in line for line in standing) is is_told


def test_a_suspended_treasurer_s_consent_is_marked():
    world = SupplierWorld()
    proposal = world.propose_amounts({"usual": "1btc"})
    world.reply(proposal, "ann", "cara")
    world.suspend("cara", "node1")
    world.suspend("ben", "node1")
    world.settle(11_000)
    shown = world.seen_by("ann", proposal)
    assert "consented: ann, cara (suspended at node1) and node0" in shown.standing
    assert shown.missing == ["1 more of role treasurer (too many are suspended)"]


def test_a_raise_yields_to_a_lowering_that_names_the_only_wallet():
    world = SupplierWorld()
    raised = world.propose_amounts({"usual": "1btc"})
    draft = Draft(Action.AMOUNTS, wallet_id=world.wallet.wallet_id, parts=world.parts({"usual.sum": "1btc"}))
    lowered = world.propose_to_all("node1", draft)
    for proposal in (raised, lowered):
        world.reply(proposal, "ann", "ben")
    world.wait(COOLDOWN_MS)
    assert world.ends(lowered) == IN_FORCE


def test_an_earlier_raise_does_not_beat_a_later_approved_lowering():
    world = SupplierWorld()
    world.stop("coord")
    raised = world.propose_amounts({"usual": "1btc"})
    lowered = world.propose_amounts({"usual": "0.1btc"}, "node1")
    world.restart("coord")
    world.settle(11_000)
    for key in (raised, lowered):
        world.reply(key, "ann", "ben")
    world.wait(COOLDOWN_MS)
    assert usual(world) == [sats(10_000_000)] * 3


def test_an_intern_s_idle_proposal_overtakes_nothing():
    world = SupplierWorld()
    [part] = world.parts({"usual": "1btc"})
    idle = replace(part, rows=tuple(PartRow(it.path, it.new, it.old) if it.new else it for it in part.rows))
    raised = world.propose_amounts({"usual": "1btc"})
    world.push(world.made_up_amounts("ivy", (idle,), after=(raised,))[1])
    world.reply(raised, "ann", "ben")
    world.wait(COOLDOWN_MS)
    assert world.ends(raised) == IN_FORCE


def test_a_proposal_that_a_treasurer_refused_blocks_nobody():
    world = SupplierWorld()
    world.propose_policy("node1", BARE.replace("fee_up_to: 200_000sat", "fee_up_to: 100_000sat"))
    world.wait(1_000)
    first = world.propose_amounts({"usual": "1btc"}, "node2")
    world.stop("node2")
    world.reply(first, "ann", yes=False)
    world.wait(20 * DAY_MS)
    assert world.ends(world.propose_amounts({"usual": "0.1btc"}), "node0") == IN_FORCE


def test_a_policy_set_under_a_fast_clock_cancels_no_later_proposal():
    class Skewed(SupplierWorld):
        ahead_ms = 0

        def clock(self, name):
            return Now(self.now.wall_ms + self.ahead_ms * (name == "node1"), self.now.monotonic_ms)

    world = Skewed()
    world.ahead_ms = 5 * 60_000
    world.perform(
        "node1",
        world.node("node1").visited(
            lambda turn: world.node("node1").policies.own.propose(
                Texts(BARE.replace("max: 2_000_000sat", "max: 1_000_000sat")), NO_WALLET, turn
            ),
            world.clock("node1"),
            world.entropy(),
        ),
    )
    world.ahead_ms = 0
    world.wait(60_000)
    assert world.ends(world.propose_amounts({"usual": "1btc"}), "node1") == {("pending", "none")}


def test_a_node_that_was_off_takes_no_raise_that_came_before_a_lowering():
    world = SupplierWorld()
    world.stop("node2")
    mixed = world.propose_amounts({"usual": "1btc", "fee.max": "500000sat"})
    world.reply(mixed, "ann", "ben")
    world.wait(COOLDOWN_MS)
    change(world, "0.5btc")
    change(world, "0.4btc")
    world.restart("node2")
    world.settle(11_000)
    world.wait(COOLDOWN_MS)
    assert (usual(world), world.ends(mixed, "node2")) == (
        [sats(40_000_000)] * 3,
        {("not-taken", "overtaken")},
    )


@pytest.mark.parametrize("is_refused", [False, True])
def test_a_late_node_does_not_drop_a_raise_that_the_others_have(is_refused):
    world = SupplierWorld()
    world.stop("node2")
    change(world, "1btc")
    world.restart("node2")
    world.settle(11_000)
    second = world.propose_amounts({"usual": "2btc"}, "node2")
    world.reply(second, "ann", "ben")
    if is_refused:
        world.reply(second, "cara", yes=False)
    world.wait(COOLDOWN_MS)
    assert usual(world) == [ONE, ONE, ONE if is_refused else TWO]
    assert world.asked("node0") == ([] if is_refused else [second]), (
        "it shows an amount that node0 no longer has"
    )


def test_a_withheld_lowering_does_not_undo_a_raise_that_names_it():
    world = SupplierWorld()
    key, lowered = world.made_up_amounts("ann", world.parts({"usual": "1000sat"}), "ben")
    world.withhold(key)
    world.push(lowered, to=("node0",))
    change(world, "1btc")
    assert usual(world) == [ONE, HALF, HALF]
    world.reply(world.asked("node1")[0], "node1")
    world.wait(100 * DAY_MS)
    world.snapshot("node1")
    world.restart("node1")
    world.push(lowered)
    assert usual(world) == [ONE, ONE, sats(1_000)]


def test_a_proposal_for_the_default_policy_blocks_no_wallet_with_its_own():
    world = SupplierWorld(BARE)
    second = world.make_wallet(1, "second").wallet_id
    for node in world.node_names:
        world.propose_policy(node, BARE.replace("max: 2_000_000sat", "max: 1_000_000sat"), second)
    assert second in world.node("node0").policies.profiles.kept
    world.propose_amounts({"usual": "1btc"})
    draft = Draft(Action.AMOUNTS, wallet_id=second, parts=world.parts({"usual": "0.1btc"}))
    assert world.ends(world.propose_to_all("node0", draft), "node0") == IN_FORCE

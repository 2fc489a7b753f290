"""A waiting looser policy outlasts a tightening and keeps it, or else the owner is told that it has ended."""

from pathlib import Path

import pytest
from btclib.b32 import address_from_witness
from worlds.changing import HOUR_MS, ChangingWorld
from worlds.rejecting import hand
from worlds.suppliers import COMPANY, SupplierWorld

from cluster.admin.policy.payee_views import shown_at_node
from cluster.io.settings.payees import with_payee, without_payee
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Answer, PolicyProposed
from policy.profile.payee_lists import packed, payees_digest

OLD, NEW = (address_from_witness(0, bytes([number]) * 32, "regtest") for number in (1, 2))
SOLO = with_payee((Path(__file__).parents[4] / "configs/solo.yaml").read_text(), "friends", OLD, "baker")


def allowed(text):
    return with_payee(text, "friends", NEW, "mill")


def disallowed(text):
    return without_payee(text, "friends", OLD.__eq__)


def edit(old, new):
    assert old in SOLO
    return lambda text: text.replace(old, new, 1)


lowered = edit("sent_up_to: 200_000sat", "sent_up_to: 100_000sat")
raised = edit("sent_up_to: 200_000sat", "sent_up_to: 300_000sat")


def text_of(world):
    return world.node("node0").policies.profiles.in_force(NO_WALLET).text


def waiting(loosen, policy=SOLO):
    world = ChangingWorld(policy)
    world.propose_policy("node0", loosen(policy))
    world.wait(47 * HOUR_MS)
    return world, world.pending().terms.id


@pytest.mark.parametrize(
    ("loosen", "tighten"),
    [
        (allowed, lowered),
        (allowed, disallowed),
        (raised, disallowed),
        (edit("sum: 1_000_000sat", "sum: 2_000_000sat"), lowered),
        (allowed, edit("# A looser policy", "# A looser one")),
    ],
)
def test_both_changes_hold_with_their_comments_and_the_cooldown_goes_on(loosen, tighten):
    world, change_id = waiting(loosen)
    assert not world.node("node0").policies.own.ended_by(Texts(tighten(SOLO)), NO_WALLET)
    world.propose_policy("node0", tighten(SOLO))
    world.restart("node0")
    assert (text_of(world), world.pending().terms.id) == (tighten(SOLO), change_id)
    world.run(ms=20_000)
    world.wait(3 * HOUR_MS)
    assert text_of(world) == tighten(loosen(SOLO))
    assert world.heard("node1").state == "in-force"


def test_it_is_carried_over_several_tightenings_also_in_one_line():
    world, _ = waiting(edit("max: 1_000_000sat", "max: 2_000_000sat"))
    world.propose_policy("node0", lowered(SOLO))
    world.propose_policy("node0", lowered(SOLO).replace("max_rate: 2_000sat", "max_rate: 1_000sat"))
    world.wait(2 * HOUR_MS)
    assert all(part in text_of(world) for part in ("max: 2_000_000sat", "1_000sat/vB", "to: 100_000sat"))


def with_list(text):
    return text.replace("lists:\n", f"lists:\n  others: [{OLD}, {NEW}]\n").replace(
        "[friends, own]", "[friends, others, own]"
    )


@pytest.mark.parametrize(
    ("loosen", "tighten"),
    [
        (raised, lowered),
        (raised, edit("sent_up_to: 0.1btc", "sent_up_to: 250_000sat")),
        (edit("tiers:\n", "tiers:\n  - {name: first, when: {pays_only: anyone}, then: approve}\n"), lowered),
        (with_list, disallowed),
        (allowed, edit("cooldown: 48h", "cooldown: 48h, nodes: [role1]")),
        (lambda text: raised(disallowed(text)), lambda text: without_payee(text, "friends", "own".__eq__)),
    ],
    ids=["one value", "two tiers", "a new tier", "a removed payee", "the consents", "one list"],
)
def test_a_change_that_might_undo_the_tightening_ends_and_is_named(loosen, tighten):
    world, change_id = waiting(loosen)
    own = world.node("node0").policies.own
    assert own.ended_by(Texts(tighten(SOLO)), NO_WALLET) == [world.pending()]
    step = world.propose_policy("node0", tighten(SOLO))
    assert change_id in [notice.subject for notice in step.notify]
    world.wait(2 * HOUR_MS)
    assert (text_of(world), own.ended[change_id].code) == (tighten(SOLO), "overtaken")


def test_it_is_not_carried_to_something_looser_than_was_proposed():
    world, change_id = waiting(raised)
    world.adopt("node0", allowed(SOLO))
    world.wait(2 * HOUR_MS)
    assert world.node("node0").policies.own.ended[change_id].code == "overtaken"


def test_a_policy_with_a_payee_file_is_still_carried_after_a_snapshot():
    data = packed([b"\x00\x14" + b"\x01" * 20])
    files = ((payees_digest(data), data),)
    policy = SOLO.replace(f"- {OLD}", f"- file:staff.csv#{payees_digest(data).hex()}")
    world = ChangingWorld(SOLO)
    world.answer("node0", PolicyProposed(policy, NO_WALLET, "", files))
    world.wait(49 * HOUR_MS)
    world.propose_policy("node0", allowed(policy))
    world.propose_policy("node0", lowered(policy))
    world.snapshot("node0")
    world.restart("node0")
    world.run(ms=20_000)
    world.wait(49 * HOUR_MS)
    assert text_of(world) == lowered(allowed(policy))


@pytest.mark.parametrize(
    ("old", "new", "is_carried"),
    [("max: 2_000_000sat", "max: 3_000_000sat", True), ("sent_up_to: 0.5btc", "sent_up_to: 2btc", False)],
)
def test_the_approval_of_a_lowering_names_the_change_that_it_ends(old, new, is_carried):
    world = SupplierWorld()
    world.propose_policy("node1", COMPANY.replace(old, new))
    own = world.node("node1").policies.own
    change_id = own.pending[NO_WALLET].terms.id
    lowering = world.propose_amounts({"usual": "0.1btc"})
    world.settle()
    [shown] = shown_at_node(world.node("node1"), world.now.wall_ms, lowering.hex())
    assert any(change_id.hex()[:16] in line for line in shown.warnings) != is_carried
    world.reply(lowering, "ann", "ben")
    world.settle()
    assert "sent_up_to: 0.5btc" not in world.text("node1")
    assert bool(own.find(change_id)) == is_carried


def test_a_second_approval_right_after_a_lowering_keeps_the_lowering():
    world = SupplierWorld()
    own = world.node("node1").policies.own
    own.is_offline = True
    world.propose_policy("node1", COMPANY.replace("max: 2_000_000sat", "max: 3_000_000sat"))
    change_id = own.pending[NO_WALLET].terms.id
    world.push([world.signed(who, StatementKind.CONSENT, change_id) for who in ("ann", "ben")])
    world.wait(49 * HOUR_MS)
    _, lowering = world.made_up_amounts("ann", world.parts({"usual": "1000sat"}), "ben")
    hand(world, "node1", *lowering)
    world.answer("node1", Answer(change_id, True))
    assert ("max: 3_000_000sat" in world.text("node1"), world.usual("node1")) == (True, [1_000])

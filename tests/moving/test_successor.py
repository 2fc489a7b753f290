"""`assent wallet move` makes one successor, like the old wallet, and gives no key to whom it must not."""

from __future__ import annotations

import pytest
from worlds.homely import PASS
from worlds.members import DAY_MS

from cluster.signer.node.owner_commands import Answer

MOVE = ("wallet", "move", "--fee", "2sat/vB")
BRIEFLY = (*MOVE, "--timeout", "20s")
HEIR = (
    "heir="
    "tpubD6NzVbkrYhZ4XDic9EBkc8B26k9kAcmxPHWNRpcY1H8UfMZ5UCeW3hwY6pGhqrXHUZz37LBajBmEzNt1VfAoQ8pDJemZPiGc3aJfyprYdnC"
)


def holders(world, name="savings-2"):
    return [world.roster.name_of(member.identity) for member in world.wallets[name].charter.members]


def proposals(world):
    return [keygen.charter.name for keygen in world.coordinator.keygen.makings.values()]


def code(result):
    return result["error"]["code"]


def test_a_repeat_resumes_the_key_generation(solo):
    solo.agreeing = {"home"}
    for options in (("--exclude", "phone"), (), ("--exclude", "phone", "--start-over")):
        assert code(solo(*BRIEFLY, *options, fails=5)) == "keygen-waiting"
    solo.agreeing = {"home", "spare"}
    assert solo(*MOVE)["done"]
    assert (proposals(solo), holders(solo)) == (["savings", "savings-2"], ["home", "spare"])


@pytest.mark.parametrize("ending", ["declined", "expired"])
def test_an_excluded_node_stays_out_after_a_failed_proposal(solo, ending):
    solo.agreeing = set()
    solo(*BRIEFLY, "--exclude", "phone", "--name", "safe", fails=5)
    if ending == "declined":
        solo.answer("home", Answer(list(solo.coordinator.keygen.makings)[-1], False))
    solo.wait(0 if ending == "declined" else 2 * DAY_MS)
    assert code(solo(*BRIEFLY, fails=4)) == f"keygen-{ending}"
    solo.agreeing = {"home", "phone", "spare"}
    assert solo(*MOVE)["successor"] == "safe"
    assert holders(solo, "safe") == ["home", "spare"]


def test_other_options_make_a_second_successor_only_with_start_over(solo):
    solo.agreeing = {"home", "spare"}
    solo.earn(5_000_000)
    solo(*BRIEFLY, fails=5)
    for options in (
        ("--exclude", "phone"),
        ("--name", "other"),
        ("--threshold", "3"),
        ("--scheme", "musig2"),
    ):
        error = solo(*MOVE, *options, fails=3)["error"]
        assert error["code"] == "move-differs" and "leave out the options" in error["text"]
    assert proposals(solo) == ["savings", "savings-2"]
    result = solo(*MOVE, "--exclude", "phone", "--start-over")
    assert (result["done"], result["default"], holders(solo, "savings-3")) == (
        True,
        "savings-3",
        ["home", "spare"],
    )


def test_a_wallet_with_the_successors_name_is_used_only_if_named(solo):
    solo.create(name="savings-2")
    solo.earn(5_000_000)
    assert code(solo(*MOVE, fails=3)) == "ambiguous-wallet"
    assert code(solo(*MOVE, "--wallet", "savings", fails=3)) == "successor-name-taken"
    assert code(solo(*MOVE, "--to", "savings-2", "--exclude", "phone", fails=2)) == "invalid-successor"
    assert code(solo(*MOVE, "--wallet", "savings", "--to", "savings", fails=2)) == "invalid-successor"
    handed_out = solo("receive", "--wallet", "savings-2")["address"]
    result = solo(*MOVE, "--to", "savings-2")
    assert result["done"]
    assert result["address"] not in (handed_out, solo("receive")["address"])
    assert code(solo(*MOVE, "--wallet", "savings-2", "--to", "savings", fails=2)) == "invalid-successor"
    assert proposals(solo) == ["savings", "savings-2"]


def test_a_successor_moves_on_only_if_named_and_late_deposits_follow(solo):
    solo(*MOVE)
    assert solo(*MOVE, "--wallet", "savings-2")["default"] == "savings-3"
    solo.earn(5_000_000)
    error = solo(*MOVE, "--wallet", "savings", fails=3)["error"]
    assert error["code"] == "move-differs" and "leave out" not in error["text"]
    result = solo(*MOVE, "--wallet", "savings", "--to", "savings-3", "--start-over")
    assert (result["done"], len(result["parts"])) == (True, 1)


def test_bad_options_propose_nothing(solo):
    for options, expected in (
        (("--exclude", "phnoe"), "unknown-node"),
        (("--include", "office"), "unknown-node"),
        (("--exclude", "phone", "--include", "phone"), "conflicting-options"),
        (("--exclude", "phone", "--exclude", "spare"), "invalid-threshold"),
        (("--threshold", "4"), "invalid-threshold"),
        (("--to", "savings", "--threshold", "2"), "conflicting-options"),
        (("--name", "Savings"), "invalid-name"),
        (("--drop-leaf", "none"), "unknown-leaf"),
        (("--leaf", "none"), "unknown-leaf"),
        (("--up-to", "1sat"), "invalid-amount"),
    ):
        assert code(solo(*MOVE, *options, fails=2)) == expected, options
    assert proposals(solo) == ["savings"]


def test_a_tree_keeps_its_scheme_favourite_and_leaves(started):
    world = started("company")
    leaves = (
        "inheritance=and_v(v:pk(heir),older(52560))",
        "board=and_v(v:multi_a(2,audit,home,spare),older(1000))",
        "pair=and_v(v:pk(musig(audit,office)),older(2000))",
    )
    shape = ("--scheme", "musig2", "--favourite", "home,office,spare", "--heir", HEIR)
    world.create(*shape, *(word for leaf in leaves for word in ("--leaf", leaf)))
    world.earn(5_000_000)
    world.lose("audit")
    world.approving = {"tara", "theo"}
    assert code(world(*MOVE, "--exclude", "audit", fails=2)) == "leaf-not-movable"
    assert world(*MOVE, "--exclude", "audit", "--drop-leaf", "pair")["done"]
    charter, names = world.wallets["savings-2"].charter, [*holders(world), "heir"]
    assert (charter.scheme, charter.t, charter.n) == ("musig2", 3, 4)
    assert {names[index] for index in charter.favourite} == {"home", "office", "spare"}
    assert [
        (leaf.name, leaf.needed, leaf.older, {names[i] for i in leaf.keys}) for leaf in charter.leaves
    ] == [
        ("inheritance", 1, 52560, {"heir"}),
        ("board", 2, 1000, {"home", "spare"}),
    ]


def test_a_wallet_that_needs_a_lost_node_moves_by_its_recovery_leaf(started):
    world = started("solo")
    world.create(
        "--scheme", "musig2", "--leaf", "two=and_v(v:multi_a(2,home,phone,spare),older(3))", threshold=3
    )
    for name, text in world.policies.items():
        world.adopt(name, f"{text}leaves: [two]\n")
    world.earn(5_000_000)
    world.lose("phone")
    world.approving = {"home", "spare"}
    move = (*MOVE, "--exclude", "phone", "--scheme", "frost", "--threshold", "2", "--leaf", "two")
    assert "timelock" in world(*move, "--wait", "0s", fails=5)["error"]["text"]
    for _ in range(2):
        world.bitcoin.confirm()
    assert world(*move)["parts"][0]["attempts"][0]["leaf"] == "two"


def test_a_co_signer_is_never_dropped_silently(started):
    world = started("solo")
    world.create("--scheme", "musig2", "--cosigner", HEIR)
    assert code(world(*MOVE, "--scheme", "frost", fails=2)) == "invalid-charter"
    assert world(*MOVE, "--scheme", "frost", "--exclude", "heir")["done"]
    assert world.wallets["savings-2"].charter.outsiders == ()


def test_taking_a_successor_that_the_client_already_has_says_so(solo):
    solo(*MOVE)
    for name, text in (("savings-2", "already has wallet savings-2"), ("typo", "list no wallet typo")):
        error = solo("wallet", "take", name, *PASS, fails=2)["error"]
        assert error["code"] == "unknown-wallet" and text in error["text"]


def test_a_lock_that_has_passed_is_not_copied_to_the_successor(started):
    world = started("solo")
    world.create(
        "--heir", HEIR, "--leaf", f"late=and_v(v:pk(heir),after({world.now.wall_ms // 1000 + 3_600}))"
    )
    world.earn(5_000_000)
    world.approving = {"home", "spare"}
    world.wait(DAY_MS)
    error = world(*MOVE, fails=2)["error"]
    assert (error["code"], proposals(world)) == ("leaf-not-movable", ["savings"])
    assert "--drop-leaf" in error["text"]
    assert world(*MOVE, "--drop-leaf", "late")["done"]


def test_the_coins_of_a_passed_lock_move_into_a_wallet_with_a_later_one(started):
    world, leaf = started("solo"), "late=and_v(v:pk(heir),after({}))"
    world.create("--heir", HEIR, "--leaf", leaf.format(world.now.wall_ms // 1000 + 3_600))
    world.earn(5_000_000)
    world.approving = {"home", "spare"}
    world.wait(DAY_MS)
    world.create("--heir", HEIR, "--leaf", leaf.format("2037-01-31"), name="later")
    assert world(*MOVE, "--wallet", "savings", "--to", "later")["done"]
    assert not any(world("balance", "--wallet", name)["leaf_warnings"] for name in ("savings", "later"))


def test_the_ready_policy_lets_the_owner_restart_a_relative_lock(started):
    world = started("solo")
    world.create("--heir", HEIR, "--leaf", "late=and_v(v:pk(heir),older(5000))")
    world.earn(500_000_000)
    world.approving = {"home", "spare"}
    for _ in range(700):
        world.bitcoin.confirm()
    assert world("balance")["leaf_warnings"]
    world("pay", "--all", world("receive")["address"], "--wallet", "savings", "--fee", "2sat/vB")
    assert not world("balance")["leaf_warnings"]

"""A cancellation binds a node that hears it only after its author has left, if two nodes vouch for it."""

import pytest
from worlds.boards import act
from worlds.suppliers import COOLDOWN_MS, DAY_MS, SupplierWorld, with_rule

from cluster.protocol.board.vetoes import vouch, vouched_cancellers
from cluster.protocol.messages.changes.board import NEVER, StatementKind
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.roster.roster import Roster, Standing
from cluster.signer.node.owner_commands import Answer

POLICY = with_rule("cooldown: 48h, cancel: [treasurer, any-node]")
LOOSER = POLICY.replace("cooldown: 48h", "cooldown: 47h")


def loosen_and_go_off(world):
    world.propose_policy("node2", LOOSER)
    world.settle()
    [pending] = world.node("node2").policies.own.pending.values()
    world.stop("node2")
    return pending.terms.id


def remove(world, member):
    world.vote(world.propose_members("ann", world.edits(removed=[member])), "ben", "node0", "node1")
    world.wait(20 * DAY_MS)
    assert world.node("node0").roster.standing(world.key(member)).is_gone


def come_back(world):
    world.carry("node0", "node2")
    world.settle(30_000)
    world.wait(COOLDOWN_MS)


@pytest.mark.parametrize("vouchers", [(), ("node0",), ("node0", "node1")])
def test_a_removed_approvers_veto_of_a_looser_policy_needs_two_nodes(vouchers):
    world = SupplierWorld(POLICY)
    change_id = loosen_and_go_off(world)
    remove(world, "cara")
    world.push([world.signed("cara", StatementKind.CANCELLATION, change_id)], to=("node0",))
    for name in vouchers:
        board = world.node(name).board
        act(world, name, lambda turn, board=board: vouch(board, change_id, world.key("cara"), NEVER, turn))
    world.settle()
    come_back(world)
    assert world.text("node2") == (POLICY if len(vouchers) == 2 else LOOSER)


def test_a_veto_of_a_looser_policy_outlasts_its_author():
    world = SupplierWorld(POLICY)
    change_id = loosen_and_go_off(world)
    world.push([world.signed("cara", StatementKind.CANCELLATION, change_id)], to=("node0",))
    remove(world, "cara")
    come_back(world)
    assert world.text("node2") == POLICY
    assert world.node("node2").policies.own.ended[change_id].by == world.key("cara")


@pytest.mark.parametrize(("gone", "counts"), [(["node1"], True), (["node0", "node1"], False)])
def test_a_node_that_has_left_is_a_witness_only_beside_a_member(gone, counts, monkeypatch):
    world = SupplierWorld(POLICY)
    change_id = loosen_and_go_off(world)
    world.answer("node1", Answer(change_id, False))
    world.settle()
    keys = set(map(world.key, gone))
    monkeypatch.setattr(
        Roster,
        "standing",
        lambda roster, who, wallet_id=None: (
            Standing.REMOVED if who in keys and wallet_id else Standing.MEMBER
        ),
    )
    vouched = vouched_cancellers(world.coordinator.board, change_id, NO_WALLET)
    assert vouched == [world.key("node1")] * counts


def test_a_veto_of_a_payee_needs_no_report_which_might_come_after_the_cooldown():
    world = SupplierWorld()
    payee = world.propose_payee()
    world.reply(payee, "ben")
    world.stop("node2")
    world.reply(payee, "cara", yes=False)
    remove(world, "cara")
    board = world.coordinator.board
    for report in board.on(StatementKind.REPORT, payee):
        board._remove(report)
    world.withhold(payee)
    come_back(world)
    assert (world.epochs(), world.listing()) == ({2}, set())

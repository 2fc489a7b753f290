"""A proposed payee together with a freeze, a rescue, a channel wallet, a new node and a recovery."""

from __future__ import annotations

import pytest
from worlds.audited_worlds import audit_of, blamed
from worlds.channel_members import Nodes
from worlds.members import MemberWorld
from worlds.rescuing import RescueWorld, gathered
from worlds.seeded_company import SeededCompany
from worlds.spends import RESCUE, STRANGER, payment
from worlds.suppliers import (
    ACME,
    COMPANY,
    COOLDOWN_MS,
    DAY_MS,
    OTHER,
    PEOPLE,
    Proposing,
    SupplierWorld,
    with_rule,
)
from worlds.twins import unlike

from cluster.admin.policy.payee_views import shown_at_approver, shown_at_node
from cluster.errors import StateError
from cluster.protocol.board.payee_names import added_names, added_payees
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import PayeeReport
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.table import note
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Freeze, QuarantineEnded, Thaw


class RescuedCompany(Proposing, RescueWorld, MemberWorld):
    pass


class ChannelCompany(Proposing, Nodes):
    settle, wait = MemberWorld.settle, MemberWorld.wait


def names_at(world, node: str) -> dict[str, str]:
    """Return the names that `assent pay` learns on a node's device."""
    [wallet] = world.node(node).keygen.wallets.values()
    return added_names(world.node(node).board, wallet.charter)


def names_at_client(world) -> dict[str, str]:
    return world.names()


def test_a_frozen_wallet_pays_an_added_payee_only_after_the_thaw() -> None:
    world = SupplierWorld()
    for name in world.node_names:
        world.answer(name, Freeze(world.wallet.wallet_id))
    world.add()
    assert (world.listing(), world.is_paid_unasked()) == (world.everyone, False)
    for name in world.node_names:
        world.answer(name, Thaw(world.wallet.wallet_id))
    assert world.is_paid_unasked()


def test_a_rescue_works_beside_a_pending_payee() -> None:
    policy = COMPANY + f'rescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}\n'
    world = RescuedCompany(policy, people=PEOPLE)
    wallet = world.make_wallet()
    world.reply(world.propose_payee("ann"), "ben")
    for name in ("coord", "client", "node2"):
        world.stop(name)
    world.open("node0", "node0", "node1")
    for name in ("node0", "node1"):
        world.answer(name, QuarantineEnded())
    rescue = gathered(world, wallet)
    for name in ("node0", "node1"):
        rescue.answer(name)
    assert rescue.state == "final"


def test_a_node_with_a_channel_wallet_adds_an_address_and_a_lightning_node() -> None:
    world = ChannelCompany()
    for name in world.node_names:
        world.adopt(name, with_rule("nodes: [role0, role1], cooldown: 48h"))
    world.make_channel_wallet()
    lightning = "node:0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"
    made = [world.propose_payee("node0", to, "") for to in (ACME, lightning)]
    for payee_id in made:
        world.reply(payee_id, "node1")
    world.wait(COOLDOWN_MS)
    assert [world.ends(payee_id) for payee_id in made] == [{("in-force", "none")}] * 2


def test_a_node_that_joins_months_later_learns_the_names_and_adds_no_payee() -> None:
    world = SeededCompany()
    world.add()
    world.wait(100 * DAY_MS)
    edits = world.node_edits("node0", world.new_node("office"), t=3)
    world.change_nodes(edits, COMPANY, "node0", "node1", "node2", "ann", "ben")
    assert (names_at(world, "office"), "office" in world.listing()) == ({ACME: "acme"}, False)
    world.snapshot("office")
    world.restart("office")
    assert names_at(world, "office") == {ACME: "acme"}


@pytest.mark.parametrize("later_ms", [0, 100 * DAY_MS])
def test_recovered_nodes_know_the_names_and_report_a_later_removal(tmp_path, later_ms: int) -> None:
    world = SeededCompany()
    world.add()
    world.wait(later_ms)
    for name in ("node1", "node2"):
        world.recover(name, tmp_path, world.text(name))
    assert names_at(world, "node1") == names_at_client(world) == {ACME: "acme"}
    assert not [finding for finding in blamed(audit_of(world)) if "payee" in finding[1]]
    for name in world.node_names:
        world.propose_policy(name, COMPANY)
    world.settle(6_000)
    assert names_at_client(world) == {}
    world.add(OTHER, "acme")
    assert names_at_client(world) == {OTHER: "acme"}


def test_a_node_that_is_recovered_without_the_payee_withdraws_its_report(tmp_path) -> None:
    world = SeededCompany()
    payee_id = world.add()
    world.recover("node2", tmp_path, COMPANY)
    world.wait(COOLDOWN_MS)
    assert world.listing() == {"node0", "node1"}
    assert [node.state for node in world.seen_by("ann", payee_id).nodes] == [
        "in-force",
        "in-force",
        "not-taken",
    ]
    [payee] = added_payees(world.fetch("client").board)
    assert payee.dropped_at == {world.key("node2")}


def test_a_node_takes_no_report_in_its_own_name_for_a_proposal_that_it_would_remember() -> None:
    world = SupplierWorld()
    payee_id, dossier = world.made_up("ann")
    claim = world.signed("node0", StatementKind.REPORT, payee_id, PayeeReport("in-force"))
    world.push(dossier, [claim], to=("node0",))
    assert world.ends(payee_id, "node0") == {("pending", "none")}
    assert world.seen_by("ben", payee_id).nodes[0].state == "pending"


def test_an_old_payee_that_is_removed_while_no_coordinator_runs_loses_its_name() -> None:
    world = SupplierWorld()
    world.add()
    world.wait(100 * DAY_MS)
    world.stop("coord")
    for name in world.node_names:
        profiles = world.node(name).policies.profiles
        world.stop(name)
        entry = profiles.entry_of(Texts(COMPANY), NO_WALLET, at_ms=world.now.wall_ms, policy_ms=0)
        world.seats[name].disk.append(note(entry))
        world.restart(name)
    world.settle(11_000)
    world.restart("coord")
    world.settle(11_000)
    assert names_at_client(world) == {}
    world.add(OTHER, "acme")
    assert names_at_client(world) == {OTHER: "acme"}
    assert not unlike(world)


def test_a_payee_that_only_a_minority_takes_stays_in_the_inbox_of_those_who_may_cancel_it() -> None:
    world = SupplierWorld(t=2, n=5)
    for name in ("node2", "node3", "node4"):
        world.propose_policy(name, COMPANY.replace(", payees: suppliers", ""))
    payee_id = world.propose_payee("ann")
    world.reply(payee_id, "ben")
    [shown] = shown_at_approver(world.fetch("cara"), world.now.wall_ms)
    assert (shown.state, "cancel" in shown.can) == ("pending", True)
    assert world.propose_payee("ann") == payee_id


def test_a_node_that_cannot_load_the_code_says_so_once_signs_on_and_catches_up_after_a_restart() -> None:
    def fails():
        raise StateError("upgraded on disk", code="restart-needed")

    world = SupplierWorld(t=3, n=3)
    assert world.node("node0").policies.payees is None
    world.node("node0").parts.guard, perform, codes = fails, world.perform, []
    world.perform = lambda name, step: (codes.extend(it.code for it in step.notify), perform(name, step))
    payee_id = world.add()
    assert (codes.count("restart-needed"), world.listing()) == (1, {"node1", "node2"})
    view = world.request(world.wallet, payment(world.wallet, script=STRANGER))
    for name in ("ann", "ben"):
        world.look_up(name)
        world.says(name, view.subject.request_id, True)
    assert world.run(lambda: view.final is not None)
    world.restart("node0")
    world.settle(11_000)
    assert world.ends(payee_id, "node0") == {("pending", "none")}


def test_a_proposal_is_listed_on_every_device_while_any_nodes_part_is_open() -> None:
    world = SupplierWorld()

    def listed(who):
        wall_ms = world.now.wall_ms
        shown = shown_at_node(world.node(who), wall_ms) if who in world.node_names else None
        return [
            it.open_at for it in (shown_at_approver(world.fetch(who), wall_ms) if shown is None else shown)
        ]

    for change in (world.add, world.disallow):
        world.stop("node2")
        change()
        assert [listed(who) for who in ("node0", "node1", "ann", "cara")] == [[["node2"]]] * 4
        world.restart("node2")
        world.wait(60_000)
        world.wait(COOLDOWN_MS)
        assert [listed(who) for who in ("node0", "node2", "ann")] == [[]] * 3

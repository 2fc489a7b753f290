# tier: all
"""A node's log has the changes of its policies, payees, limits and members, and shows where it has a gap."""

from __future__ import annotations

from worlds import nodes
from worlds.node_logs import entries_in, requests_of, stored
from worlds.policed import FRIENDS, PolicedWorld
from worlds.quorums import Quorums
from worlds.suppliers import ACME, COMPANY, COOLDOWN_MS, SupplierWorld, address

from assent.cli.node_log.text import entry_lines
from cluster.protocol.members.nodes import Exit
from cluster.protocol.records.members import NodeJoined
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note
from cluster.protocol.wallets.charter import LeafPlan
from cluster.signer.node.owner_commands import Freeze, Thaw


def changes(world, root, node="node0"):
    """Return the entries after those of the set-up."""
    entries = entries_in(stored(world, root, node))
    assert [entry.kind for entry in entries[:3]] == ["members", "policy", "wallet"]
    return entries[3:]


def test_payees_and_limits_change_with_the_names_of_those_who_agreed(tmp_path):
    world = SupplierWorld()
    added = world.add()
    amounts = world.propose_amounts({"usual": "1btc"})
    world.reply(amounts, "ben", "cara")
    world.wait(COOLDOWN_MS)
    removed = world.disallow("cara")
    entries = changes(world, tmp_path)
    assert [(entry.kind, entry.id, entry.by) for entry in entries] == [
        ("payee-added", added.hex(), ("ann", "ben")),
        ("policy", added.hex(), ("ann", "ben")),
        ("limits", amounts.hex(), ("node0", "ben", "cara")),
        ("policy", amounts.hex(), ("node0", "ben", "cara")),
        ("policy", removed.hex(), ("cara",)),
        ("payee-removed", removed.hex(), ("cara",)),
        ("proposal-ended", added.hex(), ()),
    ]
    assert entries[0].details == (ACME,)
    assert any(line.startswith(f"added: {ACME} “acme”") for line in entries[1].details)
    assert "raised from" in entries[2].details[0]
    assert [entry.policy.version for entry in entries if entry.policy] == [2, 3, 4]


def test_a_suspended_approvers_consent_is_left_out_and_a_cancelled_proposal_changes_nothing(tmp_path):
    world = SupplierWorld()
    added = world.propose_payee()
    world.reply(added, "ben", "cara")
    world.suspend("ben", "node0")
    world.wait(COOLDOWN_MS)
    world.reply(world.propose_payee("ann", address(2), "other"), "cara", yes=False)
    suspension, payee, _, cancelled = changes(world, tmp_path)
    assert (suspension.kind, payee.by) == ("suspension", ("ann", "cara"))
    assert (cancelled.kind, cancelled.by) == ("proposal-ended", ())
    assert cancelled.summary.endswith("cancelled by cara")


def test_a_looser_policy_has_its_consents_and_a_stricter_one_has_none(tmp_path):
    world = SupplierWorld()
    world.propose_policy("node0", COMPANY.replace("sum: 5btc", "sum: 4btc"))
    world.propose_policy("node0", COMPANY.replace("sum: 5btc", "sum: 6btc"))
    world.run(ms=1_000)
    [pending] = world.node("node0").policies.own.pending.values()
    for person in ("ann", "cara"):
        world.answer_change(person, pending.terms.id, True)
        world.run(ms=1_000)
    world.wait(COOLDOWN_MS)
    stricter, looser = changes(world, tmp_path)
    assert (stricter.by, stricter.id, stricter.policy.version) == ((), None, 2)
    assert (looser.by, looser.id, looser.policy.version) == (
        ("node0", "ann", "cara"),
        pending.terms.id.hex(),
        3,
    )
    assert "600_000_000sat" in " ".join(looser.details)


def test_a_freeze_of_all_wallets_is_listed_with_each_wallet_that_it_reached(tmp_path):
    world = SupplierWorld()
    world.answer("node1", Freeze(bytes(32), everywhere_ms=3_600_000))
    world.run(ms=2_000)
    listed = [(it.summary.startswith("every wallet"), it.by) for it in changes(world, tmp_path)]
    assert listed == [(True, ("node1",)), (False, ("node1",))]


def test_freezes_and_recoveries_are_listed(tmp_path):
    world = SupplierWorld()
    world.answer("node1", Freeze(world.wallet.wallet_id, everywhere_ms=3_600_000))
    world.run(ms=2_000)
    world.answer("node1", Thaw(world.wallet.wallet_id))
    world.write("node0", note(RecoveredRecord(world.now.wall_ms, confirmed=False)))
    assert [(it.kind, it.by) for it in changes(world, tmp_path)] == [("freeze", ("node1",)), ("recovery", ())]
    assert [it.kind for it in changes(world, tmp_path, "node1")] == ["freeze", "thaw"]


def test_signers_keep_their_names_when_a_node_is_replaced(tmp_path):
    world = nodes.started()
    wallet = world.wallet
    before = world.signers(wallet, "node2")
    edits = world.node_edits("node1", world.new_node("heir", replaces="node0"), node0=Exit.LOST)
    world.stop("node0")
    world.change_nodes(edits, nodes.OPEN, "node1", "node2")
    assert world.is_final("node1", wallet)
    after = world.signers(wallet, "node2")
    assert (before, after) == ({"node0", "node1"}, {"heir", "node1"})
    # The successor has its predecessor's name.
    assert [set(it.reported_signers) for it in requests_of(world, tmp_path, "node1")] == [before, before]
    members, shares = (it for it in changes(world, tmp_path, "node1") if it.kind in {"members", "shares"})
    assert members.details[0].startswith("replace node node0 (LOST) with a new node node0")
    assert members.by == ("node1", "node2")
    assert "any 2 of" in shares.summary
    assert "joined" in [it.kind for it in entries_in(stored(world, tmp_path, "heir"))]


def test_a_node_that_joined_later_says_that_it_lacks_earlier_records(tmp_path):
    world = SupplierWorld()
    world.write("node0", note(NodeJoined(world.now.wall_ms)))
    assert [it.kind for it in changes(world, tmp_path)] == ["joined"]


def test_a_wallet_is_listed_with_its_recovery_leaves(tmp_path, monkeypatch):
    monkeypatch.setattr(PolicedWorld, "leaves", (LeafPlan("alone", "pk", (2,), 1, older=5),))
    world = PolicedWorld(FRIENDS)
    world.make_wallet()
    [leaf] = entries_in(stored(world, tmp_path))[2].details
    assert leaf.startswith("leaf alone: node2 alone can spend coins that are 5 blocks old")


def test_a_grant_is_listed_with_its_payment_and_its_end(tmp_path):
    quorums = Quorums(FRIENDS.replace("then: approve", "then: grant"))
    ids = [quorums.grant(node, 50_000, must_sign="role0") for node in ("node0", "node1")]
    assert quorums.pays(("node0", "node1"), quorums.psbt(20_000, 1))
    quorums.end("node0", ids[0])
    grant, paid, revoked = changes(quorums.world, tmp_path)
    assert (grant.kind, grant.by, revoked.kind) == ("grant", ("node0",), "grant-revoked")
    assert grant.id == paid.grant == revoked.id == ids[0].hex()
    assert "up to 50_000sat" in grant.summary


def test_a_proposed_name_cannot_start_a_row_of_the_terminal(tmp_path):
    world = SupplierWorld()
    name = "Acme of the north and of the south"
    world.add(name=name)
    rows = [row for entry in changes(world, tmp_path) for row in entry_lines(entry)]
    assert max(map(len, rows)) <= 80
    assert " UTC  the proposal" in rows[0]
    assert any(row.startswith("    + ") and "south”" in row for row in rows)

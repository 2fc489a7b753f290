# tier: all
"""What the commands say when a change of nodes follows an earlier one."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.controlled import cluster_at, code_of, shown
from worlds.members import DAY_MS
from worlds.nodes import OPEN, started

from assent.cli.commands import run
from assent.cli.member import commands
from assent.cli.member.answering import change_to_approve
from assent.cli.member.screens import change_text
from cluster.admin.members.member_checks import change_with
from cluster.admin.members.member_effects import effects
from cluster.admin.members.node_changes import node_change
from cluster.errors import UsageError
from cluster.io.settings.files import profile_of_text
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Edits


@pytest.fixture(scope="module")
def world():
    """The stolen node1 was replaced in `vault` only. Then both wallets get a node, which node2 has not approved."""
    world = started()
    world.make_wallet(1, "later")
    world.stop("node1")
    theft = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.STOLEN)
    theft = replace(theft, wallets=tuple(w for w in theft.wallets if w.origin.name == "vault"))
    world.theft = world.change_nodes(theft, OPEN, "node0", "node2").hex()
    growth, roster_store = (
        world.node_edits("node0", world.new_node("office"), t=3),
        world.roster_store("node0"),
    )
    known = {"later": {"node0": profile_of_text(OPEN)}}
    world.reviews = [
        effects(roster_store, growth, policies, now_ms=world.now.wall_ms) for policies in (known, {})
    ]
    world.warnings = node_change(roster_store, growth).warnings
    proposal = world.propose_members("node0", growth)
    world.vote(proposal, "new1")
    world.wait(15 * DAY_MS)
    world.growth = proposal.hex()
    return world


def test_a_change_that_is_open_again_says_why_and_keeps_its_own_holders(world):
    change = change_with(shown(world), world.theft)
    text = change_text(change)
    assert "this change chose any 2 of node0, node1, node2; a later change" in text
    assert "office" not in " ".join(change.lines)
    assert "gives wallet later; this change is already in force, and is listed because" in text
    assert (change.nodes.keys[0].t_after, len(change.nodes.keys[0].after)) == (2, 3)
    later = change_text(change_with(shown(world), world.growth))
    assert "will be held by node0, node1, node2, office" in later and "a later change" not in later
    assert change.nodes.is_overtaken and not change_with(shown(world), world.growth).nodes.is_overtaken


def run_at(world, seat, monkeypatch, *words):
    """Run a member command at a terminal, with a voter that can only read."""
    cluster = cluster_at(world, seat)
    voter = SimpleNamespace(
        roster_store=lambda: cluster.roster_store,
        shown=lambda: cluster.shown,
        origins=lambda: cluster.origins,
    )
    monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: True))
    monkeypatch.setattr(commands, "as_voter", lambda call: nullcontext(voter))
    return run(["member", *words])


def test_approve_passes_over_what_this_device_has_signed(world, monkeypatch, capsys):
    def stop(voter, edits):
        raise UsageError("stopped")

    monkeypatch.setattr("assent.cli.member.answering.review", stop)
    run_at(world, "node2", monkeypatch, "approve")
    assert f"change of members {world.growth[:16]}" in capsys.readouterr().err
    assert change_to_approve(shown(world, "node2"), world.theft[:8]).id == world.theft
    for seat in ("node0", "new1"):
        assert code_of(lambda seat=seat: change_to_approve(shown(world, seat), "")) == "unknown-id"


def test_several_open_changes_are_listed_by_their_first_edit(world):
    with pytest.raises(UsageError, match=r"\(add node office; \.\.\.\)") as raised:
        change_with(shown(world), "")
    assert len(str(raised.value)) < 200


def test_the_true_threshold_names_a_stolen_node_that_still_holds_a_share(world):
    note = "any 2 of node0, node2; the STOLEN node node1 also holds a valid share"
    for review, line in zip(world.reviews, ("true threshold", "nodes"), strict=True):
        by_name = {effect.wallet: effect for effect in review}
        assert f"{line}: {note}" in by_name["later"].before
        assert "valid share" not in " ".join((*by_name["vault"].before, *by_name["later"].after))
    assert any("thief's share of wallet later" in warning for warning in world.warnings)


def test_removing_a_node_ends_with_the_command_that_removes_its_client(monkeypatch, capsys):
    world = started()
    client = world.newcomer("desk", "client", name="office-client")
    edits = world.node_edits("node0", world.new_node("office"), others=Edits((client,)))
    world.change_nodes(edits, OPEN, "node0", "node1")
    monkeypatch.setattr("assent._device.members.node_changes.now", lambda: world.now)
    monkeypatch.setattr(commands, "propose", lambda call, *args, **more: call.output.talk("proposed"))
    assert run_at(world, "node0", monkeypatch, "remove", "office") == 0
    before, after = capsys.readouterr().err.split("proposed")
    assert "office-client" in before and "`assent member remove office-client`" in after
    assert run_at(world, "node0", monkeypatch, "remove", "office", "office-client") == 0
    assert "leaves" not in capsys.readouterr().err

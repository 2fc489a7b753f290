# tier: all
"""What the devices say at each stage of a resharing, and that following their advice ends each wait."""

import inspect
import re
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from msgspec import convert, to_builtins
from worlds.controlled import call, cluster_at, propose, shown
from worlds.members import DAY_MS
from worlds.nodes import OPEN, started

from assent._client.members.news import member_news
from assent._client.settings.service_config import NotifyConfig
from assent._device.members.node_changes import refreshment, removal_of
from assent._device.notifications.announcer import Announcer, _member_text
from assent._device.notifications.state import Announced
from assent.cli.member import commands
from assent.cli.member.screens import members_text
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.control.requests import FreezeWallet, ListWallets, ThawWallet
from cluster.admin.members import resharing_advice
from cluster.admin.members.member_views import members_shown
from cluster.admin.members.resharing_advice import for_absent
from cluster.protocol.members.dealing_statements import Contributed
from cluster.protocol.members.exchange import Offer
from cluster.protocol.members.limit import LIMIT
from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.changes.members import OtherRelease
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note
from cluster.signer.node.owner_commands import MembersImported


@pytest.fixture
def world():
    return started()


def newest(world, name="node0"):
    return shown(world, name).resharings[-1]


def advice(world, name="node0"):
    return " | ".join(newest(world, name).next_steps)


def carry_out(world, edits, *voters):
    world.vote(propose(world, edits), *voters)
    world.wait(15 * DAY_MS)
    world.settle(12_000)


def codes(world, name="node0"):
    return [news.code for news in member_news(shown(world, name)) if news.code.startswith("resharing")]


def test_a_change_is_called_done_only_once_the_leaving_node_has_acknowledged():
    world, told = started(2, 4), []
    known = Announced(0)

    def look(view):
        Announcer(SimpleNamespace(entry=NotifyConfig(), has_amounts=True), known, 0).tell_members(view)
        told[:] = [message.text for message in known.waiting if message.type == "resharing"]

    world.stop("node3")
    change = propose(world, removal_of(cluster_at(world), ["node3"]))
    assert (newest(world).stage, codes(world)) == ("approving", [])
    assert LIMIT in _member_text(shown(world).changes[0])
    look(shown(world))
    world.vote(change, "node1")
    world.wait(15 * DAY_MS)
    world.settle(12_000)
    view = shown(world)
    look(view)
    assert (newest(world).stage, newest(world).unacknowledged) == ("counts", ("node3",))
    assert "destroy no old seed phrase" in advice(world) and not re.search(r"\bdone\b", members_text(view))
    assert (
        codes(world) == ["resharing-unfinished"]
        and call(world, "node0", ListWallets()).wallets[0].is_resharing
    )
    assert [(m.name, m.left, m.holds) for m in view.former] == [("node3", "retired", ())]
    assert convert(to_builtins(view), MembersShown) == view

    world.restart("node3")
    world.settle(20_000)
    for _ in range(2):
        look(shown(world))
    assert (newest(world).stage, newest(world).share_epoch, codes(world)) == ("done", 2, [])
    assert "copy the new backup" in advice(world) and LIMIT not in members_text(shown(world))
    [wallet] = call(world, "node0", ListWallets()).wallets
    assert (wallet.t, wallet.n, wallet.share_epoch, wallet.is_resharing) == (2, 3, 2, False)
    assert ["is done" in text for text in told] == [False, True]
    assert not any(LIMIT in text for text in told)


def test_a_retired_node_that_never_acknowledges_can_be_called_lost():
    world = started(2, 4)
    world.stop("node3")
    carry_out(world, removal_of(cluster_at(world), ["node3"]), "node1")
    assert "--lost" in advice(world)
    carry_out(world, removal_of(cluster_at(world), ["node3"], Exit.LOST), "node1")
    assert [resharing.stage for resharing in shown(world).resharings] == ["done"]


def test_newcomers_that_never_come_are_named_and_the_advised_command_ends_the_wait(world):
    client = world.newcomer("office-client", "client")
    nodes = world.new_node("office"), world.new_node("shop")
    carry_out(world, world.node_edits("node0", *nodes, t=3, others=world.edits(client)), "node1")
    assert (newest(world).stage, newest(world).not_certified) == ("receiving", ("office", "shop"))
    assert "`assent member remove office shop --lost --threshold 2`" in advice(world)
    world.look_up("client")
    at_client = members_shown(world.roster_store("client")).resharings[-1]
    assert (at_client.holders, at_client.not_dealt, at_client.not_certified) == (
        newest(world).holders,
        (),
        (),
    )
    carry_out(world, removal_of(cluster_at(world), ["office", "shop"], Exit.LOST, t=2), "node1")
    assert (newest(world).stage, newest(world).holders.after) == ("done", ("node0", "node1", "node2"))


def test_a_dealer_is_told_that_its_owner_has_not_approved_or_that_the_wallet_is_frozen():
    world = started(3, 3)
    carry_out(world, refreshment(cluster_at(world)), "node1")
    assert (newest(world).stage, newest(world).not_dealt) == ("dealing", ("node2",))
    assert newest(world, "node2").hold == "unapproved" and "member approve" in advice(world)
    call(world, "node2", FreezeWallet("vault", 0))
    world.vote(bytes.fromhex(newest(world).changes[0]), "node2")
    assert newest(world, "node2").hold == "frozen" and "assent thaw" in advice(world, "node2")
    call(world, "node2", ThawWallet("vault"), as_owner=True)
    world.settle(12_000)
    assert newest(world).stage == "done"


def test_a_node_that_has_lost_records_is_sent_to_new_words(world, monkeypatch):
    world.seats["node2"].disk.append(note(RecoveredRecord(world.now.wall_ms, False)))
    world.restart("node2")
    world.settle(6_000)
    change = propose(world, refreshment(cluster_at(world)))
    assert "--new-words" in advice(world, "node2")
    world.vote(change, "node1")
    world.wait(15 * DAY_MS)
    world.settle(12_000)
    assert [(declined.node, declined.reason) for declined in newest(world).declined] == [("node2", "forgot")]
    assert "`assent member replace node2 --new-words`" in advice(world) and codes(world) == [
        "resharing-stuck"
    ]
    assert newest(world).own_steps == ()
    monkeypatch.setitem(resharing_advice._HOLDS, "forgot", "renew {node}")
    assert newest(world, "node2").own_steps == ("renew node2",)


def test_too_few_dealers_are_a_dead_end_that_points_to_a_move():
    world = started(3, 3)
    world.stop("node2")
    carry_out(world, world.node_edits("node0", t=2, node2=Exit.LOST), "node1")
    assert newest(world).failed and "wallet move" in advice(world) and codes(world) == ["resharing-stuck"]
    assert [(member.name, member.kept_in) for member in shown(world).former] == [("node2", ("vault",))]


def test_a_liar_is_named_with_the_command_that_replaces_it():
    world = started(3, 3)
    carry_out(world, refreshment(cluster_at(world)), "node1")
    [topic] = world.roster_store("node0").dealings.attempts
    lie = world.roster_store("node0").history.signatures.statement(
        Contributed(topic, b"x"), world.seats["node2"].identity
    )
    world.answer("node0", MembersImported(Offer((), (lie,))))
    assert [liar.node for liar in newest(world).liars] == ["node2"] and newest(world).failed
    assert "`assent member replace node2 --stolen`" in advice(world)


def test_a_node_of_another_release_is_named(world):
    world.stop("node2")
    carry_out(world, refreshment(cluster_at(world)), "node1")
    assert newest(world).not_certified == ("node2",) and "upgrade" not in advice(world)
    world.node("node0").members.sync.reported[world.key("coord")] = (OtherRelease(world.key("node2"), 1),)
    assert "another release runs on node2" in advice(world)


def test_a_successor_is_told_from_the_node_whose_name_it_has(world):
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.LOST)
    world.change_nodes(edits, OPEN, "node0", "node2")
    view = shown(world)
    assert [(m.name, m.holds) for m in view.members if m.identity == world.key("new1").hex()] == [
        ("node1", ("vault",))
    ]
    assert [(m.identity, m.left) for m in view.former] == [(world.key("node1").hex(), "lost")]
    assert removal_of(cluster_at(world), ["node1 (old)"], Exit.STOLEN).stolen == (world.key("node1"),)
    assert removal_of(cluster_at(world), ["node1"], Exit.STOLEN).stolen == (world.key("new1"),)


def test_a_stolen_node_is_not_waited_for_and_a_newcomer_is_not_asked_about_its_own_change(world):
    world.stop("node1")
    nodes = world.new_node("new1", replaces="node1"), world.new_node("office")
    change = propose(world, world.node_edits("node0", *nodes, node1=Exit.STOLEN))
    assert shown(world).changes[0].waits_for[0].endswith("owners: node2")
    world.vote(change, "node2")
    world.wait(15 * DAY_MS)
    world.admit_node("new1", OPEN)
    assert [change.needs_answer for change in shown(world, "new1").changes] == [False]


def test_a_node_that_has_left_the_roster_can_still_approve_in_order_to_deal(monkeypatch):
    world = started(3, 3)
    carry_out(world, removal_of(cluster_at(world), ["node2"], t=2), "node1")
    [change] = shown(world, "node2").changes
    assert shown(world, "node2").removed and change.needs_answer
    voter = SimpleNamespace(
        shown=lambda: shown(world, "node2"),
        roster_store=lambda: world.roster_store("node2"),
        answer=lambda proposal_id, yes: world.vote(proposal_id, "node2"),
    )
    monkeypatch.setattr(commands, "as_voter", lambda call: nullcontext(voter))
    monkeypatch.setattr("assent.cli.member.answering.report_outcome", lambda *args: None)
    command = SimpleNamespace(output=SimpleNamespace(talk=lambda *args: None))
    approve = inspect.unwrap(commands.approve.callback)
    approve(command, typed_id=change.id, words="", accept_unreviewed=False, yes=True)
    world.settle(20_000)
    assert (newest(world).stage, newest(world).holders.after) == ("done", ("node0", "node1"))


@pytest.mark.parametrize(("newcomers", "hints"), [((), 0), (("home",), 1), (("home", "phone"), 0)])
def test_no_hint_removes_newcomers_that_a_wallet_cannot_do_without(newcomers, hints):
    nodes = ("home", "phone", "offline")
    holders = SimpleNamespace(after=nodes, t_before=2, t_after=2)
    assert len(list(for_absent(newcomers, holders))) == hints

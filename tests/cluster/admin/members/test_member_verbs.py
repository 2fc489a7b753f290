"""A node's control requests about members, and the view that every device builds."""

import json

import pytest
from worlds.controlled import call, code_of, shown
from worlds.members import DAY_MS, HOUR_MS, MemberWorld
from worlds.world import World

from assent._device.members.reviewing import companions, successors
from assent.cli.commands import run
from assent.node import Node
from cluster.admin.control import member_requests as requests
from cluster.admin.control.requests import Decide
from cluster.admin.members.member_checks import change_with, removal, resumption
from cluster.admin.members.member_files import roster_store_of, write_members_file
from cluster.admin.members.member_views import members_shown
from cluster.coordinator.awaited import awaited
from cluster.errors import UsageError
from cluster.protocol.messages.changes.members import OtherRelease
from cluster.protocol.messages.codec import encode

COMPANY = """\
schema: 1
name: company
network: regtest
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers:
  - {name: treasurers, when: {pays_only: anyone}, then: {ask: {people: {treasurer: 2}}}}
change: {people: {treasurer: 2}, cooldown: 48h}
"""


@pytest.fixture
def world():
    world = MemberWorld(COMPANY, people=dict.fromkeys(("ann", "ben", "eve"), ("treasurer",)))
    world.make_wallet()
    world.settle()
    return world


def remove(world, *names):
    edits = encode(removal(shown(world), names))
    return bytes.fromhex(call(world, "node0", requests.ProposeMembers(edits), as_owner=True).id)


def test_only_the_passphrase_proposes_and_approves_but_anybody_at_the_socket_refuses(world):
    edits = encode(world.edits(removed=["ben"]))
    assert (
        code_of(lambda: call(world, "node0", requests.ProposeMembers(edits), token="00"))
        == "challenge-expired"
    )
    change = remove(world, "ben")
    approval = requests.AnswerMembers(change, True)
    assert code_of(lambda: call(world, "node1", approval, token="00")) == "challenge-expired"
    assert (
        code_of(lambda: call(world, "node1", Decide(change, True), as_owner=True)) == "command-not-applicable"
    )
    assert shown(world).changes[0].approved == ("node0",)
    call(world, "node2", requests.AnswerMembers(change, False))
    assert call(world, "node1", approval, as_owner=True).suspended == ("ben",)
    [listed] = shown(world).changes
    assert (listed.approved, listed.refused) == (("node0", "node1"), ("node2",))
    assert "node2 refused it" in listed.delay.reasons
    assert 0 < 14 * DAY_MS - listed.delay.wait_ms < HOUR_MS


def test_a_program_at_the_socket_cannot_suspend_anybody_without_the_passphrase(world):
    suspension = requests.SuspendMember(world.key("ben"))
    assert code_of(lambda: call(world, "node0", suspension, token="00")) == "challenge-expired"
    assert shown(world).suspended == ()
    assert call(world, "node0", suspension, as_owner=True).suspended == ("ben",)


class Paired(MemberWorld):
    clients = ("client", "node0-client")


def test_suspending_a_lost_device_spares_the_successor_that_has_its_clients_name():
    world = Paired(COMPANY, people=dict.fromkeys(("ann", "ben"), ("treasurer",)))
    world.make_wallet()
    world.settle()
    assert companions(shown(world, "node1"), ["node0"]) == ("node0-client",)
    assert successors(shown(world, "node1"), ["node0-client"]) == ()
    heir = world.newcomer("heir", "client", name="node0-client", replaces="node0-client")
    world.vote(world.propose_members("node1", world.edits(heir)), "node2")
    assert shown(world, "node1").epoch == 2
    assert companions(shown(world, "node1"), ["node0"]) == ()
    assert successors(shown(world, "node1"), ["node0", "node0-client"]) == ("node0-client",)


@pytest.fixture
def device():
    """node0 runs the only coordinator, and a client."""
    world = Paired(
        COMPANY, people=dict.fromkeys(("ann", "ben"), ("treasurer",)), coordinators=("node0-coordinator",)
    )
    world.make_wallet()
    world.settle()
    return world


def suspend(world, name, at="node1"):
    return set(call(world, at, requests.SuspendMember(world.key(name)), as_owner=True).suspended)


def test_a_node_is_suspended_with_its_device_but_a_client_alone(device):
    assert companions(shown(device, "node1"), ["node0"]) == ("node0-coordinator", "node0-client")
    assert suspend(device, "node0-client") == {"node0-client"}
    assert companions(shown(device, "node1"), ["node0"]) == ("node0-coordinator",)
    for node in ("node1", "node2"):
        assert suspend(device, "node0", node) == {"node0", "node0-client", "node0-coordinator"}
    assert code_of(lambda: suspend(device, "node0", "node0")) and shown(device).suspended == ()


@pytest.mark.parametrize("flags", [(), ("--whole-device",)])
def test_a_script_is_told_the_parts_before_the_passphrase_and_suspends_them(
    device, monkeypatch, capsys, flags
):
    told = []
    monkeypatch.setattr(Node, "_call", lambda node, request: call(device, "node1", request))
    monkeypatch.setattr(
        Node, "_call_as_owner", lambda node, it, signer: call(device, "node1", it, as_owner=True)
    )
    monkeypatch.setattr(Node, "require_running", lambda node: None)
    monkeypatch.setattr("assent.cli.common.call.Call.locate", lambda call: None)
    monkeypatch.setattr(Node, "__init__", lambda node, datadir: setattr(node, "datadir", datadir))
    monkeypatch.setattr("assent._device.members.suspending.known_policies", lambda node: {})
    monkeypatch.setattr("assent.cli.member.commands.signer_of", lambda seed, datadir: None)
    monkeypatch.setattr(
        "assent.cli.member.commands.unlock_node", lambda *_: told.append(capsys.readouterr().err)
    )
    assert run(["member", "suspend", "node0", *flags, "--json"]) == 0
    assert "node0-coordinator and node0-client" in told[0]
    suspended = json.loads(capsys.readouterr().out)["suspended"]
    assert (
        sorted(suspended)
        == list(shown(device, "node1").suspended)
        == ["node0", "node0-client", "node0-coordinator"]
    )


def test_a_suspended_device_with_the_only_coordinator_is_resumed_as_a_whole(device):
    for node in ("node1", "node2"):
        suspend(device, "node0", node)
    assert resumption(shown(device, "node1"), ["node0-client"]).resumed == (device.key("node0-client"),)
    change = device.propose_members("node1", resumption(shown(device, "node1"), ["node0"]))
    device.vote(change, "node2", "ann", "ben")
    assert len(shown(device, "node2").suspended) == 3
    device.wait(15 * DAY_MS)
    assert shown(device, "node1").suspended == shown(device, "node2").suspended == ()


def test_a_suspended_devices_client_can_be_replaced_through_its_coordinator(device):
    for node in ("node1", "node2"):
        suspend(device, "node0", node)
    heir = device.newcomer("heir", "client", name="node0-client", replaces="node0-client")
    device.vote(device.propose_members("node1", device.edits(heir)), "node2")
    assert not device.node("node2").judge.suspensions.fault(heir.identity)
    assert heir.identity not in resumption(shown(device, "node2"), ["node0"]).resumed


def test_a_person_is_suspended_with_their_clients(world):
    laptop = world.newcomer("laptop", "client", person="ben")
    world.vote(world.propose_members("node0", world.edits(laptop)), "node1", "node2", "ann", "ben")
    world.wait(15 * DAY_MS)
    assert suspend(world, "ben") == {"ben", "laptop"}


def test_a_node_and_an_approver_show_the_same_change_and_then_the_same_epoch(world):
    change = remove(world, "ben")
    world.vote(change, "ann", "eve", "node1")
    [at_node], [at_eve] = shown(world, "node2").changes, members_shown(world.roster_store("eve")).changes
    assert at_node.approved == at_eve.approved == ("ann", "eve", "node0", "node1")
    assert (at_node.needs_answer, at_eve.needs_answer, at_node.delay.reasons) == (True, False, ())
    assert awaited(world.coordinator, world.now)[change] == {world.key("node2"), world.key("ben")}
    world.stop("node2")
    world.wait(14 * DAY_MS)
    world.look_up("eve")
    for view in (shown(world), members_shown(world.roster_store("eve"))):
        assert (view.epoch, view.final, view.unacknowledged, view.changes) == (2, False, ("node2",), ())
        assert [member.name for member in view.former] == ["ben"]
    assert code_of(lambda: removal(shown(world), ["ben"])) == "member-removed"
    assert code_of(lambda: change_with(shown(world), change.hex())) == "unknown-id"


def test_bad_input_has_a_stable_code_and_changes_nothing(world):
    view = shown(world)
    assert code_of(lambda: removal(view, ["nobody"])) == "unknown-member"
    assert code_of(lambda: removal(view, ["node1"])) == "node-not-removable"
    assert code_of(lambda: removal(view, ["ben"], ["ann"])) == "invalid-spare"
    assert code_of(lambda: resumption(view, ["ben"])) == "member-not-suspended"
    assert code_of(lambda: remove(world, "coord")) == "invalid-member-change"
    assert code_of(lambda: call(world, "node0", requests.ImportMembers("[]"))) == "invalid-members-file"
    assert world.roster_store("node0").is_empty
    remove(world, "ben")
    assert code_of(lambda: remove(world, "eve")) == "member-change-open"
    assert shown(world).suspended == ("ben",)
    world.propose_members("node1", world.edits(removed=["eve"]))
    assert code_of(lambda: change_with(shown(world), "")) == "ambiguous-id"
    with pytest.raises(UsageError, match=r"[0-9a-f]{8} \(remove [^)]*eve"):
        change_with(shown(world), "")


def test_a_file_brings_a_node_that_no_coordinator_reaches_into_the_epoch(world):
    world.stop("node2")
    world.vote(world.propose_members("node0", world.edits(world.newcomer("dora", "client"))), "node1")
    world.stop("coord")
    world.restart("node2")
    copy = call(world, "node0", requests.ExportMembers())
    assert members_shown(roster_store_of(copy)).members == shown(world).members
    assert shown(world, "node2").epoch == 1
    assert call(world, "node2", requests.ImportMembers(copy.file)).epoch == 2
    assert world.node("node2").roster.role_of(world.key("dora")) == "client"
    foreign = requests.ImportMembers(write_members_file(World().node("node0").members.roster_store))
    assert code_of(lambda: call(world, "node2", foreign)) == "foreign-members-file"


def test_other_releases_are_named_and_a_refused_coordinator_stops_changes(world):
    roster_store, sync = world.roster_store("node0"), world.node("node0").members.sync
    sync.reported[world.key("coord")] = (
        OtherRelease(world.key("node2"), 1),
        OtherRelease(world.key("ann"), 1),
    )
    assert (shown(world).older_nodes, shown(world).can_change) == (("node2",), True)
    alone = type(sync)(roster_store, with_statements=lambda _: True)
    alone.gate.refused[world.key("coord")] = 1
    view = members_shown(roster_store, alone)
    assert (view.older_coordinators, view.can_change) == (("coord",), False)

"""What the owner of a member sees of its channels and can do about them, and what an audit finds."""

import pytest
from msgspec import convert, to_builtins
from worlds.audited_worlds import audit_of
from worlds.channel_members import OTHER, World
from worlds.controlled import call, code_of

from assent.cli.status.member_status import channel_lines
from cluster.admin.control.channel_requests import ApproveExit
from cluster.admin.control.refusals import ListRefusals
from cluster.admin.control.requests import GetStatus, ListEvidence, ListSigned
from cluster.admin.control.status_replies import NodeStatus
from cluster.admin.node_handler import NodeHandler
from cluster.admin.status.evidence import EvidenceHandler
from cluster.features.channels.protocol.members import orders
from cluster.features.channels.signer.closing.exits import NOT_APPROVED
from cluster.features.channels.signer.storing.continuity import RECORDS_LOST
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.channel.channels import ChannelStateRecord
from cluster.protocol.records.table import note
from cluster.signer.node.owner_commands import QuarantineEnded
from lightning.log import promises
from lightning.log.steps import FactKind


def status(world, name="node0"):
    return convert(to_builtins(call(world.nodes, name, GetStatus())), NodeStatus)


def force(world, name="node0", wallet="", *, as_owner=True):
    return call(world.nodes, name, ApproveExit(wallet, world.proposal.channel), as_owner=as_owner)


def test_the_owner_is_told_once_when_a_channel_opens_is_exited_and_closes():
    world = World().open()
    member = world.members[0]
    for _ in range(2):
        member.open_exit(world.channel)
        member.restart()
    world.commit(world.seen(FactKind.CLOSED))
    world.commit(world.seen(FactKind.RESOLVED))
    told = [
        (notice.code, notice.wallet)
        for notice in member.seat.told
        if notice.subject == world.proposal.channel
    ]
    assert told == [(code, "channels") for code in ("channel-opened", "channel-exit", "channel-closed")]
    assert status(world).channels[0].channels == ()


def test_the_status_shows_the_channels():
    world = World().open()
    [wallet] = status(world).channels
    [shown] = wallet.channels
    assert (wallet.wallet, wallet.height, wallet.trouble) == ("channels", world.state.height, "")
    assert (shown.id, shown.sats, shown.ours_sats) == (world.channel.id.hex(), 1_000_000, 200_000)
    assert shown.id[:16] in channel_lines(wallet)[1] and "funded" in channel_lines(wallet)[1]


def test_an_owners_approval_of_a_forced_close_counts_for_that_node_only():
    world = World().open()
    ask = orders.AskExit(world.channel.id)
    assert code_of(lambda: force(world, as_owner=False)) == "challenge-expired"
    assert code_of(lambda: force(world, wallet="other")) == "unknown-id"
    assert force(world).exit == "approved"
    assert [member.report().exiting for member in world.members] == [(world.channel.id,), (), ()]
    assert [member.refusal(ask, OTHER) for member in world.members] == [None, NOT_APPROVED, NOT_APPROVED]
    assert status(world).channels[0].channels[0].exit == "opened"
    force(world, "node2", "channels")
    assert world.exit_tx(world.channel.ours[0], {i: world.members[i].ask(ask, OTHER).point for i in (0, 2)})


def test_a_channel_without_a_commitment_cannot_be_closed_by_force():
    world = World()
    world.commit(world.propose())
    assert code_of(lambda: force(world)) == "command-not-applicable"
    assert not world.members[0].member.membership.exits_approved


def test_a_member_that_lost_records_raises_an_alarm_and_takes_no_approval():
    world = World().open()
    member = world.members[0]
    del member.seat.disk[-1:]
    member.restart()
    world.nodes.answer(member.name, QuarantineEnded())
    assert [alarm.code for alarm in status(world).heads.alarms] == [RECORDS_LOST]
    assert "TAKES NO PART" in channel_lines(status(world).channels[0])[1]
    assert code_of(lambda: force(world)) == "command-not-applicable"


def findings(world):
    return [finding.text for _, finding in audit_of(world.nodes).findings]


@pytest.mark.parametrize("members_lie", [False, True])
def test_the_audit_finds_a_commitment_that_was_both_exited_with_and_revoked(members_lie, monkeypatch):
    world = World().open()
    old = world.channel.ours[0]
    assert world.exit_tx(old, world.exit_openings(old, [0, 1]))
    if members_lie:
        monkeypatch.setattr(promises, "listed", lambda held: ())
    world.receive()
    assert (world.secret(old) is not None) == members_lie
    assert any("which is revoked" in text for text in findings(world)) == members_lie == bool(findings(world))


def test_the_audit_names_a_malformed_record():
    world = World().open()
    world.members[0].seat.disk.append(note(ChannelStateRecord(0, b"\xc1"), world.wallet.wallet_id))
    assert findings(world) == ["a record about channels is malformed"]


def test_evidence_and_the_owners_lists_read_past_the_records_about_channels():
    world = World().open()
    member, roster = world.members[0], world.nodes.roster
    member.open_exit(world.channel)
    evidence = EvidenceHandler(lambda: member.seat.disk, roster, lambda wallet_id: None)
    assert evidence.handle(ListEvidence().to_json())
    judge = world.nodes.watch.judges[member.name]
    handler = NodeHandler(member.node, encode(roster), judge, lambda: member.seat.disk)
    for request in (ListRefusals(), ListSigned("channels")):
        assert handler.handle(request.to_json(), world.nodes.now, world.nodes.entropy())[1] is None

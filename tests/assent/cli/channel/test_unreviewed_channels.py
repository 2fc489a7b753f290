"""On mainnet, nobody proposes or approves a channel wallet without the owner's acknowledgement."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from worlds.controlled import call, code_of
from worlds.mainnet_channels import MainnetNodes

from assent._client.channels.opening.setup import make_channel_wallet
from assent._owner import Node as Owner
from assent.cli.channel import setup
from assent.cli.commands import run
from assent.cli.inbox import node as inbox
from assent.node import Node
from cluster.admin.control.requests import Decide
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.channel_shape import UNREVIEWED
from cluster.signer.node.owner_commands import Answer

REFUSED, CODE = 4, "unreviewed-protocol"


@pytest.fixture
def world(monkeypatch):
    """Return nodes that wait for their owners' answers to a proposal, which no front end has checked."""
    monkeypatch.setattr("assent._device.approving.approvals.match_words", lambda *_: ("word",) * 12)
    world = MainnetNodes()
    for name in world.node_names:
        world.see_chain(name)
    world.proposed = world.charter(0, "channels")
    world.subject = digest(encode(world.proposed))
    world.propose(world.proposed)
    assert world.run(lambda: world.node("node0").plan(world.subject))
    return world


def stage(world):
    return world.node("node0").plan(world.subject).stage


def node_of(world, kind=Node):
    node = kind.__new__(kind)
    node.datadir = None
    node._call = lambda request, **more: call(world, "node0", request)
    node._call_as_owner = lambda request, signer: call(world, "node0", request, as_owner=True)
    return node


def test_the_node_refuses_a_plain_approval_as_a_phone_or_an_older_command_gives_it(world):
    assert code_of(lambda: call(world, "node0", Decide(world.subject, True), as_owner=True)) == CODE
    assert code_of(lambda: world.answer("node0", Answer(world.subject, True))) == CODE
    assert stage(world) == "proposed"
    call(world, "node0", Decide(world.subject, False))
    assert stage(world) == "declined"


@pytest.mark.parametrize("kind", [Node, Owner])
def test_python_needs_the_argument(world, kind):
    node = node_of(world, kind)
    assert code_of(lambda: node.approve(world.subject.hex(), print)) == CODE
    node.approve(world.subject.hex(), print, accept_unreviewed=True)
    assert stage(world) == "agreed"


@pytest.mark.parametrize(
    ("typed", "flag", "exit_code"),
    [(None, (), REFUSED), ("yes", (), REFUSED), ("unreviewed", (), 0), (None, ("--accept-unreviewed",), 0)],
)
def test_approve_needs_the_word_or_the_flag(world, monkeypatch, capsys, typed, flag, exit_code):
    monkeypatch.setattr("assent.cli.common.call.Call.locate", lambda call: None)
    monkeypatch.setattr("assent.cli.inbox.devices.device_kind", lambda *_: "node")
    monkeypatch.setattr("assent._device.inbox.at_node.members_if_known", lambda datadir: None)
    monkeypatch.setattr(inbox, "members_if_known", lambda datadir: None)
    monkeypatch.setattr(inbox, "owner_signer", lambda call, node: None)
    monkeypatch.setattr(inbox, "Node", lambda datadir: node_of(world))
    monkeypatch.setattr("sys.stdin.isatty", lambda: typed is not None)
    monkeypatch.setattr("click.prompt", lambda *_, **more: typed)
    assert run(["approve", world.subject.hex(), "--yes", *flag]) == exit_code
    said = capsys.readouterr().err
    assert UNREVIEWED in said and "`channels.total`" in said
    assert stage(world) == ("proposed" if exit_code else "agreed")


def test_set_up_proposes_nothing_without_it(world, monkeypatch, capsys):
    proposal, sent = SimpleNamespace(charter=world.proposed, existing=None, earlier=b"earlier"), []
    assert code_of(lambda: make_channel_wallet(None, proposal, 1, 1)) == CODE
    client = SimpleNamespace(book=SimpleNamespace(proposed={}), party=SimpleNamespace(need_roster=list))
    monkeypatch.setattr(setup, "as_client", lambda call: nullcontext(client))
    monkeypatch.setattr("assent._client.new_wallets.keygen.with_newest_roster", lambda client: client)
    monkeypatch.setattr(setup, "plan_channel_wallet", lambda *_: proposal)
    for name in ("print_proposal", "check_new_wallet", "_offer_deletion", "_print_wallet"):
        monkeypatch.setattr(setup, name, lambda *_: None)
    monkeypatch.setattr(
        "assent._client.channels.opening.setup.make_wallet", lambda *args, **more: sent.append(args)
    )
    proposal.encoded = b""
    assert run(["channel", "setup"]) == REFUSED and UNREVIEWED in capsys.readouterr().err and not sent
    assert run(["channel", "setup", "--accept-unreviewed"]) == 0 and sent

"""With a mainnet roster, no command proposes or approves a change of nodes without the owner's acknowledgement."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from worlds.controlled import call, code_of
from worlds.mainnet import Mainnet
from worlds.nodes import OPEN

from assent._device.members import inviting, reviewing
from assent._device.members.node_vacancies import Offer
from assent._device.members.voters import ApproverVoter, NodeVoter
from assent.cli.commands import run
from assent.cli.common.call import Call
from assent.cli.common.output import Output
from assent.cli.joining.entering import accepts_terms
from assent.cli.member import commands, new_nodes, voting
from assent.cli.member.newcomer_options import NewcomerOptions
from assent.node import Node
from cluster.admin.members.node_changes import UNREVIEWED
from cluster.errors import Refused
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.pairing.protocol.admission.vacancies import NodeVacancy, Place
from cluster.features.pairing.signer import starting_policy
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Answer, Edits
from cluster.signer.judge.profiles import Texts

REFUSED = 4


@pytest.fixture
def world(monkeypatch):
    world = Mainnet(OPEN, people={"ann": ("treasurer",)})
    world.make_wallet()
    world.settle()
    monkeypatch.setattr(reviewing, "known_policies", lambda node: {})
    monkeypatch.setattr(voting, "absent_nodes", lambda voter, edits: ())
    monkeypatch.setattr(voting, "_RECEIPTS_S", 0)
    return world


def node_voter(world, name):
    """Return a voter with the real `Node`, whose requests reach a simulated node."""
    node = Node.__new__(Node)
    node._call = lambda request, **more: call(world, name, request)
    node._call_as_owner = lambda request, signer: call(world, name, request, as_owner=True)
    return NodeVoter(node, lambda: None)


def approver_voter(world):
    def send(step):
        world.perform("ann", step)
        world.settle()

    connection = SimpleNamespace(
        person=world.seats["ann"].machine, send=send, wait=lambda until, seconds: True
    )
    voter = ApproverVoter(connection)
    voter.origins = node_voter(world, "node0").origins
    return voter


def voter_at(world, seat, monkeypatch):
    voter = approver_voter(world) if seat == "ann" else node_voter(world, seat)
    for module in (commands, voting, new_nodes):
        monkeypatch.setattr(module, "as_voter", lambda call, **more: nullcontext(voter))
    monkeypatch.setattr("assent._device.members.voters.now", lambda: world.now)
    monkeypatch.setattr("assent._device.members.node_changes._writer_beside", lambda voter: b"")
    return voter


def has_approved(world, seat):
    roster_store = world.roster_store(seat)
    votes = (roster_store.votes(change).get(roster_store.me) for change in roster_store.open)
    return roster_store.me in roster_store.proposals or any(
        vote and vote.body.answer is Answer.YES for vote in votes
    )


@pytest.mark.parametrize("seat", ["node1", "ann"])
@pytest.mark.parametrize("command", ["wallet refresh", "member remove node2", "member approve"])
def test_yes_is_not_enough(world, monkeypatch, capsys, seat, command):
    words = [*command.split(), "--yes"]
    if "approve" in words:
        words.append(world.propose_members("node0", world.node_edits("node0")).hex()[:16])
        world.settle()
    voter_at(world, seat, monkeypatch)
    assert run(words) == REFUSED and UNREVIEWED in capsys.readouterr().err
    assert not has_approved(world, seat)
    assert run([*words, "--accept-unreviewed"]) == 0 and has_approved(world, seat)


@pytest.mark.parametrize(
    ("command", "threshold", "holders"),
    [("wallet refresh --wallet vault", 3, 3), ("member remove node2", 2, 2)],
)
def test_a_chosen_threshold_is_proposed_once_accepted(world, monkeypatch, command, threshold, holders):
    words = [*command.split(), "--threshold", str(threshold), "--yes"]
    voter = voter_at(world, "node1", monkeypatch)
    assert run(words) == REFUSED
    assert run([*words, "--accept-unreviewed"]) == 0
    [change] = voter.shown().changes
    assert [(keys.t_after, len(keys.after)) for keys in change.nodes.keys] == [(threshold, holders)]


@pytest.mark.parametrize("seat", ["node1", "ann"])
def test_a_program_that_skips_the_prompt_is_refused(world, monkeypatch, seat):
    change = world.propose_members("node0", world.node_edits("node0"))
    world.settle()
    voter = voter_at(world, seat, monkeypatch)
    assert code_of(lambda: voter.propose(world.node_edits("node0", t=3))) == "unreviewed-protocol"
    assert code_of(lambda: voter.answer(change, yes=True)) == "unreviewed-protocol"
    assert code_of(lambda: voter.propose(Edits(removed=(world.key("node2"),)))) == "invalid-member-change"
    assert not has_approved(world, seat)


@pytest.mark.parametrize("typed", ["yes", "unreviewed"])
def test_an_invitation_needs_it_first_and_passes_it_on(world, monkeypatch, typed):
    def invite(invitation, host):
        inviter = SimpleNamespace(check_unchanged=lambda roster_store: None, proposed=lambda statement: None)
        invitation._propose(inviter, world.node_edits("node0", world.new_node("office")))
        raise InterruptedError

    voter = voter_at(world, "node0", monkeypatch)
    monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: True))
    monkeypatch.setattr("click.prompt", lambda *args, **more: typed)
    monkeypatch.setattr(Call, "locate", lambda call: None)
    monkeypatch.setattr(new_nodes, "read_config", lambda datadir: SimpleNamespace(role="node"))
    monkeypatch.setattr(inviting.Inviting, "run", invite)
    vacancy = NodeVacancy((Place((Seat("node", "office", ("office",)),), (policy(),)),), voter.origins())
    with pytest.raises(InterruptedError) if typed == "unreviewed" else pytest.raises(Refused):
        new_nodes.invite_nodes(command(), lambda voter: Offer(vacancy, {}), NewcomerOptions())
    assert has_approved(world, "node0") == (typed == "unreviewed")


@pytest.mark.parametrize("typed", ["yes", "unreviewed"])
def test_a_new_computer_or_air_gapped_signer_must_type_it(world, monkeypatch, typed):
    monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: True))
    monkeypatch.setattr("click.prompt", lambda *args, **more: typed)
    monkeypatch.setattr("click.confirm", lambda *args, **more: True)
    edits = world.node_edits("node0", world.new_node("new2", replaces="node2"), node2=Exit.LOST)
    plan = SimpleNamespace(proposal=SimpleNamespace(edits=edits), policies=(policy(),))
    assert accepts_terms(command(), plan, world.roster_store("node0")) == (typed == "unreviewed")


def policy():
    return starting_policy(Texts(OPEN.replace("regtest", "mainnet")), "mainnet")


def command():
    return Call(Output(as_json=False), None, None)

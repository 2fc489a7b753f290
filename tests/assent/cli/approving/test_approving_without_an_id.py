"""`assent approve` picks the only thing that waits, and approves nothing that a person has not seen."""

from types import SimpleNamespace

import pytest
from worlds.homely import AT_NODE, PASS, Home
from worlds.spends import STRANGER, payment

from assent._device.inbox.at_approver import ApproverInbox
from assent.cli.commands import run
from cluster.protocol.messages.kinds import Decision

ASKS = """\
schema: 1
name: asks
network: regtest
limits: {fee: {max: 5_000sat, max_share: unlimited}, amount: {sent: unlimited}, velocity: unlimited}
tiers: [{name: any, when: {pays_only: anyone}, then: ask}]
"""


@pytest.fixture
def home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return Home.make(tmp_path, ASKS)


@pytest.fixture
def person(home, monkeypatch, capsys):
    """Somebody at the terminal. `seen` has what the screen showed at each question."""
    person = SimpleNamespace(seen=[], says_yes=True)

    def confirmed(question):
        person.seen.append(capsys.readouterr().err)
        return person.says_yes

    monkeypatch.setattr("assent.cli.approving.approvals.has_person", lambda call: call.passphrase.asks)
    monkeypatch.setattr("assent.cli.inbox.reply.confirmed_by_user", confirmed)
    monkeypatch.setattr(
        "assent.cli.inbox.node.owner_signer", lambda *_: home.world.seats["node0"].identity.sign
    )
    return person


def requested(home, sats):
    view = home.world.request(home.wallet, payment(home.wallet, amount_sats=sats, script=STRANGER))
    home.world.run(ms=2_000)
    return view


def approves(home, view, *words, exits):
    """Run the command, and return True if this node then approves the request."""
    with home.running():
        assert run(["approve", *words, *AT_NODE]) == exits
    home.world.run(ms=2_000)
    return view.nodes[home.world.seats["node0"].identity.public].verdict.decision is Decision.APPROVE


@pytest.mark.parametrize("says_yes", [True, False])
def test_the_only_request_is_shown_and_then_approved_by_a_yes(home, person, says_yes):
    view, person.says_yes = requested(home, 10_000), says_yes
    assert approves(home, view, exits=0 if says_yes else 4) == says_yes
    [screen] = person.seen
    assert view.subject.request_id.hex() in screen and "10_000sat" in screen


@pytest.mark.parametrize("words", [("--yes",), PASS, ("", *PASS)])
def test_a_script_must_give_the_id(home, person, words):
    assert not approves(home, requested(home, 10_000), *words, exits=2)


def test_answers_from_a_pipe_need_the_id(home):
    assert not approves(home, requested(home, 10_000), exits=2)


def test_one_of_two_is_never_picked(home, person, capsys):
    requested(home, 10_000)
    assert not approves(home, requested(home, 20_000), exits=2)
    assert "2 things wait for you" in capsys.readouterr().err and not person.seen


def test_a_request_that_an_approver_cannot_read_counts_as_waiting():
    assert ApproverInbox([], [], [], {"ab" * 32: "why"}, None).waiting_ids() == ["ab" * 32]

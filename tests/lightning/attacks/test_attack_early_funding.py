"""Attack 11: get our funding signed before the pre-signature, or withhold it until the channel is abandoned.

Either way the coins end up where only the peer's goodwill gets them back. The members are real nodes.
"""

import pytest
from worlds.channel_gate import GateWorld

from cluster.features.channels.protocol.members.orders import AskAbandon, AskExit
from cluster.features.channels.signer.funding_gate import FundingGate
from cluster.features.channels.signer.judging import Judging
from cluster.protocol.messages.kinds import Decision
from lightning.log.state import Stage
from lightning.log.steps import Fact, FactKind, Seen
from policy.judging.lightning import channel_tags as tags


@pytest.fixture
def world():
    return GateWorld()


def abandon(world):
    """Ask every member to give the channel up, and return the step that their verdicts allow, or None."""
    replies = [world.order(name, AskAbandon(world.opening.channel)) for name in world.node_names]
    verdicts = tuple(reply.verdict for reply in replies if hasattr(reply, "verdict"))
    fact = Fact(world.opening.channel, FactKind.ABANDONED)
    return Seen(fact, verdicts) if len(verdicts) >= world.group.w else None


def test_the_funding_waits_for_the_presignature_whatever_the_owners_say(world):
    funding = world.begin().fund()
    assert world.verdict(funding) == (Decision.WAIT, (tags.COUNTERSIGNED,))
    assert world.sign(funding, owner=True) is None
    world.presign()
    assert world.sign(funding)


def test_a_funding_that_the_log_does_not_know_is_not_signed_without_the_owners(world):
    assert world.sign(world.begin().draft()) is None


def test_without_the_rule_the_coins_are_locked_in_a_channel_without_an_exit(world, monkeypatch):
    monkeypatch.setattr(FundingGate, "_exit_is_signed", lambda *_: ())
    assert world.sign(world.begin().fund())
    channel = world.opening.channel
    order = AskExit(channel, world.asked_to_close(channel, force=True))
    assert all(world.refusal(order, name) for name in world.node_names)


def test_a_withheld_funding_keeps_its_channel_from_being_abandoned(world):
    assert world.sign(world.pending())
    assert abandon(world) is None


def test_without_the_rule_the_channel_is_abandoned_while_the_host_holds_its_funding(world, monkeypatch):
    monkeypatch.setattr(Judging, "_may_be_funded", lambda *_: False)
    assert world.sign(world.pending())
    world.commit(abandon(world))
    assert world.member("node0").membership.state.channels[0].stage is Stage.ABANDONED


def abandon_between_approval_and_signature(world):
    funding = world.pending()
    approvals = world.entries(funding)
    step = abandon(world)
    assert step is not None
    return world.sign(funding, entries=approvals)


def test_a_member_that_gave_the_channel_up_does_not_sign_what_it_had_approved(world):
    assert abandon_between_approval_and_signature(world) is None
    world.restart("node0")
    assert world.opening.channel in world.member("node0").judging.decisions.abandoned


def test_without_the_rule_the_host_gets_both_the_verdicts_and_the_funding(world, monkeypatch):
    monkeypatch.setattr(FundingGate, "_is_given_up", lambda *_: False)
    assert abandon_between_approval_and_signature(world)

"""A request that waits for oracles starts no delay, and clients and screens do not call it one."""

import pytest
from worlds.oracles import DEEP, TENTH, OracleWorld

from assent._client.signing.awaited_words import has_judged
from assent._client.signing.events import ApprovalAwaited, NodeDelays, RemedyKnown, approval_advice
from assent._client.signing.verdict_words import decided
from assent._client.signing.verdicts import Verdicts
from assent.cli.request_rows import status_rows
from cluster.admin.policy.policy_tools import _verdict
from cluster.admin.signing.draft_facts import needs_of
from cluster.admin.signing.request_shown import request_shown
from cluster.protocol.messages.kinds import Decision
from cluster.signer.judge.history import history_of
from policy.judging import tags
from policy.verdict import Outcome

DELAYED = DEEP.replace("then: approve", "then: {{wait: {{delay: 1h}}}}")


def shown(world, view):
    node = world.node(world.asker)
    return request_shown(
        node, node.signing._judge, node.ticket(view.subject.request_id), world.clock(world.asker)
    )


def test_a_delay_counts_from_when_the_oracles_answer():
    world = OracleWorld(DELAYED)
    psbt = world.pay()
    view = world.ask(psbt, ms=60_000)
    assert world.judgement(view).codes == (tags.CHAIN_QUORUM,)
    world.tell(psbt, more_sats=1_000_000)
    assert world.run(lambda: world.judgement(view).codes == (tags.WAIT,), ms=120_000)
    assert shown(world, view).wait_ms > 3_600_000 - 30_000


def test_the_screens_say_what_the_request_waits_for():
    world = OracleWorld()
    view = world.ask(world.pay())
    rows = "\n".join(status_rows(shown(world, view), ()))
    assert "waiting for a fresh view of the chain" in rows
    assert "delay" not in rows
    verdicts = Verdicts(world.roster)
    events = verdicts.events(view)
    [waiting] = [event for event in events if isinstance(event, NodeDelays)]
    assert waiting.describe().startswith("node3 waits for a fresh view of the chain (policy-chain-quorum)")
    assert not any(isinstance(event, RemedyKnown) for event in events)
    [remedy] = verdicts.remedies()
    assert all(words in remedy for words in ("chain on node3", "right keys", "`assent doctor` on node3"))
    assert not verdicts.have_answered()


def test_the_owner_can_approve_while_the_oracles_are_away():
    world = OracleWorld(TENTH)
    view = world.ask(world.pay(), ms=30_000)
    assert shown(world, view).asked_because == [{"why": "chain"}]
    verdicts = Verdicts(world.roster)
    assert {ApprovalAwaited, RemedyKnown} <= set(map(type, verdicts.events(view)))
    assert verdicts.remedies() == ["for policy-chain-quorum, run `assent doctor` on node3"]


@pytest.mark.parametrize(
    ("policy", "own", "codes"), [(TENTH, "approve", []), (DEEP, "wait", [tags.CHAIN_QUORUM])]
)
def test_a_draft_is_judged_as_if_the_oracles_were_away(policy, own, codes):
    world = OracleWorld(policy)
    subject, node = world.request(world.wallet, world.pay()).subject, world.node(world.asker)
    needs = needs_of(node, node.judge, subject, world.clock(world.asker))
    assert (needs.own, needs.own_codes) == (own, codes)


def test_history_has_the_verdict_that_followed_the_wait():
    world = OracleWorld()
    psbt = world.pay()
    world.tell(psbt, more_sats=1_000_000)
    assert world.ask(psbt).final is not None
    [event] = history_of(world.seats[world.asker].disk, world.wallet, world.judge(world.asker))
    assert event.said is Outcome.APPROVE


def test_a_refusal_is_explained_by_the_facts_that_caused_it():
    world = OracleWorld()
    psbt, node = world.pay(), world.node(world.asker)
    world.tell(psbt, more_sats=1_000_000, confirmations=2)
    ticket = node.ticket(world.ask(psbt).subject.request_id)
    world.run(ms=3_000)
    explained = _verdict(node, node.signing._judge, ticket, world.clock(world.asker))
    assert (explained.decision, explained.codes) == ("refuse", ["policy-confirmations"])


def test_a_tag_of_the_view_does_not_change_who_is_asked():
    codes = (tags.ASK_PEOPLE, tags.CHAIN_FRESH)
    assert decided(Decision.ASK, codes) == "asks the approvers"
    assert "owner" not in approval_advice("home", codes, bytes(32))
    assert has_judged((tags.WAIT, tags.CHAIN_FRESH))
    assert not has_judged((tags.CHAIN_FRESH,))

"""A node without a backend judges by the coin statements of k oracles, and waits while they are not fresh."""

import dataclasses

import pytest
from msgspec.structs import replace
from worlds.oracles import DEEP, TENTH, OracleWorld, chain_section, oracle_key, oracle_secret, report_of
from worlds.policed import FRIENDS

from cluster.features.oracles.coordinator import router_of
from cluster.features.oracles.signer.part import oracles_of
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Topic
from cluster.protocol.messages.codec import open_message
from cluster.protocol.messages.kinds import NO_ID, Decision, Kind, Request
from cluster.protocol.messages.oracles import CoinsQuery
from cluster.protocol.oracles.freshness import tip_fault
from cluster.protocol.oracles.statements import sign_statement
from cluster.protocol.records.signer.sources import ChainFactsRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.subject import read_once
from cluster.signer.node.owner_commands import Answer

MINUTE_MS = 60_000
QUORUM, FRESH, BEHIND = "policy-chain-quorum", "policy-chain-fresh", "policy-chain-behind"


@pytest.fixture
def world():
    return OracleWorld()


def outcome(world, view):
    judgement = world.judgement(view)
    return judgement.decision, judgement.codes


def meddle(world, change):
    """Make the coordinator send the asker the answers that `change` returns for each real one."""
    router = router_of(world.coordinator)
    deliver = router.deliver
    router.deliver = lambda about, answer, turn: [deliver(about, other, turn) for other in change(answer)]


def resigned(answer, name, **fields):
    statement = replace(answer.statement, **fields)
    signature = sign_statement(oracle_secret(name), statement, bytes(32))
    return replace(answer, key=oracle_key(name), statement=statement, signature=signature)


def test_agreeing_oracles_let_a_payment_through_at_once_and_are_on_record(world):
    psbt = world.pay()
    world.tell(psbt)
    assert world.ask(psbt, ms=500).final is not None
    facts = [
        entry for entry in map(read, world.seats[world.asker].disk) if isinstance(entry, ChainFactsRecord)
    ]
    assert (facts[-1].height, facts[-1].balance_sats, facts[-1].coins[0][0]) == (1_000, 100_000, 995)
    assert facts[-1].where.startswith("oracles node")


@pytest.mark.parametrize(
    ("amount_sats", "confirmations", "code"),
    [(60_000, 6, "policy-amount-keep"), (20_000, 5, "policy-confirmations")],
)
def test_what_the_oracles_contradict_is_refused(world, amount_sats, confirmations, code):
    psbt = world.pay(amount_sats=amount_sats)
    world.tell(psbt, confirmations=confirmations)
    assert outcome(world, world.ask(psbt)) == (Decision.REFUSE, (code,))


def test_the_owner_is_asked_only_above_a_tenth_of_the_balance():
    world = OracleWorld(TENTH)
    small, large = world.pay("small", 9_000), world.pay("large", 90_000)
    world.tell(small, large, more_sats=300_000)
    assert world.ask(small).final is not None
    assert not [
        e for e in map(read, world.seats[world.asker].disk) if getattr(e, "decision", 0) == Decision.ASK
    ]
    assert world.judgement(world.ask(large)).asks_owner


@pytest.mark.parametrize(("policy", "decision"), [(TENTH, Decision.APPROVE), (DEEP, Decision.WAIT)])
def test_a_dry_run_is_judged_by_the_last_balance_unless_a_rule_needs_its_coins(policy, decision):
    world = OracleWorld(policy)
    psbt = world.pay(amount_sats=1_000)
    world.tell(psbt)
    assert world.run(lambda: world.status().fault is None)
    client = world.seats["client"].identity.public
    subject = read_once(world.wallet, Request(psbt, "", NO_ID, None, ""), client)
    trial, step = world.client.start_trial(subject, world.now, world.entropy())
    world.perform("client", step)
    assert world.run(lambda: len(trial.said) == 4)
    assert {reply.decision for reply in trial.said.values()} == {Decision.APPROVE, decision}


def test_the_owner_can_approve_while_the_oracles_are_away():
    world = OracleWorld(TENTH)
    view = world.ask(world.pay(amount_sats=1_000))
    assert world.judgement(view).asks_owner
    assert QUORUM in world.judgement(view).codes
    world.answer(world.asker, Answer(view.subject.request_id, True))
    assert world.run(lambda: view.final is not None)


def test_nobody_is_asked_because_one_oracle_sees_a_block_some_seconds_later():
    world = OracleWorld(TENTH, oracles=2)
    psbt = world.pay(amount_sats=1_000)
    world.tell(psbt, to=["node0"])
    world.tell(to=["node1"], height=999)
    view = world.request(world.wallet, psbt)
    world.run(ms=1_000)
    assert not world.run(lambda: world.judgement(view).asks_owner, ms=8_000)
    world.tell(psbt, to=["node1"])
    assert world.run(lambda: view.final is not None, ms=3_500)


def test_status_shows_the_fault_of_an_open_request_although_the_balance_is_fresh():
    world = OracleWorld(oracles=2)
    psbt = world.pay()
    world.tell(psbt)
    assert world.run(lambda: world.status().fault is None)
    world.stop("node1")
    world.ask(psbt)
    assert world.status().fault.text == "1 of the 2 needed oracles answered"


def test_after_a_sleep_the_old_answers_are_not_called_a_disagreement(world):
    world.tell()
    assert world.run(lambda: world.status().fault is None)
    world.run(ms=1_000)
    world.advance(11 * MINUTE_MS)
    assert world.status().fault.is_pending
    world.troubles |= dict.fromkeys(world.oracle_names, "down")
    world.run(ms=8_000)
    assert world.status().fault.tag == FRESH


def test_a_payment_waits_for_k_oracles_and_then_goes_through(world):
    psbt = world.pay()
    world.tell(psbt, to=["node0"])
    view = world.ask(psbt)
    assert outcome(world, view) == (Decision.WAIT, (QUORUM,))
    world.tell(psbt, to=["node2"])
    assert world.run(lambda: view.final is not None, ms=30_000)


def test_one_liar_cannot_make_a_spent_coin_pass(world):
    psbt = world.pay()
    world.tell(psbt, to=["node0"], more_sats=900_000)
    world.tell(to=["node1"], more_sats=900_000)
    view = world.ask(psbt, ms=20_000)
    assert outcome(world, view) == (Decision.WAIT, (QUORUM,))
    assert "no 2 of them agree" in world.judgement(view).reasons[0]
    world.tell(to=["node2"], more_sats=900_000)
    world.run(ms=30_000)
    assert outcome(world, view) == (Decision.REFUSE, ("policy-confirmations",))


def test_one_liar_cannot_raise_the_balance(world):
    psbt = world.pay(amount_sats=60_000)
    world.tell(psbt)
    world.tell(psbt, to=["node0"], more_sats=900_000)
    assert outcome(world, world.ask(psbt)) == (Decision.REFUSE, ("policy-amount-keep",))


def test_one_liar_cannot_get_a_payment_refused_by_answering_first(world):
    psbt = world.pay(amount_sats=60_000)
    world.tell(psbt, more_sats=900_000)
    world.tell(psbt, to=["node0"])
    assert world.ask(psbt).final is not None


def test_an_honest_oracle_has_five_seconds_to_outvote_a_low_balance(world):
    psbt = world.pay(amount_sats=60_000)
    world.tell(psbt, more_sats=900_000)
    world.tell(psbt, to=["node0"])
    held = []

    def hold(envelope):
        if (envelope.kind, envelope.addressee) != (Kind.COINS_QUERY, "node2"):
            return [envelope]
        held.append(envelope)
        return []

    world.hook = hold
    view = world.ask(psbt, ms=4_000)
    assert held
    assert outcome(world, view) == (Decision.WAIT, (QUORUM,))
    world.run(ms=4_000)
    assert outcome(world, view) == (Decision.REFUSE, ("policy-amount-keep",))


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda a: [a, a], id="repeated"),
        pytest.param(lambda a: [a, replace(a, key=oracle_key("node1"))], id="another key"),
        pytest.param(lambda a: [a, resigned(a, "stranger")], id="unlisted"),
        pytest.param(lambda a: [a, resigned(a, "node1", network="signet")], id="network"),
        pytest.param(lambda a: [a, resigned(a, "node1", wallet_id=bytes(32))], id="wallet"),
        pytest.param(lambda a: [a, resigned(a, "node1", challenge=bytes(32))], id="replay"),
        pytest.param(lambda a: [a, resigned(a, "node1", tip_height=1_002)], id="two blocks apart"),
        pytest.param(
            lambda a: [resigned(a, name, coins=()) for name in ("node0", "node1")], id="other coins"
        ),
    ],
)
def test_the_coordinator_cannot_make_two_statements_of_one(world, change):
    psbt = world.pay()
    world.tell(psbt, to=["node0"])
    meddle(world, change)
    assert outcome(world, world.ask(psbt)) == (Decision.WAIT, (QUORUM,))


def test_tips_one_block_apart_agree_on_the_lower(world):
    psbt = world.pay()
    world.tell(psbt, to=["node0"], height=1_000, confirmations=5)
    world.tell(psbt, to=["node1"], height=1_001, confirmations=6)
    assert outcome(world, world.ask(psbt)) == (Decision.REFUSE, ("policy-confirmations",))


def test_with_one_oracle_away_the_lower_of_two_balances_counts(world):
    psbt = world.pay(amount_sats=60_000)
    world.tell(psbt, to=["node0"], more_sats=900_000)
    world.tell(psbt, to=["node1"])
    assert outcome(world, world.ask(psbt)) == (Decision.REFUSE, ("policy-amount-keep",))


def test_an_input_with_another_amount_than_stated_is_not_confirmed(world):
    psbt = world.pay()
    world.tell(psbt, to=["node0"])

    def change(answer):
        coins = tuple(replace(c, unspent=replace(c.unspent, amount_sats=1)) for c in answer.statement.coins)
        return [resigned(answer, name, coins=coins) for name in ("node0", "node1")]

    meddle(world, change)
    assert outcome(world, world.ask(psbt)) == (Decision.REFUSE, ("policy-confirmations",))


def test_a_signed_spend_lowers_the_balance_until_it_confirms(world):
    first, second, third = (world.pay(label, 80_000) for label in "abc")
    world.tell(first, second)
    assert world.ask(first).final is not None
    assert outcome(world, world.ask(second)) == (Decision.REFUSE, ("policy-amount-keep",))
    world.tell(third, more_sats=40_000, spent=[first])
    assert world.ask(third).final is not None


def test_two_requests_judged_together_cannot_both_use_the_same_balance(world):
    psbts = [world.pay(label, 80_000) for label in "ab"]
    world.tell(*psbts)
    views = [world.request(world.wallet, psbt) for psbt in psbts]
    world.run(ms=20_000)
    assert sum(view.final is not None for view in views) == 1


def test_a_frozen_feed_ends_in_its_tag_and_the_owner_is_told_once():
    world = OracleWorld(oracles=2)
    psbt = world.pay()
    world.tell(psbt)
    world.hook = lambda envelope: [] if envelope.kind is Kind.ORDER else [envelope]
    view = world.ask(psbt)
    assert world.judgement(view).approves
    world.run(ms=MINUTE_MS)
    kept = []
    meddle(world, lambda answer: kept.append(answer) or kept[:4])
    world.run(ms=9 * MINUTE_MS)
    assert world.status().fault is None
    world.run(ms=3 * MINUTE_MS)
    assert outcome(world, view) == (Decision.WAIT, (FRESH,))
    assert all(oracle.age_ms > 10 * MINUTE_MS for oracle in world.status().oracles)
    handler, told = oracles_of(world.node(world.asker)), world.seats[world.asker].told
    assert (handler.alarms(), told) == ((), [])
    world.advance(30 * MINUTE_MS)
    world.run(ms=10_000)
    assert (handler.alarms(), [notice.code for notice in told if "chain" in notice.code]) == (
        (FRESH,),
        [FRESH],
    )
    world.restart("coord")
    assert world.run(lambda: not handler.alarms(), ms=2 * MINUTE_MS)


@pytest.mark.parametrize("jump", [Now(11 * MINUTE_MS, 0), Now(0, 11 * MINUTE_MS), Now(0, 0, 11 * MINUTE_MS)])
def test_statements_age_by_every_clock(world, jump):
    world.tell()
    assert world.run(lambda: world.status().fault is None)
    now = world.now
    later = Now(now.wall_ms + jump.wall_ms, now.monotonic_ms + jump.monotonic_ms, jump.asleep_ms)
    assert next(oracles_of(world.node(world.asker)).status(later)).fault is not None


@pytest.mark.parametrize(("ahead", "tag"), [(["node2"], None), (["node2", "node3"], BEHIND)])
def test_a_view_is_behind_once_more_than_f_members_stay_three_blocks_ahead(ahead, tag):
    world = OracleWorld(oracles=4, need=3)
    world.adopt(world.asker, DEEP.format(chain=chain_section(["node0", "node1"], 2)))
    world.restart(world.asker)
    world.oracles["node0"].silence = world.oracles["node1"].silence = lambda now: (
        ""
    )  # both are eclipsed, and lie
    world.tell()
    world.tell(to=ahead, height=1_003)
    world.run(ms=20_000)
    world.advance(9 * MINUTE_MS)
    world.run(ms=20_000)
    assert world.status().fault is None
    world.run(ms=MINUTE_MS)
    assert getattr(world.status().fault, "tag", None) == tag


@pytest.mark.parametrize(("field", "tag"), [("tip_s", FRESH), ("sixth_s", "policy-chain-slow")])
def test_old_blocks_make_a_payment_wait_by_mainnets_rules(world, monkeypatch, field, tag):
    monkeypatch.setattr(
        "cluster.features.oracles.signer.handler.tip_fault",
        lambda network, *times: tip_fault("mainnet", *times),
    )
    psbt, old_s = world.pay(), world.now.wall_ms // 1000 - 5 * 3_600
    world.tell(psbt, to=["node0"])
    meddle(world, lambda answer: [resigned(answer, name, **{field: old_s}) for name in ("node0", "node1")])
    assert outcome(world, world.ask(psbt)) == (Decision.WAIT, (tag,))


def test_an_oracle_is_silent_while_its_backend_fails_or_lags(world):
    psbt = world.pay()
    world.tell(psbt)
    world.troubles |= {"node0": "down", "node1": "down"}
    assert outcome(world, world.ask(psbt)) == (Decision.WAIT, (QUORUM,))
    world.tell(psbt, to=["node0", "node1"], height=1_003)
    world.run(ms=10_000)
    assert world.oracles["node2"].silence(world.now) == ""
    world.advance(10 * MINUTE_MS)
    assert "ahead" in world.oracles["node2"].silence(world.now)


def test_a_node_with_its_own_backend_needs_no_oracle_until_it_distrusts_it(world):
    first, second = world.pay("a"), world.pay("b")
    world.tell(first, second, to=[world.asker])
    assert world.ask(first).final is not None
    split = dataclasses.replace(report_of(world.wallet, [second], world.now.wall_ms), fault="they disagree")
    world.perform(world.asker, world.node(world.asker).receive_chain(split, world.now, world.entropy()))
    assert outcome(world, world.ask(second)) == (Decision.WAIT, (QUORUM,))


def test_what_former_oracles_said_is_dropped_with_the_profile(world):
    world.tell()
    assert world.run(lambda: world.status().fault is None)
    world.adopt(world.asker, DEEP.format(chain=chain_section(["other"], 1)))
    world.restart(world.asker)
    world.run(ms=20_000)
    assert world.status().fault.tag == QUORUM


def test_an_oracle_limits_its_work_for_one_asker(world):
    world.tell()
    asker, before = world.seats[world.asker].identity.public, len(world.seats["node0"].said)
    query = CoinsQuery(asker, (oracle_key("node0"),), bytes(32), ((bytes(32), 0),) * 3_000)

    def flood(turn):
        for _ in range(10):
            router_of(world.coordinator).ask(Topic(world.wallet.wallet_id), query, turn)

    world.perform("coord", world.coordinator.visited(flood, world.now, world.entropy()))
    world.run(ms=100)
    sender = world.seats["node0"].identity.public
    said = [open_message(out.letter, out.signature, sender) for out in world.seats["node0"].said[before:]]
    assert 1 <= sum(message.header.kind is Kind.COINS_ANSWER for message in said) <= 4


def test_a_node_whose_profile_names_no_oracles_has_no_handler_for_them(world):
    assert oracles_of(world.node("node0")) is None
    world.adopt(world.asker, FRIENDS)
    world.restart(world.asker)
    assert world.ask(world.pay()).final is not None
    assert oracles_of(world.node(world.asker)) is None


def test_a_node_without_a_coordinator_raises_an_alarm_though_it_has_asked_no_oracle(world):
    world.stop("coord")
    world.restart(world.asker)
    world.run(ms=2_000)
    world.advance(30 * MINUTE_MS)
    world.run(ms=2_000)
    assert oracles_of(world.node(world.asker)).alarms() == (QUORUM,)

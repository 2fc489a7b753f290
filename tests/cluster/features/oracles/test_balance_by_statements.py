"""The balance that a policy sees is never too high, and one liar cannot choose what a rule does with it."""

from contextlib import closing
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.air_gapped import DAY_MS, body
from worlds.air_gapped_oracles import SIGNER, SafeOracleWorld, answers
from worlds.followed import FollowedWorld
from worlds.oracles import DEEP, TENTH, OracleWorld
from worlds.spends import STRANGER

from bench.blocks import transaction
from cluster.features.airgap.device.envelope import unwrap
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.oracles import CoinsAnswer, CoinStatement
from cluster.protocol.messages.spending.offline import Outcome
from cluster.protocol.oracles.freshness import tip_fault
from cluster.protocol.oracles.statements import agreement
from cluster.signer.judge.chain_report import ChainReport, WalletOnChain, facts_for
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.node.owner_commands import PolicyProposed
from policy.budget.book import Book
from policy.budget.bookings import Booking
from taproot import OutPoint

KEEP = DEEP.replace("    limits: {{confirmations: 6}}\n", "")
FREEZING = KEEP + "deny:\n  - {{name: half, when: {{balance_share_above: 50%}}, then: freeze}}\n"


def verdict(answer):
    return body(body(unwrap(answer).answer).verdict)


@pytest.mark.parametrize("has_backend", [False, True])
@pytest.mark.parametrize("order", ["abc", "cba"])
def test_spends_of_unconfirmed_change_lower_the_balance(order, has_backend):
    world = OracleWorld(KEEP)
    psbts = {label: world.pay(label, 20_000) for label in order}
    world.tell(psbts["a"], to=[world.asker] if has_backend else ())  # the coins of b and c are in no block
    *signed, last = [world.ask(psbt) for psbt in psbts.values()]
    assert all(view.final is not None for view in signed)
    assert world.judgement(last).codes == ("policy-amount-keep",)


def test_a_replaced_spend_stops_lowering_the_balance_once_one_of_its_coins_is_spent():
    world = OracleWorld(KEEP)
    replaced, later = world.pay("a", 120_000, coins=2), world.pay("b", 40_000)
    world.tell(replaced)
    assert world.ask(replaced).final is not None
    world.tell(later, spent=[world.pay("a")])
    assert world.ask(later).final is not None


def test_an_unconfirmed_spend_still_lowers_the_balance_after_a_snapshot():
    world = OracleWorld(KEEP)
    psbts = [world.pay(label, 60_000) for label in "abc"]
    world.tell(*psbts[:2])
    for psbt in (world.pay("a", 1_000), *psbts[:2]):  # a snapshot always keeps the first use of an address
        assert world.ask(psbt).final is not None
        world.advance(3_600_000)
        world.run(ms=6_000)
    world.advance(9 * DAY_MS)
    world.run(ms=6_000)
    world.snapshot(world.asker)
    world.restart(world.asker)
    world.run(ms=6_000)
    world.tell(*psbts[:2])
    assert world.judgement(world.ask(psbts[2])).codes == ("policy-amount-keep",)


@pytest.mark.parametrize(("honest_sats", "freezes"), [(900_000, False), (0, True)])
def test_one_liar_cannot_freeze_the_wallet_with_a_low_balance(honest_sats, freezes):
    world = OracleWorld(FREEZING.replace(", keep: 50_000sat", ""), oracles=2)
    psbt = world.pay(amount_sats=60_000)
    world.tell(psbt, to=["node0"])
    world.tell(psbt, to=["node1"], more_sats=honest_sats)
    judgement = world.judgement(world.ask(psbt))
    assert (judgement.decision, judgement.freezes) == (Decision.REFUSE, freezes)


@pytest.mark.parametrize(("older_s", "is_lower_bound"), [(600, False), (86_400, True)])
def test_a_balance_is_a_lower_bound_if_one_oracle_backdates_the_tip(older_s, is_lower_bound):
    honest = CoinStatement("regtest", bytes(32), bytes(32), 9, bytes(32), 100_000, 0, 5, ())
    said = {b"a": honest, b"b": replace(honest, tip_s=honest.tip_s - older_s)}
    both = [CoinsAnswer(b"", key, statement, b"", ()) for key, statement in said.items()]
    assert agreement(both, 2).is_lower_bound is is_lower_bound


def test_a_spend_that_was_seen_in_a_block_is_not_deducted_however_old_that_block_is():
    report = ChainReport("a node", wallets={b"w": WalletOnChain(9, spent=frozenset())})
    book = Book.of([Booking(bytes(32), 0, 5, (OutPoint(bytes(32), 0),), by_others=True)])
    assert facts_for(report, b"w", SimpleNamespace(inputs=()), b"", book).balance_sats == 9


def test_a_quorum_that_only_missing_facts_demanded_is_dropped_when_they_come():
    world = OracleWorld(TENTH.replace("then: ask", "then: approve\n    quorum: {{roles: [role0]}}"))
    world.stop("node2")
    psbt = world.pay(amount_sats=1_000)
    view = world.ask(psbt)
    assert world.judgement(view).conditions.roles == ("role0",)
    world.tell(psbt, to=["node0", "node1"])
    world.run(ms=30_000)
    assert world.judgement(view).conditions.roles == ()


def test_an_answer_about_one_request_does_not_judge_the_others_again(monkeypatch):
    world = OracleWorld(TENTH, oracles=2)
    psbts = [world.pay(f"{i}", 90_000) for i in range(5)]
    world.tell(*psbts)
    first = [world.ask(psbt, ms=300) for psbt in psbts[:4]]
    judged, judge = set(), PolicyJudge.judge
    monkeypatch.setattr(
        PolicyJudge, "judge", lambda self, s, *rest: judged.add(s.request_id) or judge(self, s, *rest)
    )
    assert world.judgement(world.ask(psbts[4], ms=300)).asks_owner
    assert judged.isdisjoint(view.subject.request_id for view in first)


def test_an_air_gapped_signer_deducts_a_spend_of_a_coin_that_is_younger_than_the_statements():
    world = SafeOracleWorld(KEEP)
    early, late = world.pay("early", 30_000), world.pay("late", 30_000)
    world.tell(early, late)
    assert world.round_trip(world.asks(late)).outcome is Outcome.FINAL
    world.tell(early)  # as before that coin existed
    assert verdict(world.visit(world.export(world.asks(early)))).codes == ("policy-amount-keep",)


def test_an_air_gapped_signer_takes_no_statements_that_are_much_older_than_their_bundle(monkeypatch):
    monkeypatch.setattr(
        "cluster.features.airgap.device.statements.tip_fault", lambda _, *times: tip_fault("mainnet", *times)
    )
    world = SafeOracleWorld(KEEP)
    view = world.told_and_asked()
    old = answers(world.export(view))
    world.later(DAY_MS)
    world.tell(view.subject.psbt)
    bundle = world.export(view)
    answer, screen = world.shows(world.repacked(bundle, old))
    assert verdict(answer).decision is Decision.WAIT
    assert "older than" in screen
    assert verdict(world.visit(bundle)).decision is Decision.APPROVE


def test_an_air_gapped_signer_counts_blocks_after_a_spend_at_an_unknown_height():
    world = SafeOracleWorld(KEEP.replace(", keep: 50_000sat", ""))
    assert world.round_trip(world.asks()).outcome is Outcome.FINAL  # without statements or a locktime
    profile = world.keepers[SIGNER].visit.premises.judge.profiles
    text = profile.kept[next(iter(profile.kept))].text
    world.round_trip(
        policy=PolicyProposed(text.replace("  velocity:", "  pace: {min_blocks: 3}\n  velocity:"))
    )
    world.later(DAY_MS)
    view = world.told_and_asked()
    assert verdict(world.visit(world.export(view))).decision is Decision.APPROVE
    assert verdict(world.visit(world.export(world.told_and_asked()))).codes == ("policy-blocks-between",)


def test_block_proofs_tell_a_spent_coin_from_one_that_is_in_no_block(tmp_path):
    with closing(FollowedWorld(tmp_path)) as world:
        coin = world.fund()
        world.sync()
        assert world.held.spent == frozenset()
        world.mined.mine(transaction([coin], [(STRANGER, 99_000)]))
        world.sync()
        assert world.held.spent == {OutPoint(*coin)}
        world.mined = world.mined.fork(1)
        world.mined.mine(empty=2)
        world.sync()
        assert world.held.spent == frozenset()

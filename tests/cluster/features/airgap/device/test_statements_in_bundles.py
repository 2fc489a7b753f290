# tier: all
"""An air-gapped signer judges by the coin statements in its bundle, if enough of its oracles agree."""

import re
import subprocess
import sys
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.air_gapped import DAY_MS, SafeWorld, body
from worlds.air_gapped_oracles import SIGNER, SafeOracleWorld, answers
from worlds.oracles import DEEP, TENTH, chain_section, oracle_key, oracle_secret
from worlds.policed import FRIENDS
from worlds.spends import STRANGER, payment

from assent._client.airgap.bundles import export_bundle
from assent.cli.offline import exporting
from cluster.errors import UsageError
from cluster.features.airgap.coordinator.handler import OfflineHandler
from cluster.features.airgap.coordinator.statements import MAX_EARLIER_COINS, PATIENCE_MS
from cluster.features.airgap.device.envelope import unwrap
from cluster.features.airgap.device.members import without_bundle
from cluster.features.oracles.signer.part import oracles_of
from cluster.protocol.messages.kinds import Decision, Kind
from cluster.protocol.messages.oracles import MAX_ORACLES
from cluster.protocol.messages.spending.offline import Outcome
from cluster.protocol.oracles.statements import sign_statement
from cluster.signer.node.owner_commands import PolicyProposed
from policy.judging import tags

RICH = {"more_sats": 900_000}


@pytest.fixture(scope="module")
def shared():
    return SafeOracleWorld()


@pytest.fixture
def world(shared):
    shared.troubles.clear()
    return shared


def verdict(answer):
    return body(body(unwrap(answer).answer).verdict)


def parts(answer):
    return [body(part.psigs).psigs for part in body(unwrap(answer).answer).signed]


def assert_waits(world, bundle):
    """Check that the signer signs nothing, asks nothing and keeps the request open. Return its screen."""
    asked = world.keepers[SIGNER].asked
    answer, screen = world.shows(bundle)
    assert (verdict(answer).decision, verdict(answer).codes) == (Decision.WAIT, (tags.CHAIN_QUORUM,))
    assert (parts(answer), world.keepers[SIGNER].asked) == ([], asked)
    assert world.hand_in(answer).outcome is Outcome.REFUSED
    return screen


def facts(world, view):
    return world.keepers[SIGNER].visit.node.ticket(view.subject.request_id).judgement.chain


def signed_as(name, answer, **changes):
    statement = replace(answer.statement, **changes)
    signature = sign_statement(oracle_secret(name), statement, bytes(32))
    return replace(answer, key=oracle_key(name), statement=statement, signature=signature)


def test_it_shows_what_the_oracles_said_and_signs(world):
    view = world.told_and_asked(**RICH)
    answer, screen = world.shows(world.export(view))
    assert "oracles node0, node1, node2 say, as of block 1,000" in screen
    assert "1_000_000sat" in screen
    assert "unspent: 1 of 1" in screen
    assert oracles_of(world.keepers[SIGNER].visit.node) is None
    assert world.hand_in(answer).outcome is Outcome.FINAL
    assert world.is_paid(view)


def test_it_refuses_what_the_statements_forbid(world):
    answer, _ = world.shows(world.export(world.told_and_asked(confirmations=5, **RICH)))
    assert (verdict(answer).decision, parts(answer)) == (Decision.REFUSE, [])
    assert "policy-confirmations" in verdict(answer).codes


def test_one_liar_neither_raises_the_facts_nor_stops_a_payment(world):
    young, old = world.pay("young"), world.pay("old")
    world.tell(young, confirmations=1, **RICH)
    world.tell(young, to=["node0"], **RICH)
    answer, _ = world.shows(world.export(world.asks(young)))
    assert "policy-confirmations" in verdict(answer).codes

    world.tell(old, **RICH)
    world.tell(old, to=["node0"], more_sats=10**9)
    view = world.asks(old)
    assert parts(world.visit(world.export(view)))
    assert facts(world, view).balance_sats <= 1_000_000


def test_a_liar_and_one_honest_oracle_give_no_facts(world):
    psbt = world.pay("disputed")
    world.tell(psbt, confirmations=1, **RICH)
    world.tell(psbt, to=["node0"], **RICH)
    world.troubles["node2"] = "its backend is away"
    assert "no 2 of them agree" in assert_waits(world, world.export(world.asks(psbt)))


@pytest.mark.parametrize(
    "alter",
    [
        pytest.param(lambda answer: None, id="dropped"),
        pytest.param(lambda answer: signed_as("node1", answer, challenge=b"r" * 32), id="request"),
        pytest.param(lambda answer: signed_as("node1", answer, wallet_id=b"w" * 32), id="wallet"),
        pytest.param(lambda answer: signed_as("node1", answer, network="signet"), id="network"),
        pytest.param(lambda answer: signed_as("stranger", answer), id="unlisted"),
        pytest.param(lambda answer: replace(answer, key=oracle_key("node1")), id="signature"),
    ],
)
def test_a_second_statement_counts_only_if_it_is_valid_and_for_this_request(world, alter):
    view = world.told_and_asked(**RICH)
    bundle = world.export(view)
    first = next(answer for answer in answers(bundle) if answer.key == oracle_key("node0"))
    screen = assert_waits(world, world.repacked(bundle, filter(None, [first, alter(first)])))
    assert "no valid statement of node1 or node2" in screen
    assert parts(world.visit(world.repacked(bundle, [first, signed_as("node1", first)])))


def test_statements_must_cover_every_input(world):
    psbt = world.pay("two coins", coins=2)
    world.tell(psbt, **RICH)
    bundle = world.export(world.asks(psbt))
    [first, *_] = answers(bundle)
    partial = [signed_as(name, first, coins=first.statement.coins[1:]) for name in world.oracle_names]
    assert_waits(world, world.repacked(bundle, partial))


def test_a_bundle_with_one_oracle_twice_is_refused(world):
    bundle = world.export(world.told_and_asked(**RICH))
    with pytest.raises(UsageError) as caught:
        world.visit(world.repacked(bundle, answers(bundle)[:1] * 2))
    assert (caught.value.code, caught.value.__context__.code) == ("invalid-bundle", "bundle-mixed")
    assert parts(world.visit(bundle))


def test_a_bundle_with_more_statements_than_a_policy_can_name_oracles_is_refused(world):
    bundle = world.export(world.told_and_asked(**RICH))
    listed = answers(bundle)
    unlisted = [signed_as(f"stranger{i}", listed[0], coins=()) for i in range(MAX_ORACLES + 1 - len(listed))]
    with pytest.raises(UsageError) as caught:
        world.visit(world.repacked(bundle, listed + unlisted))
    assert (caught.value.code, caught.value.__context__.code) == ("invalid-bundle", "bundle-mixed")
    assert parts(world.visit(world.repacked(bundle, listed + unlisted[1:])))


def test_a_command_without_a_bundle_has_no_facts_from_an_earlier_one(world):
    view = world.told_and_asked(**RICH)
    assert parts(world.visit(world.export(view)))
    unknown = without_bundle(world.premises(SIGNER)).stated(view.subject)
    assert (unknown.tag, unknown.is_pending) == (tags.CHAIN_QUORUM, True)


def test_the_statements_in_a_bundle_are_no_facts_for_another_request(world):
    other, view = world.told_and_asked(**RICH), world.told_and_asked(**RICH)
    assert parts(world.visit(world.export(view)))
    run = world.keepers[SIGNER].visit
    assert run.stated(view.subject) == facts(world, view)
    unknown = run.stated(other.subject)
    assert (unknown.tag, unknown.is_pending) == (tags.CHAIN_QUORUM, True)


def test_a_node_that_claims_another_oracles_key_cannot_displace_its_statement():
    world = SafeOracleWorld()
    world.oracles["node2"].key = oracle_key("node1")
    world.later(6_000)
    assert world.round_trip(world.told_and_asked(**RICH)).outcome is Outcome.FINAL


def test_an_export_waits_briefly_for_silent_oracles_and_a_later_one_is_signed(world):
    view = world.told_and_asked(**RICH)
    assert len(answers(world.export(view))) == 3
    world.troubles.update(node1="away", node2="away")
    began_ms = world.now.monotonic_ms
    bundle = world.export(view)
    assert PATIENCE_MS <= world.now.monotonic_ms - began_ms < PATIENCE_MS + 1_000
    assert "export again" in assert_waits(world, bundle)
    world.troubles.clear()
    assert world.round_trip(view).outcome is Outcome.FINAL


def test_a_late_answer_to_an_earlier_export_is_not_packed(world, monkeypatch):
    view, held = world.told_and_asked(**RICH), []

    def delay(envelope):
        if envelope.kind is Kind.COINS_ANSWER:
            held.append(envelope)
        return [] if envelope.kind is Kind.COINS_ANSWER else [envelope]

    monkeypatch.setattr(world, "hook", delay)
    world.export(view)
    assert len(held) == 3
    world.troubles.update(dict.fromkeys(world.oracle_names, "away"))

    def release(envelope):
        late = [held.pop()] if envelope.kind is Kind.COINS_QUERY else []
        return [envelope, *late]

    monkeypatch.setattr(world, "hook", release)
    assert answers(world.export(view)) == []
    assert held == []


def test_a_signed_payment_lowers_the_balance_until_the_oracles_call_its_coins_spent():
    world = SafeOracleWorld()
    world.later(20 * DAY_MS)  # the signer's policy clock stays behind
    first = world.pay("first")
    world.tell(first, **RICH)
    view = world.asks(first)
    bundle = world.export(view)
    answer = world.visit(bundle)

    unasked = world.told_and_asked(first, more_sats=800_000)
    world.visit(world.export(unasked))
    assert facts(world, unasked).balance_sats == 1_000_000 - 20_500

    assert parts(world.visit(bundle)) == parts(answer)
    assert facts(world, view).balance_sats == 1_000_000, "the same bundle gives the same facts"
    assert world.hand_in(answer).outcome is Outcome.FINAL
    assert world.round_trip(unasked).outcome is Outcome.FINAL

    pending = world.told_and_asked(first, more_sats=800_000, spent=[unasked.subject.psbt])
    world.visit(world.export(pending))
    assert facts(world, pending).balance_sats == 1_000_000 - 20_500
    world.tell(pending.subject.psbt, spent=[first, unasked.subject.psbt], **RICH)
    world.visit(world.export(pending))
    assert facts(world, pending).balance_sats == 1_000_000


def test_twenty_coins_and_two_oracles_take_under_4_kb():
    world = SafeOracleWorld()
    world.troubles["node2"] = "away"

    def paid(label, coins):
        psbt = payment(world.wallet, script=STRANGER, fee_sats=5_000, coins=coins, label=label)
        world.tell(psbt, height=900_000, **RICH)
        view = world.asks(psbt)
        bundle = world.export(view)
        assert world.hand_in(world.visit(bundle)).outcome is Outcome.FINAL
        return bundle

    bundle = paid("twenty", 20)
    added = len(bundle) - len(world.repacked(bundle, []))
    print(f"20 coins and {len(answers(bundle))} oracles add {added} bytes to {len(bundle) - added}")
    assert len(answers(bundle)) == 2
    assert 2_000 < added < 4_000
    paid("fifty", 50)
    assert len(answers(paid("one", 1))[0].statement.coins) == 1 + MAX_EARLIER_COINS


def test_without_statements_a_rule_that_only_asks_lets_the_owner_sign():
    world = SafeOracleWorld(TENTH)
    answer, screen = world.shows(world.export(world.asks()))
    assert "unknown here" in screen
    assert parts(answer)


def test_a_signer_that_should_follow_filters_has_no_facts():
    world = SafeOracleWorld(DEEP, "filters")
    assert "write `use: statements`" in assert_waits(world, world.export(world.told_and_asked(**RICH)))


def test_only_a_signer_that_names_oracles_gets_statements():
    world = SafeOracleWorld(FRIENDS.replace("{", "{{").replace("}", "}}"))
    world.restart("coord")
    world.later(6_000)
    assert answers(world.export(world.told_and_asked(**RICH))) == []

    named = DEEP.format(chain=chain_section(world.oracle_names, 2))
    world.round_trip(policy=PolicyProposed(named))
    assert world.keepers[SIGNER].visit.node.policies.own.pending
    assert answers(world.export(world.told_and_asked(**RICH)))


def test_a_signer_that_has_not_answered_since_there_are_oracles_gets_statements(world):
    world.coordinator.parts.find(OfflineHandler).known.wants_statements.clear()
    assert answers(world.export(world.told_and_asked(**RICH)))


def test_a_cluster_without_oracles_sends_and_stores_nothing_for_them():
    world = SafeWorld().with_wallet()
    world.switch_off("node1")
    bundle = world.export(world.asks())
    answer = world.visit(bundle)
    assert world.hand_in(answer).outcome is Outcome.FINAL
    assert answers(bundle) == []
    assert "statements-wanted" not in {record.kind for record in world.seats["coord"].disk}


def test_the_signers_command_loads_no_oracle_code_at_its_start():
    script = "import sys, assent.cli.offline.signing; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout
    assert "cluster.features.airgap.device.round_trip" in loaded
    assert re.findall(r"cluster\.(?:node\.oracles|oracles|offline\.statements)\S*", loaded) == []


def export_text(world, view, monkeypatch):
    """Return what `assent offline export` says."""
    lines = []
    relay = SimpleNamespace(
        roster=world.roster,
        roster_store=world.roster_store_on_disk("node0"),
        ask=lambda ask: world.errand(ask, "client"),
    )
    output = SimpleNamespace(talk=lambda text, *level: lines.append(text), give=lambda *result: None)
    monkeypatch.setattr(exporting, "give", lambda *arguments: {})
    bundle = export_bundle(relay, [SIGNER], view.subject.request_id.hex()[:16], drill=False)
    monkeypatch.setattr(exporting, "trip_warnings", lambda *_: ())
    exporting.give_bundle(SimpleNamespace(output=output, locate=lambda: None), None, bundle)
    return "\n".join(lines)


def test_an_export_names_the_statements_and_warns_of_missing_ones(monkeypatch):
    world = SafeOracleWorld()
    view = world.told_and_asked(**RICH)
    text = export_text(world, view, monkeypatch)
    assert sorted(re.search("these oracles: (.*)", text)[1].split(", ")) == ["node0", "node1", "node2"]
    assert "WARNING" not in text
    world.troubles.update(node0="down", node2="down")
    text = export_text(world, view, monkeypatch)
    assert "these oracles: node1\n" in text
    assert sorted(re.search("no coin statement of (.*)", text)[1].split(", ")) == ["node0", "node2"]
    world.coordinator.parts.find(OfflineHandler).known.wants_statements[world.key(SIGNER)] = False
    assert "statement" not in export_text(world, view, monkeypatch)


def test_an_export_warns_if_statements_are_wanted_and_no_oracle_is_known(monkeypatch):
    world = SafeWorld(4, 4).with_wallet()
    view = world.asks()
    assert "statement" not in export_text(world, view, monkeypatch)
    world.coordinator.parts.find(OfflineHandler).known.wants_statements[world.key(SIGNER)] = True
    assert "knows of no oracle" in export_text(world, view, monkeypatch)


def test_an_export_warns_of_statements_that_disagree(monkeypatch):
    world = SafeOracleWorld()
    psbt = world.pay()
    world.tell(psbt, **RICH)
    view = world.asks(psbt)
    world.tell(psbt, to=["node0"], confirmations=20, **RICH)
    assert "WARNING: only 2 of the statements agree" in export_text(world, view, monkeypatch)
    world.troubles["node1"] = "down"
    assert "of node1; no two of the statements agree" in export_text(world, view, monkeypatch)

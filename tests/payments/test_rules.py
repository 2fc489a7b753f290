"""Each rule is needed: a short history passes with the product as it is, and breaks an invariant without the rule."""

from collections.abc import Callable
from dataclasses import dataclass
from types import SimpleNamespace

import pytest
from payments.history import ASK, Env, History

from assent._client.addresses import addresses
from assent._client.payment_state import ledger
from assent._client.payment_state.database import queue
from assent._client.payment_state.database.index import PaymentIndex
from assent._client.payment_state.rules import machine
from assent._client.payment_state.rules.graph import TxGraph
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt
from assent._client.payments.authority import Authority
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.drafting.drafting import read_payment
from assent._client.payments.driving.broadcasting import Broadcaster
from assent._client.payments.planning import batches, starting
from assent._client.payments.programs import accepting
from assent._client.payments.repeats import repeats
from assent._client.signing import signing
from assent.service.worker import WalletWorker
from cluster.protocol.records.client.payments import StopReason
from cluster.protocol.wallets.lanes import Lane

WITHHOLD = Env("withhold")


@dataclass(frozen=True)
class Rule:
    """A rule that the attribute `name` of `owner` implements. `without` turns that into one that lacks the rule."""

    invariant: str
    owner: object
    name: str
    without: Callable
    steps: Callable[[History], None]
    fixture: str

    def remove(self, patch: pytest.MonkeyPatch) -> None:
        patch.setattr(self.owner, self.name, self.without(getattr(self.owner, self.name)))


RULES: dict[str, Rule] = {}


def needs(invariant: str, owner: object, name: str, without: Callable, fixture: str = "history"):
    """Register a history, named after a rule, that breaks `invariant` if the rule is removed."""
    return lambda steps: RULES.setdefault(
        steps.__name__, Rule(invariant, owner, name, without, steps, fixture)
    )


def returning(value):
    return lambda original: lambda *_, **__: value


def _requesting_first(instruct):
    def changed(command, planner):
        if (attempt := planner(None).attempt) is not None:
            signing.ask(command.unlock(), read_payment(command.wallet, attempt.psbt, ""), None, 1, 60)
        return instruct(command, planner)

    return changed


@needs("I2", PaymentCommand, "instruct", _requesting_first)
def a_payment_is_stored_before_it_is_requested(h):
    h.fund()
    h.pay()


def _not_restoring(index_record):
    return lambda *args, is_restored: is_restored or index_record(*args, is_restored=False)


@needs("I2", ledger, "index_record", _not_restoring)
def a_lost_database_is_rebuilt_from_the_record_log(h):
    h.fund(2)
    h.pay(env=WITHHOLD)
    h.lose("database")
    h.balance()


@needs("I1", PaymentState, "guards", returning([]))
def a_new_attempt_conflicts_with_the_earlier_ones(h):
    h.fund(2)
    h.pay(env=WITHHOLD, coin=0)
    h.pay(coin=1)
    h.hostile_block(greedy=True)


@needs("I1", PaymentIndex, "stopped", returning(()))
def a_new_payment_replaces_a_stopped_one(h):
    h.fund(2)
    h.pay(env=WITHHOLD, coin=0)
    h.cancel()
    h.pay(coin=1)
    h.hostile_block(greedy=True)


@needs("I1", repeats, "_retry", lambda _: lambda ledger, *_: repeats.Repeat(ledger.state()))
def a_retry_under_a_new_key_is_not_paid_if_the_named_payment_was(h):
    h.fund()
    h.approve_after_withdrawal(keyed=True, then="mined")
    h.blocks()


@needs("I1", PaymentIndex, "with_key", returning(None))
def a_key_means_one_payment(h):
    h.fund()
    h.pay_with_key()
    h.pay_with_key()
    h.blocks()


def _only_open(without_key):
    return lambda state, payment, order: (
        None if state.confirmations(payment) else without_key(state, payment, order)
    )


@needs("I1", repeats, "_without_key", _only_open)
def a_confirmed_payment_counts_as_a_repeat(h):
    h.fund()
    h.pay()
    h.blocks()
    h.pay()
    h.blocks()


def _always_again(without_key):
    def changed(state, payment, order):
        is_new = order.again and repeats.was_broadcast(state, payment)
        return None if is_new else without_key(state, payment, order)

    return changed


@needs("I1", repeats, "_without_key", _always_again)
def a_repeated_again_pays_nothing(h):
    h.fund()
    h.pay()
    h.pay(again=True)
    h.pay(again=True)


def _without_duplicate(failure):
    def changed(state, payment):
        found = failure(state, payment)
        return None if found and found[0] is StopReason.DUPLICATE else found

    return changed


@needs("I1", machine, "_failure", _without_duplicate)
def a_retry_fails_if_the_payment_that_it_replaces_is_mined(h):
    h.fund()
    h.approve_after_withdrawal(then="mined later")
    h.quiet_week()


@needs("I3", TxGraph, "is_dead", lambda _: lambda graph, txid: bool(graph.rivals(txid)))
def a_conflict_must_be_six_blocks_deep(h):
    h.fund()
    h.pay()
    h.cancel()
    h.blocks()
    h.balance()
    h.hostile_block(pick=1, depth=1)


def _final_at_stop(is_final):
    return lambda state, p: is_final(state, p) or (p.stop is not None and not state.confirmations(p))


@needs("I3", PaymentState, "is_final", _final_at_stop)
def only_the_chain_makes_a_stop_final(h):
    h.fund()
    h.pay(env=WITHHOLD)
    h.cancel()
    h.hostile_block()


@needs("I4", PaymentState, "intended", lambda _: lambda state, p: [a for a in p.attempts if a.stop is None])
def a_stopped_payment_is_not_broadcast(h):
    h.fund()
    h.pay()
    h.cancel(ASK)
    h.blocks(1, "forget")
    h.balance()


@needs("I4", starting, "superseding", returning(()))
def a_superseded_attempt_is_given_up(h):
    h.fund()
    h.pay(env=ASK, rate=20_000)
    h.pay(env=Env("refuse"), rate=5_000)
    h.serve()


@needs("I4", Attempt, "deadline_ms", lambda _: 2**62)
def a_payment_expires(h):
    h.fund()
    h.pay(env=ASK)
    h.wait(25)
    h.serve()


@needs("I2", Authority, "has_signed", returning(True))
def an_attempt_needs_an_instruction(h):
    h.fund()
    h.forge()
    h.serve()


def _trusting(store_evidence):
    return lambda index, txid, checked, has_evidence: store_evidence(index, txid, checked, has_evidence=True)


@needs("I5", PaymentIndex, "store_evidence", _trusting)
def broadcast_needs_evidence(h):
    h.fund()
    h.pay(env=Env(peer="silent"))


@needs("I6", PaymentState, "reserved", lambda _: {})
def an_open_payment_reserves_its_coins(h):
    h.fund()
    h.pay("rent", ASK)
    h.pay("fuel", ASK)


@needs("I6", ledger.Ledger, "revision", lambda _: 0)
def a_plan_is_made_again_if_the_records_have_changed(h):
    h.fund()
    h.pay_and_hesitate("fuel", ASK)


def _reserved_for_ever(state):
    return {point: [p] for p in state.payments.values() for attempt in p.attempts for point in attempt.inputs}


@needs("I6", PaymentState, "reserved", lambda _: property(_reserved_for_ever))
def a_reservation_ends_with_its_payment(h):
    h.fund()
    h.pay(env=ASK)
    h.cancel()
    h.quiet_week()


def _child_only(broadcaster, state, payment, attempt):
    if (error := broadcaster._send(payment.id, attempt.txid)) is not None:
        raise error


@needs("I7", Broadcaster, "_with_parents", lambda _: _child_only)
def parents_are_broadcast_first(h):
    h.fund()
    h.pay("rent")
    h.pay("fuel")
    h.blocks(1, "forget")
    h.serve()


@needs("I7", PaymentState, "to_redraft", returning(None))
def a_displaced_payment_is_drafted_again(h):
    h.fund()
    h.replace_a_parent()
    h.quiet_week()


@needs("I8", Lane, "first", lambda _: lambda lane, at_least: at_least)
def each_client_has_its_own_addresses(h):
    h.fund()
    h.receive(who=0, paid=False)
    h.receive(who=1, paid=False)


def _ignoring_the_chain(_):
    return lambda party, entry, book: addresses.receiving_lane(party, entry).first(entry.next_address)


@needs("I8", addresses, "_next_index", _ignoring_the_chain)
def a_recovered_client_skips_the_paid_addresses(h):
    h.fund()
    h.lose("both")
    h.receive()


def _replacing_nothing(batch_of):
    return lambda *arguments, replaces: batch_of(*arguments, replaces=b"")


@needs("I1", batches, "_batch_of", _replacing_nothing, "programs")
def a_smaller_batch_replaces_the_old_one(h):
    h.fund(2)
    h.queue_and_work(3, WITHHOLD, batch=True)
    h.change("cancel")
    h.pay("rent", ASK)  # takes the old batch's coin, since that would make it final
    h.work()
    h.hostile_block(pick=-1, greedy=True)


def _always_batched(queue_payment):
    return lambda intake, submission, repeat: queue_payment(
        intake,
        submission,
        repeats.Repeat(
            SimpleNamespace(now_ms=repeat.state.now_ms, guards=lambda _: []), None, False, repeat.replaces
        ),
    )


@needs("I1", accepting._Intake, "_queue", _always_batched, "programs")
def a_retry_that_needs_the_conflict_rule_joins_no_batch(h):
    h.fund(2)
    h.queue_and_work(env=WITHHOLD)
    h.change("cancel")
    h.pay("rent", ASK)
    h.retry(batch=True)
    h.work()
    h.hostile_block(pick=-1, greedy=True)


@needs("I9", queue, "withdraw_revoked", returning([]), "programs")
def a_revocation_withdraws_what_is_unsigned(h):
    h.fund()
    h.queue()
    h.work(ASK, rounds=1)
    h.revoke()
    h.restart()
    h.work()


@needs("events:", WalletWorker, "_unusual_records", returning(None), "programs")
def the_worker_loads_all_payments_after_a_block(h):
    h.fund()
    h.queue_and_work()
    h.work()
    h.blocks()
    h.work()


@pytest.mark.parametrize("name", RULES)
def test_the_history_passes_with_the_rule(name, request):
    history = request.getfixturevalue(RULES[name].fixture)
    RULES[name].steps(history)
    history.quiet_week()


@pytest.mark.parametrize("name", RULES)
def test_an_invariant_fails_without_the_rule(name, request, monkeypatch):
    rule, history = RULES[name], request.getfixturevalue(RULES[name].fixture)
    rule.remove(monkeypatch)
    with pytest.raises(AssertionError, match=f"^{rule.invariant} "):
        rule.steps(history)

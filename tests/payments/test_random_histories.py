# tier: all
"""The invariants of `payments.oracle` hold for the product's own payment code under random histories.

`ASSENT_PAYMENT_HISTORIES` sets the number of histories, and `ASSENT_PAYMENT_SEED` selects other ones. With `-s`, the
tests print in how many histories each situation came up.
"""

import os
import time
from collections import Counter

import pytest
from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis import strategies as st
from hypothesis.internal.conjecture.engine import ConjectureRunner
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    precondition,
    rule,
    run_state_machine_as_test,
)
from payments.bitcoin import PEERS
from payments.coordinator import NODES
from payments.history import Env, History
from payments.oracle import FINAL
from payments.programs import ProgramHistory
from payments.stand_ins import Setting

from assent._client.payment_state.rules.model import Status
from assent._client.payments.results.results import Outcome
from cluster.protocol.records.client.payments import StopReason

HISTORIES = int(os.environ.get("ASSENT_PAYMENT_HISTORIES", "100"))
SEED = int(os.environ.get("ASSENT_PAYMENT_SEED", "1"))
STEPS = 30

EXPECTED = {
    *(f"status: {status}" for status in Status),
    *(f"stop: {reason}" for reason in StopReason if reason != "refunded"),  # only an invoice is
    *(f"outcome: {outcome}" for outcome in Outcome),
    *(f"crash after a {effect}" for effect in ("record", "database write", "request", "broadcast")),
    *(f"lost: {what}" for what in ("database", "record log")),
    "balances compared with the chain",
    "deposit replaced",
    "final: not paid",
    "final: paid",
    "imported payment",
    "mined after its stop",
    "paid again on purpose",
    "payment undone by a reorg",
    "retry of a stopped payment",
    "unconfirmed change spent",
    "unsigned attempt superseded",
}
"""The situations that a run must reach."""

EXPECTED_OF_PROGRAMS = {
    "balances compared with the chain",
    "lost: database",
    "order: known",
    "open payment left out of a state",
    "replaced batch mined",
    "retry of a stopped payment",
    "smaller batch",
    "withdrawn by a revocation",
}


_one_of = st.sampled_from

# Repeated values are drawn more often.
_ENV = st.builds(
    Env,
    nodes=_one_of(("approve",) * 6 + ("ask",) * 3 + ("withhold",) + NODES),
    peer=_one_of(("honest",) * 11 + PEERS),
    crash=_one_of((None,) * 36 + tuple(range(14))),
)
_WHO = _one_of([0, 0, 0, 1])
_PICK = _one_of([0, 0, 0, 1, 1, 2, 3, 4, 5, 6])
_RATE = _one_of([None, None, None, 1_000, 5_000, 20_000])
_RARELY = _one_of([False, False, False, True])


def _rule(name: str, **arguments):
    """Return a rule that calls the method `name` of the history. A failure is printed as such calls."""

    def run(machine: "Machine", **drawn) -> None:
        getattr(machine.history, name)(**drawn)
        machine.steps += 1
        if machine.steps == STEPS:
            machine.history.quiet_week()

    run.__name__ = name
    return rule(**arguments)(run)


def _later_rule(name: str, **arguments):
    has_payments = precondition(lambda machine: any(oracle.payments for oracle in machine.history.oracles))
    return has_payments(_rule(name, **arguments))


_BILL, _COIN = _one_of(["rent", "rent", "rent", "fuel", "large"]), _one_of([None] * 12 + [0, 1, 2])
_PAY = {"who": _WHO, "bill": _BILL, "again": _RARELY, "rate": _RATE, "coin": _COIN, "env": _ENV}
_CANCEL = {"who": _WHO, "pick": _PICK, "on_chain": _RARELY, "env": _ENV}
_BLOCKS = {"count": _one_of([1, 1, 1, 2, 5, 6]), "miners": _one_of(["mine", "mine", "ignore", "forget"])}
_HOSTILE = {"pick": _PICK, "depth": _one_of([0, 0, 0, 1, 1, 2, FINAL - 1]), "greedy": st.booleans()}
_THEN = _one_of(["nothing", "mined", "mined later", "coin reused"])


class Machine(RuleBasedStateMachine):
    """Draws the steps of one history, and adds the situations that it reached to `totals`."""

    history_type = History

    def __init__(self, setting: Setting, totals: Counter[str]) -> None:
        super().__init__()
        self.history, self.totals, self.steps = self.history_type(setting), totals, 0

    @initialize(coins=st.integers(1, 3), lists_activity=st.booleans())
    def fund(self, coins: int, lists_activity: bool) -> None:
        self.history.fund(coins, lists_activity=lists_activity)

    def teardown(self) -> None:
        self.totals.update(self.history.reached)
        self.totals.update(histories=1, steps=self.steps)
        self.history.close()


class Owners(Machine):
    """Two owners type commands."""

    # A rule that is listed several times is drawn more often.
    pay_1, pay_2, pay_3, pay_4 = (_rule("pay", **_PAY) for _ in range(4))
    cancel_1, cancel_2, cancel_3 = (_later_rule("cancel", **_CANCEL) for _ in range(3))
    blocks_1, blocks_2 = (_rule("blocks", **_BLOCKS) for _ in range(2))
    hostile_1, hostile_2 = (_later_rule("hostile_block", **_HOSTILE) for _ in range(2))
    serve_1, serve_2 = (_later_rule("serve", who=_WHO, env=_ENV) for _ in range(2))
    pay_with_key = _rule("pay_with_key", who=_WHO, retry=_one_of([True, True, False]), rate=_RATE, env=_ENV)
    sweep = _rule("sweep", who=_WHO, merge=_RARELY, rate=_RATE, coin=_one_of([None, None, 0, 1]), env=_ENV)
    hesitate = _rule("pay_and_hesitate", who=_WHO, meanwhile=_one_of(["rent", "fuel", "block"]), env=_ENV)
    bump = _later_rule("bump", who=_WHO, pick=_PICK, rate=_one_of([None, 5_000, 10_000, 50_000]), env=_ENV)
    balance = _rule("balance", who=_WHO, env=_ENV)
    receive = _rule("receive", who=_WHO, paid=_one_of([True, True, False]), env=_ENV)
    withdraw = _rule("approve_after_withdrawal", who=_WHO, keyed=st.booleans(), then=_THEN)
    displace = _rule("replace_a_parent", who=_WHO, child=_one_of(NODES[:3]), original_wins=st.booleans())
    correct = _rule("correct_a_fee", who=_WHO, coin=_one_of([None, None, 0, 1]), env=_ENV)
    forget = _rule("forget_a_parent", who=_WHO, env=_ENV)
    approve = _later_rule("approve")
    replace_deposit = _rule("replace_deposit", pick=_PICK, version=st.integers(0, 3))
    wait = _later_rule("wait", hours=_one_of([1, 13, 13, 25, 7 * 24]))
    lose = _later_rule("lose", who=_WHO, what=_one_of(["database"] * 4 + ["record log", "both"]))
    forge = _later_rule("forge", who=_WHO)
    quiet_week = _later_rule("quiet_week")


_PROGRAM, _BATCH = _one_of([0, 0, 1]), _one_of([True, True, False])
_QUEUE = {"count": _one_of([1, 1, 2, 3, 4]), "batch": _BATCH, "program": _PROGRAM, "rate": _RATE, "env": _ENV}
_AGAIN = {"pick": _PICK, "batch": _BATCH, "program": _PROGRAM, "env": _ENV}
_CHANGE = {"pick": _PICK, "whole": st.booleans(), "on_chain": _RARELY, "env": _ENV}
_WORK = {"rounds": _one_of([None] * 4 + [1, 2]), "after_s": _one_of([0, 10, 15, 15]), "env": _ENV}


class Programs(Machine):
    """Programs use the wallet service, and now and then an owner types a command."""

    history_type = ProgramHistory

    queue = _rule("queue", **_QUEUE)
    queue_1, queue_2, queue_3 = (_rule("queue_and_work", **_QUEUE) for _ in range(3))
    work_1, work_2, work_3, work_4 = (_later_rule("work", **_WORK) for _ in range(4))
    repeat = _later_rule("repeat", **_AGAIN)
    retry_1, retry_2 = (_later_rule("retry", named=_one_of([True] * 3 + [False]), **_AGAIN) for _ in range(2))
    change = _later_rule("change", role=_one_of(["cancel", "bump"]), rate=_one_of([None, 50_000]), **_CHANGE)
    cancel_1, cancel_2 = (_later_rule("change_and_work", **_CHANGE) for _ in range(2))
    bump = _later_rule("change_and_work", role=st.just("bump"), rate=_one_of([10_000, 50_000]), **_CHANGE)
    leave = _rule(
        "leave_a_batch",
        env=_one_of([Env("ask"), Env("withhold")]),
        pick=st.integers(0, 2),
        then=_one_of(["nothing", "retry", "again", "mined"]),
        batch=_BATCH,
    )
    revoke = _later_rule("revoke", program=_PROGRAM, env=_ENV)
    restart = _later_rule("restart")
    blocks_1, blocks_2, blocks_3 = (_rule("blocks", **_BLOCKS) for _ in range(3))
    hostile_1, hostile_2 = (_later_rule("hostile_block", **_HOSTILE) for _ in range(2))
    approve = _later_rule("approve")
    replace_deposit = _rule("replace_deposit", pick=_PICK, version=st.integers(0, 3))
    receive = _rule("receive", who=_WHO, env=_ENV)
    wait = _later_rule("wait", hours=_one_of([1, 13, 13, 25, 7 * 24]))
    lose = _later_rule("lose", what=_one_of(["database"] * 6 + ["record log", "both"]))
    owner_pays = _rule("pay", **_PAY)
    owner_cancels = _later_rule("cancel", **_CANCEL)
    owner_bumps = _later_rule("bump", pick=_PICK, env=_ENV)
    quiet_week = _later_rule("quiet_week")


def search(setting: Setting, histories: int, machine: type[Machine] = Owners) -> Counter[str]:
    """Run random histories, and return in how many of them each situation came up."""
    totals, started_s = Counter[str](), time.process_time()
    options = settings(
        max_examples=histories,
        stateful_step_count=STEPS,
        derandomize=False,
        database=None,
        phases=[Phase.generate],  # a failure has at most 30 steps, and shrinking it takes minutes
        report_multiple_bugs=False,
        suppress_health_check=list(HealthCheck),
    )
    with pytest.MonkeyPatch.context() as patch:
        # Hypothesis would spend most of the run on small variations of a few histories.
        patch.setattr(ConjectureRunner, "generate_mutations_from", lambda *_: None)
        run_state_machine_as_test(seed(SEED)(lambda: machine(setting, totals)), settings=options)
    print(f"\n{totals['histories']} histories in {time.process_time() - started_s:.0f} s of CPU")
    print("\n".join(f"{count:7} {situation}" for situation, count in sorted(totals.items())))
    return totals


@pytest.mark.patient
def test_the_invariants_hold(tmp_path, monkeypatch):
    assert EXPECTED - search(Setting(tmp_path, monkeypatch), HISTORIES).keys() == set()


@pytest.mark.patient
def test_the_invariants_hold_with_real_psbts_signatures_and_files(tmp_path, monkeypatch):
    totals = search(Setting(tmp_path, monkeypatch, is_real=True), max(5, HISTORIES // 100))
    assert totals["status: confirmed"]


@pytest.mark.patient
def test_the_invariants_hold_for_programs(tmp_path, monkeypatch):
    totals = search(Setting(tmp_path, monkeypatch), HISTORIES // 5, Programs)
    assert EXPECTED_OF_PROGRAMS - totals.keys() == set()

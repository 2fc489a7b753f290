"""A command outlasts its deadline while the payments that it waits for make progress, and ends when they stall.

The wallet has one coin. Other processes are generators, which go on whenever the command pauses.
"""

from dataclasses import replace
from itertools import count

import pytest
from payments.coordinator import Connection
from payments.history import ASK
from worlds.own_rounds import drive

from assent._client.payments.authority import Authority
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.driving.rounds import Rounds
from assent._client.payments.driving.steps import Steps
from assent._client.payments.planning.plan import commit
from assent._client.payments.planning.starting import PaymentPlanner
from assent.cli.common.hints import with_hint
from cluster.devices.client_views import NodeView
from cluster.errors import ClusterError
from cluster.protocol.messages.kinds import NO_ID, Decision, Verdict
from cluster.protocol.messages.states import StatusState
from cluster.protocol.requests.service.payment_results import NodeVerdict

PAUSE_S = 2
LONGEST_S = 3_600


class Scene:
    """One command, and the other process of its client. `elapsed_s` counts from the command's start."""

    def __init__(self, history, other, patch):
        self.history, self.other, self._patch = history, other, patch
        self.clock = history.setting.clock
        self.computer = history.computers[0]
        self.session = self.computer.session
        self.authority = Authority.of(self.session, other.ledger.wallet_id)
        self.has_service = False
        self._started_s = self.clock.now_s
        self._bills = count()

    @property
    def elapsed_s(self):
        return self.clock.now_s - self._started_s

    def order(self):
        return self.history._order(0, f"bill {next(self._bills)}", 1_000)

    def with_service(self):
        """Let the other process be the service, which locks a payment only for a moment."""
        self.has_service = True
        self._patch.setattr("assent._client.payments.driving.waiting.has_service", lambda _: True)

    def draft(self):
        planner = PaymentPlanner(self.other, self.order())
        plan = commit(self.other, planner(), planner, self.authority, was_shown=False)
        if self.has_service:
            self.other.locks.close()
        return plan

    def judge(self, plan, *decisions, waits_for=()):
        verdicts = [
            NodeVerdict(f"node{number}", "online", decision, (), waits_for=waits_for * (decision == "ask"))
            for number, decision in enumerate(decisions)
        ]
        self.other.ledger.index.store_verdicts(plan.transaction.txid, verdicts, is_delayed=False)

    def sign(self, plan):
        with self._patch.context() as patch:
            patch.setattr(Rounds, "_broadcast", lambda *_: None)
            is_held = plan.payment.id in self.other.locks._held
            drive(self.session, self.other, plan.payment.id)
        if is_held:
            self.other.locks.take(plan.payment.id)

    def broadcast(self, plan):
        drive(self.session, self.other, plan.payment.id)

    def idle(self, seconds):
        yield from range(seconds // PAUSE_S)

    def payments(self, number, each_s):
        """Make payments in a row. Each takes the change of the one before it at once."""
        for _ in range(number):
            plan = self.draft()
            yield from self.idle(each_s)
            self.sign(plan)
            self.broadcast(plan)
            if len(self.history.bitcoin.mempool) == 10:
                self.history.blocks()
                self.other.sync()
                self.wallet.sync()

    def pay(self, others, *, wait_s=0, before_settling=lambda plan: None):
        """Run the command beside `others`, which get to their first pause before it starts."""

        def pause(_):
            assert self.elapsed_s < LONGEST_S, "the command never ends"
            self.clock.sleep(PAUSE_S)
            next(others, None)

        for module in ("commands.command", "driving.waiting"):
            self._patch.setattr(f"assent._client.payments.{module}.pause_watching", pause)
        with self.computer.another_process() as self.wallet:
            self.wallet.sync()
            next(others, None)
            command = PaymentCommand(self.wallet, lambda: self.session, wait_s=wait_s)
            plan = command.instruct(PaymentPlanner(self.wallet, self.order()))
            before_settling(plan)
            return command.settle(plan, until_confirmed=False)

    def fails(self, others, **options):
        with pytest.raises(ClusterError) as raised:
            self.pay(others, **options)
        return raised.value


@pytest.fixture
def scene(history, monkeypatch):
    history.fund()
    history.computers[0].start()
    with history.computers[0].another_process() as other:
        other.sync()
        yield Scene(history, other, monkeypatch)


@pytest.fixture(params=["command", "service"])
def driver(request, scene):
    if request.param == "service":
        scene.with_service()


def test_the_eighth_command_pays_after_seven_slow_payments(scene, driver):
    assert scene.pay(scene.payments(7, each_s=40)).outcome == "paid"
    assert (scene.elapsed_s, len(scene.history.bitcoin.mempool)) == (280, 8)


def slowly(scene, plan):
    """Take most of a minute for each step of a payment, about which the spare asks its owner."""
    for decisions in ((None, None, "ask"), ("approve", None, "ask"), ("approve", "approve", "ask")):
        scene.judge(plan, *decisions)
        yield from scene.idle(50)
    scene.sign(plan)
    yield from scene.idle(50)
    scene.broadcast(plan)


def test_each_step_of_the_payment_ahead_is_progress(scene, driver):
    assert scene.pay(slowly(scene, scene.draft())).outcome == "paid"
    assert scene.elapsed_s == 200


def test_a_command_that_waited_for_coins_still_watches_its_own_payment_to_the_end(scene):
    own = []

    def hand_over(plan):
        scene.wallet.locks.close()
        assert scene.other.locks.take(plan.payment.id)
        own.append(plan)

    def others():
        yield from scene.payments(3, each_s=40)
        yield
        yield from slowly(scene, own[0])

    assert scene.pay(others(), before_settling=hand_over).outcome == "paid"


def test_a_command_stops_watching_its_own_payment_once_that_has_stalled(scene):
    def hand_over(plan):
        scene.wallet.locks.close()
        assert scene.other.locks.take(plan.payment.id)

    assert scene.fails(scene.payments(3, each_s=40), before_settling=hand_over).code == "awaiting-approval"
    assert scene.elapsed_s == 120 + 60


@pytest.mark.parametrize(("wait_s", "ends_s"), [(0, 180), (600, 660)])
def test_a_command_ends_when_the_command_ahead_hangs(scene, wait_s, ends_s):
    def others():
        yield from scene.payments(3, each_s=40)
        scene.draft()

    error = scene.fails(others(), wait_s=wait_s)
    assert (error.code, error.facts["can_queue"]) == ("insufficient-funds", True)
    assert "no progress" in str(error)
    assert scene.elapsed_s == ends_s + PAUSE_S


def test_a_command_ends_when_the_service_gets_no_further(scene):
    def others():
        yield from scene.payments(3, each_s=40)
        scene.draft()

    scene.with_service()
    assert scene.fails(others()).code == "insufficient-funds"
    assert scene.elapsed_s == 180


def test_a_steady_stream_of_payments_does_not_keep_a_command_for_ever(scene, driver):
    error = scene.fails(scene.payments(40, each_s=10))
    assert (error.code, error.facts["can_queue"]) == ("insufficient-funds", True)
    assert scene.elapsed_s == 250


@pytest.mark.parametrize("wait_s", [0, 300])
def test_slow_payments_keep_a_command_at_most_ten_minutes_past_its_deadline(scene, driver, wait_s):
    error = scene.fails(scene.payments(24, each_s=50), wait_s=wait_s)
    assert error.code == "insufficient-funds"
    assert "--queue" in with_hint(error)
    assert scene.elapsed_s == wait_s + 600


def test_many_quick_payments_do_not_end_a_wait_before_its_deadline(scene):
    assert scene.pay(scene.payments(30, each_s=10), wait_s=600).outcome == "paid"


@pytest.mark.parametrize("wait_s", [0, 600])
@pytest.mark.parametrize("decisions", [("approve", "ask", "ask"), ("approve", "approve", "ask")], ids=str)
def test_a_person_gets_only_the_time_that_the_user_gave(scene, wait_s, decisions):
    """In the second case, the policies demand the third node."""
    scene.judge(scene.draft(), *decisions, waits_for=("its owner approves",))
    assert scene.fails(iter(()), wait_s=wait_s).code == "insufficient-funds"
    assert scene.elapsed_s == wait_s


def test_a_refusal_of_the_payment_ahead_frees_its_coin(scene):
    """As in a freeze, which then also refuses the command's own payment."""

    def others():
        yield from scene.payments(3, each_s=40)
        plan = scene.draft()
        yield from scene.idle(40)
        scene.history.coordinator.nodes = "refuse"
        with pytest.raises(ClusterError):
            scene.sign(plan)

    assert scene.fails(others()).exit_code == 4
    assert scene.elapsed_s == 160


def test_a_command_does_not_wait_for_a_coin_that_another_client_spends(history):
    history.fund()
    history.pay(env=ASK, who=1)
    started_s = history.setting.clock.now_s
    assert history.pay("fuel").code == "insufficient-funds"
    assert history.setting.clock.now_s - started_s < 10


def test_evidence_that_comes_and_goes_is_progress_only_once(scene):
    plan = scene.draft()
    unsent = scene.other.ledger.state().attempt(plan.transaction.txid)
    steps = Steps([unsent], 0)
    for now_s in range(1, 10):
        steps.note([replace(unsent, has_evidence=bool(now_s % 2))], now_s)
    assert (steps.latest_s, steps.new_attempts) == (1, 0)


def slow_nodes(scene, monkeypatch, *, approvals_s, signature_s):
    """Let two nodes approve at these times and the spare ask at once. Every wait lasts as long as it may."""
    answer = Connection.answer

    def node(decision):
        verdict = Verdict(decision, (), NO_ID, NO_ID, 0, 0, NO_ID, 0, (), (), (), 0)
        return NodeView("online", None if decision is None else verdict)

    def wait(connection, until, timeout_s):
        [view] = connection.signing.values()
        if view.state == StatusState.UNSENT:
            scene.history.coordinator.receive(view.asked)
        for _ in range(round(timeout_s)):
            scene.clock.sleep(1)
            decisions = [Decision.APPROVE if scene.elapsed_s >= at_s else None for at_s in approvals_s]
            keys = [member.identity for member in scene.session.party.roster.nodes]
            view.state = StatusState.OPEN
            view.nodes = dict(zip(keys, map(node, [*decisions, Decision.ASK]), strict=True))
            if scene.elapsed_s >= signature_s:
                answer(connection, view)
            if until():
                return True
        return False

    monkeypatch.setattr(Connection, "wait", wait)


def test_nodes_that_approve_late_get_time_to_sign(scene, monkeypatch):
    slow_nodes(scene, monkeypatch, approvals_s=(12, 26), signature_s=40)
    assert scene.pay(iter(())).outcome == "paid"


@pytest.mark.parametrize("approvals_s", [(1, 2), (1, 12)], ids=str)
def test_nodes_that_approve_and_never_sign_end_the_command(scene, monkeypatch, approvals_s):
    slow_nodes(scene, monkeypatch, approvals_s=approvals_s, signature_s=LONGEST_S)
    assert scene.fails(iter(())).exit_code in (5, 6)
    assert scene.elapsed_s - approvals_s[-1] in (15, 16)

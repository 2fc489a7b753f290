"""The wallet service sends what races another spender before it waits for anybody's list of payments."""

import time
from threading import Event

import pytest
from worlds.btcd import MINER
from worlds.paper_money import a_home
from worlds.paper_queue import QueuePocket, submission
from worlds.world import World

from assent.phone.instructions import DeviceInstructions
from assent.phone.reports import HERE
from cluster.errors import Waiting
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.requests.service.wallet_payloads import DraftCancel


def test_claims_and_a_cancellation_go_before_a_repeated_question(tmp_path, monkeypatch, capsys):
    pocket = QueuePocket(a_home(tmp_path), monkeypatch, capsys)
    pocket.earn(1_000_000)
    txid = pocket("pay", MINER, "10_000sat", "--fee", "2sat/vB", "--wait", "0s")["txid"]
    steps = []
    monkeypatch.setattr("assent.service.holding.ask_for_missed", lambda *_, **__: steps.append("question"))
    with pocket.serving():
        worker, drafts = pocket.worker, DeviceInstructions()
        worker.step()
        drafted = drafts.draft_cancel(worker._wallet, HERE, DraftCancel(txid, rate_kvb=9_000))
        drafts.confirm(worker._wallet, HERE, drafted.token, worker._client)
        monkeypatch.setattr(worker, "_drive_loop_outs", lambda: steps.append("claims"))
        monkeypatch.setattr(worker._rounds, "_request", lambda _: steps.append("cancellation"))
        monkeypatch.setattr(worker._queue, "step", lambda _: steps.append("queue"))
        pocket.world.advance(20_000)
        steps.clear()
        assert worker.has_work() and worker.step()
    assert steps[:4] == ["claims", "cancellation", "question", "queue"]


@pytest.fixture
def shared(tmp_path, monkeypatch, capsys) -> QueuePocket:
    monkeypatch.setattr(World, "clients", ("client", "laptop"))
    pocket = QueuePocket(a_home(tmp_path), monkeypatch, capsys)
    pocket.earn(1_000_000, 1_000_000)
    return pocket


@pytest.mark.parametrize("question", ["lost requests", "other clients"])
def test_claims_and_a_new_cancellation_go_on_while_a_list_is_withheld(shared, monkeypatch, question):
    txid = shared("pay", MINER, "10_000sat", "--fee", "2sat/vB", "--wait", "0s")["txid"]
    monkeypatch.setattr("assent._client.requests.activity._WAIT_S", 12)
    deliver, asked, claims, cancels = shared.world.hook, [], [], []
    with shared.serving():
        worker, drafts = shared.worker, DeviceInstructions()
        if question == "other clients":
            worker.step()
            shared.submit(submission(1))

        def withhold(envelope):
            if envelope.kind is Kind.ACTIVITY and not asked:
                asked.append(time.monotonic())
                worker._wallet.sync()
                drafted = drafts.draft_cancel(worker._wallet, HERE, DraftCancel(txid, rate_kvb=9_000))
                drafts.confirm(worker._wallet, HERE, drafted.token, worker._client)
            return [] if envelope.kind is Kind.ACTIVITY else deliver(envelope)

        def note(requests):
            cancels.append(time.monotonic())
            send(requests)

        shared.world.hook, send = withhold, shared._requests.send
        monkeypatch.setattr(worker, "_drive_loop_outs", lambda: claims.append(time.monotonic()))
        monkeypatch.setattr(shared._requests, "send", note)
        worker.has_work()
        worker.step()
    assert cancels[0] - asked[0] <= 1  # in simulated seconds
    assert sum(asked[0] < at < asked[0] + 10 for at in claims) >= 3
    assert not shared.troubles()


def test_claims_go_on_while_the_own_node_hangs(shared, monkeypatch):
    claimed, seen = Event(), []

    def hang(*_):
        claimed.clear()
        shared.world.advance(3_000)
        seen.append(claimed.wait(10))
        raise Waiting("no reply", code="timeout")

    with shared.serving():
        shared.worker.step()
        shared.submit(submission(1))
        monkeypatch.setattr(
            "assent._client.requests.node_activity.node_beside", lambda _: shared.home.datadir
        )
        monkeypatch.setattr("assent._control.control_call", hang)
        monkeypatch.setattr(shared.worker, "_drive_loop_outs", claimed.set)
        shared.worker.step()
    assert seen == [True]


def test_slow_urgent_steps_do_not_make_a_coordinator_look_silent(shared):
    with shared.serving():
        wallet = shared.worker._wallet
        wallet.meanwhile = lambda: shared.world.advance(4_000)
        shared.worker.step()
        assert wallet.ledger.has_asked

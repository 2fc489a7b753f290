"""The wallet service sends what races another spender before it waits for anybody's list of payments."""

from worlds.btcd import MINER
from worlds.paper_money import a_home
from worlds.paper_queue import QueuePocket

from assent.phone.instructions import DeviceInstructions
from assent.phone.reports import HERE
from cluster.protocol.requests.wallet_payloads import DraftCancel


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

# tier: all
"""A client learns from the coordinators and from its node which of its own requests its log lacks."""

from __future__ import annotations

import os
from dataclasses import replace
from types import SimpleNamespace

import pytest
from worlds.btcd import MINER
from worlds.two_offices import Offices

from assent._client.datadir.held_programs import hold_of
from assent._client.payments.commands.missed_requests import ask_for_missed
from assent._client.payments.planning.batches import BatchLimit
from assent._client.requests.lost_requests import LostRequests, NodeAnswer, find_lost_requests
from assent._client.settings.service_config import ServiceConfig
from assent.service.holding import HoldWatch
from assent.service.queueing import QueueWorker
from assent.service.status import StatusBoard
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.signer.heads import QuarantineRecord


@pytest.fixture
def alone(tmp_path, monkeypatch, capsys) -> Offices:
    return Offices(tmp_path, monkeypatch, capsys, clients=("client",))


def lost(offices: Offices) -> LostRequests:
    with offices.opened() as (client, wallet):
        return find_lost_requests(client, wallet)


def test_each_source_lists_a_mined_request_that_a_sole_client_lacks(alone, monkeypatch):
    monkeypatch.setattr("cluster.admin.signing.recent_verbs.REPLY_BYTES", 1)
    alone.pocket("pay", MINER, "5000sat", "--fee", "2sat/vB", "--wait", "0s")
    assert lost(alone) == LostRequests((), ("coord", "relay"), (), NodeAnswer.SILENT)
    sent = [alone.signed(coin, 30_000, by="client") for coin in (0, 1)]
    alone.chain.confirm(sent[0])
    assert [request.transaction for request in lost(alone).requests] == [tx.raw for tx in sent]
    alone.silence("coord", "relay")
    assert lost(alone) == LostRequests((), (), ("coord", "relay"), NodeAnswer.SILENT)
    alone.world.restart("node0")
    with alone.home.running():
        assert [request.transaction for request in lost(alone).requests] == [tx.raw for tx in sent]


def test_another_clients_request_is_not_lost_even_if_a_coordinator_says_so(tmp_path, monkeypatch, capsys):
    offices = Offices(tmp_path, monkeypatch, capsys)
    offices.signed(0, 30_000)
    handler = offices.world.seats["coord"].machine._activity
    page, laptop = handler._own_page, offices.world.seats["laptop"].identity.public
    handler._own_page = lambda wallet_id, _, after: page(wallet_id, laptop, after)
    with offices.home.running():
        assert lost(offices) == LostRequests((), ("coord", "relay"), (), NodeAnswer.LISTED)


def test_the_node_reports_its_quarantine(alone):
    alone.world.node("node0").heads.apply(QuarantineRecord(1_234, 0, 1, 0, 2, NO_ID, None))
    with alone.home.running():
        result = lost(alone)
    assert (result.node, result.quarantined_ms) == (NodeAnswer.QUARANTINED, 1_234)


@pytest.mark.parametrize(
    "page_ms", [{"coord": 2_500, "relay": 60_000}, {"coord": 450, "relay": 5}, {"coord": 2_000, "relay": 5}]
)
def test_slow_pages_keep_only_the_queue_waiting_and_are_all_read(alone, monkeypatch, page_ms):
    world = alone.world
    for sats in range(1_000, 1_010):
        alone.signed(0, sats, by="client")
    clock = SimpleNamespace(monotonic=lambda: world.now.monotonic_ms / 1000)
    for module in ("_client.requests.activity", "service.holding", "_client.retrying"):
        monkeypatch.setattr(f"assent.{module}.time", clock, raising=False)
    monkeypatch.setattr("cluster.coordinator.signing.activity.OWN_ENTRIES", 1)
    monkeypatch.setattr("assent.service.holding._NODE_WAIT_S", 0)
    monkeypatch.setattr("assent.service.holding._LONGEST_RETRY_S", 0)
    world.hook = lambda e: [replace(e, delay_ms=page_ms[e.sender]) if e.addressee == "client" else e]
    with alone.opened() as (client, wallet):
        watch, answers = HoldWatch(client, wallet), []
        while not wallet.ledger.has_asked and len(answers) < 16:
            started_ms = world.now.monotonic_ms
            assert watch.ask(wallet.ledger.state())
            assert world.now.monotonic_ms - started_ms <= 4_500  # a simulated wait lasts until the next event
            answers.append(wallet.ledger.has_asked)
        assert (answers[0], answers[-1]) == (False, True)
        assert len(wallet.ledger.index.listed.load()) == 10


def test_a_coordinator_that_was_silent_at_the_start_is_asked_again(alone, monkeypatch):
    alone.signed(0, 1_000, by="client")
    monkeypatch.setattr("assent.service.holding._NODE_WAIT_S", 0)
    monkeypatch.setattr("assent._client.retrying._FIRST_DELAY_MS", 0)
    alone.world.hook = lambda envelope: [] if envelope.sender == "coord" else [envelope]
    with alone.opened() as (client, wallet):
        ledger, watch = wallet.ledger, HoldWatch(client, wallet)
        monkeypatch.setattr(ledger.index.queue, "has_waiting", lambda: True)
        watch.ask(ledger.state())
        assert ledger.has_asked and hold_of(ledger.client_wallets(), ledger.wallet_id) is None
        alone.world.hook = lambda envelope: [envelope]
        watch.ask(ledger.state())
        assert hold_of(ledger.client_wallets(), ledger.wallet_id).reason == "unrecorded-request"


@pytest.fixture
def restored(alone, monkeypatch) -> Offices:
    """The service runs, and only a silent coordinator knows the payment that the client has missed."""
    alone.signed(0, 30_000, by="client")
    alone.silence("coord")
    clock = SimpleNamespace(monotonic=lambda: alone.world.now.monotonic_ms / 1000)
    for module in ("service.holding", "_client.retrying"):
        monkeypatch.setattr(f"assent.{module}.time", clock)
    monkeypatch.setattr("assent._client.requests.node_activity.node_beside", lambda _: None)
    monkeypatch.setattr("assent._client.payments.commands.missed_requests._service_run", lambda _: "run")
    return alone


@pytest.mark.parametrize("returns", [True, False])
def test_an_old_queue_waits_five_minutes_for_a_silent_coordinator(restored, returns):
    restored.queue("19")
    with restored.opened() as (client, wallet):
        ledger, watch, events = wallet.ledger, HoldWatch(client, wallet), []
        wallet.progress = events.append
        for pause_ms in (270_000, 15_000 if returns else 30_000):
            assert watch.ask(ledger.state()) and not ledger.has_asked
            restored.world.advance(pause_ms)
        assert [event.code for event in events] == ["coordinator-unreachable"]
        if returns:
            restored.silence("relay")  # its earlier answer still counts
        assert watch.ask(ledger.state()) and ledger.has_asked
        assert (hold_of(ledger.client_wallets(), ledger.wallet_id) is not None) == returns


@pytest.mark.parametrize(("silent", "is_healthy"), [(["coord"], True), (["coord", "relay"], False)])
def test_the_service_is_healthy_while_its_queue_waits_only_for_a_further_coordinator(
    restored, silent, is_healthy
):
    restored.silence(*silent)
    restored.queue("19")
    with restored.opened() as (client, wallet):
        watch, board = HoldWatch(client, wallet), StatusBoard(lambda _: None)
        wallet.progress = board.report
        restored.world.advance(20_000)
        assert watch.ask(wallet.ledger.state()) and not wallet.ledger.has_asked
        watch.report()
    assert board.status((), has_coordinator=True).has_coordinator == is_healthy


@pytest.mark.parametrize("is_old", [False, True])
def test_a_late_worker_waits_only_if_its_queue_is_older_than_the_service(restored, is_old):
    restored.queue("19")
    with restored.opened() as (client, wallet):
        ledger, socket = wallet.ledger, client.party.datadir.control_socket
        started_s = ledger.index.queue.waiting()[1] / 1000 + (1 if is_old else -1)
        socket.touch()
        os.utime(socket, (started_s, started_s))
        assert HoldWatch(client, wallet).ask(ledger.state()) and ledger.has_asked != is_old


@pytest.mark.parametrize("silent", [["coord"], ["coord", "relay"]])
def test_one_answer_is_enough_for_a_payment_that_is_about_to_expire(restored, silent):
    restored.silence(*silent)
    patient, pressed = restored.queue("19"), restored.queue("20", life_ms=100_000)
    with restored.opened() as (client, wallet):
        ledger, watch = wallet.ledger, HoldWatch(client, wallet)
        queue = QueueWorker(client, wallet, ServiceConfig(), BatchLimit(), watch)
        watch.ask(ledger.state())
        queue.step(ledger.state())
        assert not queue.step(ledger.state())
        assert set(ledger.index.queue.all_waiting()) == (
            {patient, pressed} if "relay" in silent else {patient}
        )


@pytest.mark.parametrize("asker", ["command", "worker"])
def test_whoever_comes_next_in_a_run_of_the_service_asks_the_silent_coordinator(restored, asker):
    for key in ("20", "21"):  # what is queued after the start waits for no second coordinator
        with restored.opened() as (client, wallet):
            assert HoldWatch(client, wallet).ask(wallet.ledger.state()) and wallet.ledger.has_asked
        restored.queue(key)
    restored.world.restart("client")  # a real search ends with its connection
    restored.silence()
    with restored.opened() as (client, wallet):
        if asker == "command":
            ask_for_missed(client, wallet)
        else:
            HoldWatch(client, wallet).ask(wallet.ledger.state())
        assert hold_of(wallet.ledger.client_wallets(), wallet.ledger.wallet_id) is not None

# tier: ci
"""A command that waits for the nodes outlasts a lossy coordinator, a slow link and a clock that is set back."""

import time
from dataclasses import replace

import pytest
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, script_of
from worlds.paper_service import _run_briefly

from assent._client.payments.driving import attending
from cluster.devices.client_views import SigningView
from cluster.errors import PeerError
from cluster.process.device_connection import CONNECT_S, ClientConnection
from cluster.protocol.messages.states import StatusState
from taproot import Network, script_to_address

PAY = ("pay", script_to_address(script_of(1), Network.REGTEST), "60_000sat", "--fee", "2sat/vB", "--wait")
ASKING = POLICY.replace("then: approve", "then: ask")


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def funded(policy):
        pocket = QueuePocket(a_home(tmp_path, policy=policy), monkeypatch, capsys)
        pocket.earn(500_000)
        pocket("balance")
        return pocket

    return funded


def test_a_request_that_the_coordinator_has_lost_is_sent_again(make, monkeypatch):
    pocket, receive, statuses = make(ASKING), SigningView.receive, []

    def losing(view, status, wall_ms):
        receive(view, status, wall_ms)
        statuses.append(status)
        if len(statuses) in (3, 4, 5):
            view.state, view.codes = StatusState.REJECTED, ("request-unknown",)

    monkeypatch.setattr(SigningView, "receive", losing)
    monkeypatch.setattr(attending, "_LOOK_EVERY_S", 0)
    assert pocket(*PAY, "30s", fails=5)["payment"]["status"] == "awaiting_approval"
    assert len(statuses) > 5


def test_a_coordinator_that_goes_away_after_a_verdict_is_waited_for(make, monkeypatch):
    pocket, wait, waits = make(ASKING), ClientConnection.wait, []

    def interrupted(connection, *arguments, **options):
        if connection.client.signing and connection.client.cluster.heard and not waits:
            waits.append(time.monotonic())
            time.sleep(CONNECT_S + 1)
            raise PeerError("it cannot be reached", code="coordinator-unreachable")
        return wait(connection, *arguments, **options)

    monkeypatch.setattr(ClientConnection, "wait", interrupted)
    pocket(*PAY, "30s", fails=5)
    assert time.monotonic() - waits[0] > 20


def test_the_time_for_the_verdicts_starts_after_the_dialling(make, monkeypatch):
    pocket, dialled = make(POLICY), set()

    def dial(connection, *_):
        for _ in range(0 if connection in dialled else 48):
            _run_briefly(pocket.world)
        dialled.add(connection)

    def slow(envelope):
        is_delayed = envelope.sender.startswith(("node", "client"))
        return [replace(envelope, delay_ms=2_000)] if is_delayed else pocket._divert(envelope)

    monkeypatch.setattr(ClientConnection, "_await_dialling", dial)
    pocket.world.hook = slow
    assert pocket(*PAY, "0s")["outcome"] == "paid"


def test_a_delayed_payment_needs_no_new_requests_after_the_clock_is_set_back(make, monkeypatch):
    pocket = make(POLICY.replace("then: approve", "then: {wait: {delay: 2h}}"))
    with monkeypatch.context() as patch:
        patch.setattr(time, "time", lambda: pocket.world.now.wall_ms / 1000 + 600)
        patch.setattr(time, "time_ns", lambda: (pocket.world.now.wall_ms + 600_000) * 10**6)
        pocket(*PAY, "0s", fails=7)
    pocket(*PAY, "0s", fails=5)
    assert pocket.count_requests() <= 3

# tier: all
"""A payment that was entered on a phone finishes however often the app is closed, and never asks for its number."""

import pytest
from worlds.btcd import MINER
from worlds.phone_app import PhoneApp
from worlds.phone_owner import READY

from cluster.admin.control.requests import ConfirmClock, Find
from cluster.features.phone.device.node import LENT_MS
from cluster.protocol.requests.service.wallet_payloads import ConfirmDraft, DraftTransfer, Payee
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer

ASKS, NEEDS_NUMBER = "310000 sat", "1.5 BTC"
DAY_MS = 86_400_000


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def made(policy=READY["solo"]):
        app = PhoneApp.make(tmp_path, monkeypatch, capsys, policy=policy, coins=(200_000_000,))
        app.world.stop("node2")  # so the rollback check of a restarted device takes some seconds
        return app

    return made


@pytest.fixture
def app(make):
    app = make()
    with app.pocket.serving():
        yield app


def send(app, amount):
    draft = app.act("draft", wallet="vault", to=MINER, amount=amount, within=6)
    app.act("pay", spend=draft["spend"], proven=True)
    app.serve()


def reopen(app):
    app.shut()
    app.world.run(ms=1_000)
    app.open()


def approve_at_home(app):
    [ticket] = app.world.node("node0").signing.tickets.live()
    app.world.answer("node0", Answer(ticket.request_id, True, request_number(ticket.request_id)))
    app.serve()


def pending(app):
    return app.act("ask", request={"do": "pending"})["pending"]


def approve(app, request, **number):
    return app.act("ask", request={"do": "answer", "id": request["id"], "yes": True, **number}, proven=True)


def let_the_share_lock(app):
    app.world.advance(LENT_MS)
    app.serve()
    assert not app.is_unlocked


@pytest.mark.parametrize("amount", [ASKS, NEEDS_NUMBER])
def test_it_finishes_after_several_restarts(app, amount):
    send(app, amount)
    for _ in range(2):
        reopen(app)
        assert pending(app) == []
    app.shut()
    approve_at_home(app)
    app.open()
    app.serve()
    assert app.pocket.node.pool and pending(app) == [] and not app.is_unlocked


def test_a_computers_approval_outlasts_restarts_too(app):
    send(app, NEEDS_NUMBER)
    app.shut()
    approve_at_home(app)
    for _ in range(2):
        app.world.restart("node0")
        app.serve(12)
    app.open()
    app.serve()
    assert app.pocket.node.pool


def test_once_the_share_has_locked_one_approval_without_a_number_finishes_it(app):
    send(app, NEEDS_NUMBER)
    reopen(app)
    let_the_share_lock(app)
    approve_at_home(app)
    [request] = pending(app)
    assert request["is_own"] and not request["number"] and not app.pocket.node.pool
    assert app.act("ask", request=Find(request["id"]).to_json())["found"][0]["is_own"]
    approve(app, request)
    app.serve()
    assert app.pocket.node.pool


def test_a_restart_does_not_revive_an_approval_that_is_older_than_the_policy_allows(make):
    app = make(
        READY["solo"].replace(
            "{ask: {match: true}}\n    notify", "{ask: {match: true, within: 10min}}\n    notify"
        )
    )
    with app.pocket.serving():
        send(app, NEEDS_NUMBER)
        app.shut()
        app.world.advance(11 * 60_000)
        app.open()
        app.act("ask", request=ConfirmClock().to_json(), proven=True)
        approve_at_home(app)
        [request] = pending(app)
        assert request["is_own"] and not request["number"] and not app.pocket.node.pool
        approve(app, request)
        app.serve()
        assert app.pocket.node.pool


def test_a_restart_does_not_revive_an_approval_from_before_a_freeze(app):
    send(app, ASKS)
    app.act("ask", request={"do": "freeze", "wallet": "vault"})
    app.act("ask", request={"do": "thaw", "wallet": "vault"}, proven=True)
    reopen(app)
    assert not app.is_unlocked


def test_a_restart_does_not_revive_an_approval_after_the_deadline(app):
    send(app, ASKS)
    app.shut()
    app.world.advance(8 * DAY_MS)
    app.open()
    assert not app.is_unlocked


def test_another_devices_request_needs_its_number_but_only_once(app):
    draft = app.counter(DraftTransfer((Payee(MINER, 150_000_000),)), "node0")
    app.counter(ConfirmDraft(draft.token), "node0")
    app.serve(7)
    [request] = pending(app)
    assert "is_own" not in request and request["number"]
    assert approve(app, request)["about"]["decision"] == "ask"
    number = request_number(bytes.fromhex(request["id"]))
    assert approve(app, request, number=number)["about"]["decision"] == "approve"
    let_the_share_lock(app)
    assert approve(app, request)["about"]["decision"] == "approve"


def test_it_finishes_after_a_restart_if_the_other_signer_dropped_out_of_the_first_session(app, monkeypatch):
    send(app, ASKS)
    with monkeypatch.context() as patch:
        patch.setattr(app.world.node("node0").signing.orders, "order", lambda *_: None)
        approve_at_home(app)
    [ticket] = app.phone._running.node.signing.tickets.live()
    assert ticket.signed and not app.pocket.node.pool
    app.shut()
    app.world.restart("node0")
    app.serve(15)
    app.open()
    app.serve(60)
    assert app.pocket.node.pool

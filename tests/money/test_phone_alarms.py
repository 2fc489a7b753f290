# tier: all
"""A device raises an alarm if a payment that it refused is signed all the same, and a treasurer can freeze."""

import pytest
from msgspec import to_builtins
from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.paper_money import POLICY
from worlds.phone_app import PhoneApp

from cluster.admin.control.refusals import ListRefusals, OwnView, Transfer
from cluster.admin.node_handler import NodeHandler
from cluster.admin.signing.overruled import alarms_of
from cluster.coordinator.awaited import awaited
from cluster.protocol.payees.shown import Payment
from cluster.protocol.requests.service.wallet_payloads import (
    ConfirmDraft,
    DraftBump,
    DraftCancel,
    DraftTransfer,
    Payee,
)
from cluster.signer.node.owner_commands import Answer, Freeze, Thaw

FRIEND = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"
ASKS = POLICY.replace(
    "  - {name: any, when: {pays_only: anyone}, then: approve}",
    "  - {name: small, when: {pays_only: anyone, sent_up_to: 1_000sat}, then: approve}\n"
    "  - {name: any, when: {pays_only: anyone}, then: ask}",
)
DAY_MS = 86_400_000


@pytest.fixture
def app(request, tmp_path, monkeypatch, capsys):
    app = PhoneApp.make(tmp_path, monkeypatch, capsys, policy=ASKS, seat=getattr(request, "param", "node1"))
    with app.pocket.serving():
        yield app


both = pytest.mark.parametrize("app", ["node1", "tess"], indirect=True)


def instruct(app, wish):
    """Enter a payment, bump or cancellation on node0's device, and return the payment's id."""
    payment = app.counter(ConfirmDraft(app.counter(wish, "node0").token), "node0").payment.id
    app.serve(7)
    return payment


def start(app, to=MINER, sats=40_000, **options):
    return instruct(app, DraftTransfer((Payee(to, sats),), **options))


def answer(app, *, yes):
    request = app.act("ask", request={"do": "pending"})["pending"][-1]
    app.act("ask", request={"do": "answer", "id": request["id"], "yes": yes}, proven=yes)
    app.serve(1)
    return request


def others_sign(app, *names):
    for name in names or ("node0", "node2"):
        for ticket in app.world.node(name).signing.tickets.live():
            app.world.answer(name, Answer(ticket.request_id, True))
    app.serve()


def alarms(app):
    app.act("holdings", wallet="vault", fresh=True)
    return app.act("alarms")["alarms"]


def is_rung(app):
    key = app.world.seats[app.seat].identity.public
    return any(key in keys for keys in awaited(app.world.coordinator, app.world.now).values())


@both
def test_the_alarm_needs_no_history_and_lasts_until_it_is_dismissed(app):
    start(app)
    request = answer(app, yes=False)
    assert (alarms(app), is_rung(app)) == ([], False)
    others_sign(app)
    assert is_rung(app)
    [alarm] = app.act("alarms")["alarms"]
    assert (alarm["by"], alarm["txid"], alarm["fee_sats"]) == ("owner", request["txid"], request["fee_sats"])
    assert alarm["payments"] == [{"to": MINER, "amount_sats": 40_000}]
    app.open()
    assert app.act("alarms")["alarms"] == [alarm]
    app.act("dismiss-alarm", id=alarm["id"])
    app.open()
    assert alarms(app) == []


@both
def test_a_closed_app_learns_of_the_payment_and_of_its_bump_from_the_history(app):
    payment = start(app)
    request = answer(app, yes=False)
    app.shut()
    others_sign(app)
    instruct(app, DraftBump(payment))
    others_sign(app)
    app.pocket.node.confirm()
    app.open()
    [alarm] = alarms(app)
    assert alarm["txid"] != request["txid"] and alarm["fee_sats"] > request["fee_sats"]


@both
def test_a_new_request_for_the_same_payment_raises_it_and_another_from_the_same_coin_does_not(app):
    payment = start(app)
    answer(app, yes=False)
    app.shut()
    instruct(app, DraftCancel(payment))
    start(app, FRIEND)
    others_sign(app)
    app.open()
    assert alarms(app) == []
    app.shut()
    start(app, rate_kvb=3_000)
    others_sign(app)
    app.open()
    assert [alarm["payments"][0]["to"] for alarm in alarms(app)] == [MINER]


@both
def test_a_refusal_that_was_taken_back_raises_none(app):
    start(app)
    request = answer(app, yes=False)
    app.act("ask", request={"do": "answer", "id": request["id"], "yes": True}, proven=True)
    others_sign(app)
    assert app.pocket.node.pool
    assert alarms(app) == []


def test_refusing_the_bump_of_a_payment_that_others_signed_raises_none(app):
    app.shut()
    payment = start(app)
    others_sign(app)
    app.open()
    instruct(app, DraftBump(payment))
    answer(app, yes=False)
    assert alarms(app) == []


def test_a_refusal_by_the_policy_raises_it(app):
    app.act("ask", request={"do": "freeze", "wallet": "vault"})
    start(app)
    others_sign(app)
    assert [alarm["by"] for alarm in alarms(app)] == ["policy"]


def raised_at(world, name):
    handler = NodeHandler(
        world.node(name), b"", world.watch.judges[name].inner, lambda: world.seats[name].disk
    )
    reply, _ = handler.handle(ListRefusals().to_json(), world.now, bytes(32))
    return [alarm.by for alarm in alarms_of(ListRefusals.parse_reply(to_builtins(reply)))]


@pytest.mark.parametrize("app", ["tess"], indirect=True)
def test_a_retry_that_the_policy_approves_raises_none_at_the_node_that_was_not_needed(app):
    nodes, wallet_id = ("node0", "node1", "node2"), app.pocket.wallet.wallet_id
    for name in nodes:
        app.world.answer(name, Freeze(wallet_id))
    start(app, sats=900, rate_kvb=2_000)
    for name in nodes:
        app.world.answer(name, Thaw(wallet_id))
    start(app, sats=900, rate_kvb=3_000)
    app.serve()
    assert [payment["status"] for payment in app.pocket.payments()] == ["failed", "broadcast"]
    assert [raised_at(app.world, name) for name in nodes] == [[], [], []]


@pytest.mark.parametrize(("count", "fee_sats"), [(1, 900_000), (50, 200)])
def test_a_thief_cannot_end_the_alarm_with_a_harmless_version_that_the_policy_allows(count, fee_sats):
    paid = Payment("thief", 1_000)
    refused = Transfer("vault", "a", ("coin",), (paid,) * count, 1_000 * count, fee_sats, 1, answer="policy")
    stolen = replace(refused, txid="b", fee_sats=fee_sats + 1, at_ms=2, answer="")
    harmless = Transfer("vault", "c", ("coin",), (paid,), 1_000, 200, 3, is_allowed=True)
    assert [alarm.by for alarm in alarms_of(OwnView([refused, harmless]), [stolen])] == ["policy"]


def test_a_computers_node_lists_its_refusals_for_the_dashboard(app):
    world = app.world
    node, judge = world.node("node2"), world.watch.judges["node2"].inner
    handler = NodeHandler(node, b"", judge, lambda: world.seats["node2"].disk)

    def raised():
        reply, step = handler.handle(ListRefusals().to_json(), world.now, bytes(32))
        assert step is None
        return [alarm.by for alarm in alarms_of(ListRefusals.parse_reply(to_builtins(reply)))]

    start(app)
    world.answer("node2", Answer(node.signing.tickets.live()[0].request_id, False))
    answer(app, yes=True)
    assert raised() == []
    others_sign(app, "node0")
    assert raised() == ["owner"]


@both
def test_a_request_says_why_it_asks_and_whether_this_device_has_paid_the_payee(app):
    start(app)
    refused = answer(app, yes=False)
    why = {"why": "people"} if app.seat == "tess" else {"why": "amount", "limit_sats": 1_000}
    assert refused["asked_because"] == [why]
    others_sign(app)
    start(app, sats=20_000)
    assert answer(app, yes=True)["payments"][0]["is_first"]
    others_sign(app)
    start(app, sats=30_000)
    assert not answer(app, yes=True)["payments"][0]["is_first"]


@pytest.mark.parametrize("app", ["tess"], indirect=True)
def test_a_treasurers_freeze_is_shown_and_resent_after_a_restart_until_it_ends(app):
    def frozen():
        [wallet] = app.act("ask", request={"do": "wallets"})["wallets"]
        return wallet["blocks_signing"], (wallet["frozen_everywhere"] or {}).get("not_heard_of")

    assert app.act("ask", request={"do": "freeze", "wallet": "vault"})["code"] == "invalid-field"
    assert frozen() == (False, None)
    app.world.stop("node1")
    app.world.stop("node2")
    app.act("ask", request={"do": "freeze", "wallet": "vault", "everywhere_ms": DAY_MS})
    app.serve()
    app.open()
    assert frozen() == (False, ["node1", "node2"])
    app.world.restart("node1")
    app.serve(30)
    assert frozen() == (True, ["node2"])
    app.shut()
    app.world.advance(2 * DAY_MS)
    app.open()
    assert frozen() == (False, None)


@pytest.mark.parametrize("app", ["tess"], indirect=True)
def test_a_treasurers_freeze_without_a_name_covers_every_wallet(app):
    app.world.restart("client")
    app.world.make_wallet(1, "successor")
    app.world.stop("client")
    app.serve(30)
    app.act("ask", request={"do": "freeze", "everywhere_ms": DAY_MS})
    app.serve()
    wallets = app.act("ask", request={"do": "wallets"})["wallets"]
    assert [wallet["blocks_signing"] for wallet in wallets] == [True, True]

"""The terminal, the dashboard's books and the phone give a payment the same stage, and name who approved it."""

import pytest
from worlds.btcd import MINER
from worlds.paper_money import POLICY
from worlds.phone_app import PhoneApp

from assent._client.books.export import Period
from assent._client.books.journal import journal
from assent._client.books.signers import index_signers
from assent._client.payees.knowing import KnownNames
from assent.cli.commands import run
from assent.cli.common.known_wallet import named_wallet
from assent.events import ignore
from cluster.protocol.requests.service.wallet_payloads import (
    ConfirmDraft,
    DraftBump,
    DraftCancel,
    DraftTransfer,
    Payee,
)
from cluster.signer.node.owner_commands import Answer

ASKS = POLICY.replace("then: approve}", "then: ask}")


@pytest.fixture
def app(tmp_path, monkeypatch, capsys):
    app = PhoneApp.make(tmp_path, monkeypatch, capsys, policy=ASKS)
    with app.pocket.serving():
        yield app


def instruct(app, wish):
    payment = app.counter(ConfirmDraft(app.counter(wish, "node0").token), "node0").payment.id
    app.serve(7)
    return payment


def answer(app, **answers):
    for name, yes in answers.items():
        for ticket in list(app.world.node(name).signing.tickets.live()):
            app.world.answer(name, Answer(ticket.request_id, yes))
    app.serve()


def sent(app, to=MINER):
    payment = instruct(app, DraftTransfer((Payee(to, 40_000),)))
    answer(app, node0=True, node2=True)
    return payment


def mine(app):
    app.pocket.node.confirm()
    app.serve()


def on_the_phone(app, payment):
    """Return the stage in the list, and the payment of its own screen."""
    history = app.act("holdings", wallet="vault", fresh=True)["history"]
    [listed] = (entry["stage"] for entry in history if entry["payment"] == payment)
    return listed, app.act("payment", wallet="vault", payment=payment)


def printed(app, *words):
    assert run([*words, "--datadir", "client"]) == 0
    return app.pocket.capsys.readouterr().out


def decisions(payment):
    return {
        said["node"]: said["decision"]
        for said in payment["approvals"]
        if said["decision"] in ("approve", "refuse")
    }


def test_a_cancellation_is_under_way_everywhere_until_it_is_mined(app):
    payment = sent(app)
    instruct(app, DraftCancel(payment))
    answer(app, node0=True, node2=True)
    for stage, words in (
        ("cancelling", "cancelling (can still be paid)"),
        ("cancelled", "cancelled (not final yet)"),
    ):
        listed, shown = on_the_phone(app, payment)
        with named_wallet(ignore, app.pocket.datadir, "") as wallet:
            index_signers(wallet.ledger)
            in_books = [
                row.stage
                for row in journal(wallet, Period(), KnownNames(wallet), with_unpaid=True)
                if row.stage
            ]
        assert [listed, shown["stage"], *in_books] == [stage] * 3
        assert words in printed(app, "payments")
        mine(app)


@pytest.mark.parametrize("change", [DraftBump, DraftCancel])
def test_a_refused_or_late_replacement_leaves_the_approvers_of_the_mined_payment(app, change):
    payment = sent(app)
    instruct(app, change(payment))
    request_id = on_the_phone(app, payment)[1]["request_id"]
    answer(app, node0=True, node2=False)
    mine(app)
    listed, shown = on_the_phone(app, payment)
    assert (listed, shown["stage"]) == ("confirmed", "confirmed")
    [request] = app.act("ask", request={"do": "find", "prefix": request_id})["found"]
    assert app.act("stages", pairs=[[shown, request]])["stages"] == ["confirmed"]
    assert decisions(shown) == {"node0": "approve", "node2": "approve"}
    assert [attempt["refused_by"] for attempt in shown["attempts"]] == [[], ["node2"]]
    assert "node2: refuse" not in (text := printed(app, "payments", payment)) and "refused by node2" in text


def test_a_payment_to_the_wallets_own_address_pays_only_a_fee_in_the_list_and_on_its_screen(app):
    payment = sent(app, app.pocket("receive")["address"])
    for stage in ("moving", "fee-only"):
        listed, shown = on_the_phone(app, payment)
        assert listed == shown["stage"] == stage
        assert "within the wallet" in printed(app, "payments")
        mine(app)

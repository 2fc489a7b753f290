# tier: all
"""The page's acts for paying, against the real wallet service and against a compromised one."""

import asyncio

import pytest
from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.pairings import raises_code
from worlds.paper_money import POLICY
from worlds.phone_app import PhoneApp
from worlds.seated_phone import SECRET

from assent._client.datadir.held_programs import Hold, HoldReason
from assent._client.price import Price
from assent.events import ignore
from assent.service.stops import StopKeeper
from cluster.errors import PeerError, Refused
from cluster.features.pairing.protocol.gateway import DONE
from cluster.protocol.payees.shown import Attention
from cluster.protocol.requests.service import wallet_payloads as payloads
from cluster.protocol.requests.service.draft_checks import read_draft
from cluster.protocol.requests.service.phone_requests import open_result, write_result
from taproot import (
    Coin,
    Network,
    OutPoint,
    Payment,
    WalletPath,
    address_to_script,
    build_psbt,
    script_to_address,
)
from taproot.uri import read_link

FRIEND = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"
PAYEE, THIEF = (address_to_script(address, Network.REGTEST) for address in (MINER, FRIEND))
RENT = {"wallet": "vault", "to": MINER, "amount": "40,000 sat", "within": 6}
ALL = {**RENT, "amount": " sat", "everything": True}


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    return lambda **options: PhoneApp.make(tmp_path, monkeypatch, capsys, **options)


@pytest.fixture
def app(make):
    app = make(policy=POLICY.replace("limits:", f"lists: {{friends: [{FRIEND}]}}\nlimits:"))
    app.world.stop("node2")
    with app.pocket.serving():
        yield app


def confirm(app, draft):
    payment = app.act("pay", spend=draft["spend"], proven=True)["payment"]
    app.serve()
    return app.act("payment", wallet="vault", payment=payment)


def test_a_cancellation_names_the_nodes_that_have_confirmed_it_and_the_others(app):
    app.world.stop("node0")
    waiting = confirm(app, app.act("draft", **RENT))
    assert "withdrawal" not in waiting
    cancelled = confirm(app, app.act("draft-cancel", wallet="vault", payment=waiting["id"]))
    assert cancelled["withdrawal"] == {"confirmed": [], "unconfirmed": ["node0", "node1", "node2"]}
    StopKeeper(ignore, app.pocket.datadir, app.world.keys["client"]).step()
    shown = app.act("payment", wallet="vault", payment=waiting["id"])
    assert shown["withdrawal"] == {"confirmed": ["node1"], "unconfirmed": ["node0", "node2"]}


def test_a_note_that_escaping_makes_too_long_hides_nothing(app):
    paid = app.pocket(
        "pay", MINER, "9_000sat", "--fee", "2sat/vB", "--wait", "0s", "--note", "a\n" + "b" * 498, fails=5
    )
    app.pocket("label", paid["payment"]["txid"], "private")
    app.act("holdings", wallet="vault", fresh=True)
    stored = app.act("holdings", wallet="vault")
    [payment] = [*stored["payments"], *stored["earlier"]]
    assert (payment["note"], payment["label"]) == ("a\\n" + "b" * 498, "")


def redrafted(app, act, edit, **arguments):
    """Run an act while the first device changes its draft. `edit` gets the coins, the payments and the fee."""
    honest, wallet = app.answer, app.pocket.wallet

    def answer(question):
        client, drafted = open_result(honest(question), question, app.world.roster)
        spend = read_draft(wallet, drafted.psbt, client).spend
        coins = [Coin(coin.outpoint, coin.amount_sats, coin.path) for coin in spend.inputs]
        paid = [Payment(out.script_pubkey, out.amount_sats) for out in spend.outputs_to_others]
        coins, paid, fee = edit(coins, paid, spend.fee_sats)
        left = sum(coin.amount_sats for coin in coins) - sum(out.amount_sats for out in paid) - fee
        change = {"change": WalletPath(1, 1)} if left else {}
        psbt = build_psbt(wallet.public, coins=coins, payments=paid, fee_sats=fee, **change)
        return write_result(replace(drafted, psbt=psbt), question, app.world.keys["client"].identity())

    app.answer = answer
    try:
        return app.act(act, **arguments)
    finally:
        app.answer = honest


def other_coin(sats=100_000):
    return Coin(OutPoint(b"x" * 32, 0), sats, WalletPath(0, 4))


def test_a_payment_that_is_sent_again_must_spend_a_coin_of_the_cancelled_one(app):
    app.world.stop("node0")
    first = app.act("draft", **RENT)
    waiting, again = confirm(app, first), {**RENT, "replaces": first["txid"]}
    assert app.act("draft", **again)["code"] == "payment-still-open"
    confirm(app, app.act("draft-cancel", wallet="vault", payment=waiting["id"]))
    other_coins = redrafted(app, "draft", lambda coins, paid, fee: ([other_coin()], paid, fee), **again)
    assert other_coins["code"] == "cancel-unverified"
    assert app.act("draft", **again)["txid"] != first["txid"]


def test_a_payment_that_is_sent_again_may_be_the_very_same_transaction(app):
    honest, psbts = app.answer, []

    def always_the_first_draft(question):
        drafted = open_result(honest(question), question, app.world.roster)[1]
        psbts.append(drafted.psbt)
        return write_result(replace(drafted, psbt=psbts[0]), question, app.world.keys["client"].identity())

    app.world.stop("node0")
    app.answer = always_the_first_draft
    first = app.act("draft", **RENT)
    app.answer = honest
    confirm(app, app.act("draft-cancel", wallet="vault", payment=confirm(app, first)["id"]))
    app.answer = always_the_first_draft
    assert app.act("draft", **RENT, replaces=first["txid"])["txid"] == first["txid"]


def test_a_payment_is_quoted_drafted_paid_remembered_and_sped_up(app):
    app.pocket.node.paid = 8.0
    link = app.act("read-payee", wallet="vault", to=f" bitcoin:{MINER}?amount=0.0004&label=Ann&message=May\n")
    assert link == {
        "to": MINER,
        "sats": 40_000,
        "name": "Ann",
        "note": "May",
        "is_invoice": False,
    }
    draft = app.act("draft", **RENT, name="Landlord")
    speeds = app.act("fees", **RENT)["speeds"]
    assert [speed["within"] for speed in speeds] == [2, 6, 144]
    assert speeds[0]["fee_sats"] > speeds[1]["fee_sats"] == draft["fee_sats"] > speeds[2]["fee_sats"]
    assert draft["payments"] == [
        {
            "to": MINER,
            "amount_sats": 40_000,
            "unverified_name": "Landlord",
            "is_first": True,
            "status": "new",
            "attention": Attention.NEW,
        }
    ]
    assert draft["needs"] == {
        "nodes": 2, "others": ["node0", "node2"], "required": [], "people": [], "people_needed": 0, "own": "approve",
        "own_codes": [], "me": "node1", "tier": "any", "asks_owner": True,
    }  # fmt: skip
    paid = confirm(app, draft)
    assert (paid["status"], paid["txid"], paid["outputs"][0]["name"]) == (
        "broadcast",
        draft["txid"],
        "Landlord",
    )
    assert (paid["can_cancel"], paid["can_bump"], paid["nodes_needed"]) == (True, True, 2)
    assert len(app.act("fees", **RENT)["speeds"]) == 3

    app.pocket.node.paid = 1.0  # the estimate alone would not replace it
    bump = app.act("draft-bump", wallet="vault", payment=paid["id"])
    assert bump["fee_sats"] > bump["earlier_fee_sats"] == draft["fee_sats"]
    assert confirm(app, bump)["txid"] == bump["txid"]
    assert [tx.txid[::-1].hex() for tx in app.pocket.node.pool.values()] == [bump["txid"]]

    app.pocket.node.confirm()
    app.open()
    app.act("holdings", wallet="vault", fresh=True)
    done = app.act("payment", wallet="vault", payment=paid["id"])
    assert (done["status"], done["can_cancel"], done["can_bump"]) == ("confirmed", False, False)
    assert {one["node"] for one in done["approvals"] if one["decision"] == "approve"} == {"node0", "node1"}
    payees = app.act("payees", wallet="vault")["payees"]
    assert [(one["to"], one["name"]) for one in payees] == [(MINER, "Landlord"), (FRIEND, "")]
    [known] = app.act("draft", **RENT | {"amount": "41000 sat"})["payments"]
    assert (known["status"], known["name"], known["times_paid"]) == ("contact", "Landlord", 1)


def test_a_links_label_is_a_claim_that_is_compared_with_the_owners_own_names(app):
    confirm(app, app.act("draft", **RENT, name="Garage"))
    stranger = script_to_address(b"\x00\x14" + b"s" * 20, Network.REGTEST)
    draft = app.act("draft", wallet="vault", to=f"bitcoin:{stranger}?amount=0.0001&label=garage")
    [paid] = draft["payments"]
    assert (draft["named_by"], paid["status"], paid["unverified_name"]) == ("link", "new", "garage")
    assert paid["namesake"] == {"status": "contact", "to": MINER, "name": "Garage"}


def test_a_typed_name_is_saved_only_once_its_payment_is_signed_and_can_be_forgotten(app):
    def saved():
        app.act("holdings", wallet="vault", fresh=True)
        return [payee["name"] for payee in app.act("payees", wallet="vault")["payees"] if payee["last_ms"]]

    app.world.stop("node0")
    waiting = confirm(app, app.act("draft", **RENT | {"amount": "41000 sat"}, name="Wrong"))
    assert saved() == []
    confirm(app, app.act("draft-cancel", wallet="vault", payment=waiting["id"]))
    app.world.restart("node0")
    confirm(app, app.act("draft", **RENT, name="Landlord"))
    assert saved() == ["Landlord"]
    app.act("forget-payee", wallet="vault", to=MINER)
    assert saved() == []


def test_a_saved_name_comes_before_a_lightning_address(app):
    def read(to):
        return app.act("read-payee", wallet="vault", to=to)

    name = "ann@work.example"
    confirm(app, app.act("draft", **RENT, name=name))
    assert read(name.title())["to"] == MINER and read(f"lightning:{name}")["is_source"]
    assert app.act("draft", **{**RENT, "to": name, "amount": "5000 sat"})["payments"][0]["to"] == MINER
    assert read("anne@work.example")["code"] == "ambiguous-payee"
    confirm(app, app.act("draft", **{**RENT, "to": FRIEND}, name=name))
    assert read(name)["code"] == "ambiguous-payee"


def test_a_bump_only_raises_the_fee_of_what_this_phone_saw_signed(app):
    paid = confirm(app, app.act("draft", **{**RENT, "amount": "140000 sat"}))
    edits = {
        "honest": lambda coins, paid, fee: (coins, paid, fee),
        "another payee": lambda coins, paid, fee: (coins, [Payment(THIEF, 140_000)], fee),
        "a second payee": lambda coins, paid, fee: (coins, [*paid, Payment(THIEF, 1_000)], fee),
        "less": lambda coins, paid, fee: (coins, [Payment(PAYEE, 139_000)], fee),
        "a dropped coin": lambda coins, paid, fee: ([coins[0], other_coin()], paid, fee),
        "no higher fee": lambda coins, paid, fee: (coins, paid, 150),
        "no conflict": lambda coins, paid, fee: ([other_coin(200_000)], paid, fee),
    }
    replies = {
        name: redrafted(app, "draft-bump", edit, wallet="vault", payment=paid["id"])
        for name, edit in edits.items()
    }
    assert {name: reply.get("code") for name, reply in replies.items()} == {
        **dict.fromkeys(edits, "draft-mismatch"), "honest": None, "no conflict": "bump-unverified",
    }  # fmt: skip
    assert app.act("pay", spend=replies["honest"]["spend"], proven=True)["code"] == "stale-draft"


def test_an_unsigned_payment_and_another_devices_cannot_be_bumped(app):
    app.world.stop("node0")
    unsigned = confirm(app, app.act("draft", **RENT))
    assert (unsigned["can_cancel"], unsigned["can_bump"]) == (True, False)
    assert app.act("draft-bump", wallet="vault", payment=unsigned["id"])["code"] == "not-bumpable"

    honest = app.answer

    def claims_it_is_signed(question):
        drafted = app.counter(payloads.DraftTransfer((payloads.Payee(MINER, 40_000),)))
        return write_result(drafted, question, app.world.keys["client"].identity())

    app.answer = claims_it_is_signed
    assert app.act("draft-bump", wallet="vault", payment=unsigned["id"])["code"] == "bump-unverified"
    app.answer = honest
    app.world.restart("node0")
    app.serve(30)
    with raises_code(Refused, "not-own-payment"):
        app.counter(payloads.DraftBump(unsigned["id"]), "node0")


def test_max_has_one_payee_and_no_change_and_its_bump_takes_no_further_coin(app):
    for edit in (
        lambda coins, paid, fee: (coins, [Payment(PAYEE, 5_000)], fee),
        lambda coins, paid, fee: (coins, [Payment(THIEF, paid[0].amount_sats)], fee),
        lambda coins, paid, fee: (
            coins,
            [Payment(PAYEE, paid[0].amount_sats - 999), Payment(THIEF, 999)],
            fee,
        ),
    ):
        assert redrafted(app, "draft", edit, **ALL)["code"] == "draft-mismatch"
    draft = app.act("draft", **ALL)
    assert (draft["sent_sats"] + draft["fee_sats"], draft["change_sats"]) == (300_000, 0)
    paid = {"wallet": "vault", "payment": confirm(app, draft)["id"]}

    def with_a_coin(coins, paid, fee):
        return [*coins, other_coin()], [Payment(PAYEE, paid[0].amount_sats + 100_000)], fee

    assert redrafted(app, "draft-bump", with_a_coin, **paid)["code"] == "draft-mismatch"
    for _ in range(2):
        bump = app.act("draft-bump", **paid)
        assert bump["sent_sats"] == 300_000 - bump["fee_sats"] < draft["sent_sats"]
        assert (bump["from_amount"], bump["coins"]) == (True, draft["coins"])
        assert confirm(app, bump)["txid"] == bump["txid"]


def test_errors_stand_at_their_field(app):
    app.act("holdings", wallet="vault", fresh=True)

    def error(**changes):
        reply = app.act("draft", **{**RENT, **changes})
        return reply["code"], reply["field"], reply.get("problem") or reply.get("limit_sats")

    assert error(amount="500.000 sat") == ("invalid-amount", "amount", "ambiguous")
    assert error(amount="1 BTC") == ("insufficient-funds", "amount", 300_000)
    assert error(to=FRIEND, amount="9 sat") == ("dust-output", "amount", 294)
    assert error(to="x") == ("invalid-address", "to", None)
    assert error(note="\x07") == ("invalid-note", "note", None)
    assert error(name="x" * 256) == ("invalid-field", "name", None)
    assert app.act("state")["may"] == {"send": True, "receive": True}
    app.counter.wallet_service.payers = ()
    assert app.act("draft", **RENT)["code"] == "not-a-payer"
    assert app.act("state")["may"] == {"send": False, "receive": True}


def test_a_link_has_its_amount_and_the_history_its_label(app):
    index = app.act("new-address", wallet="vault")["index"]
    link = app.act("payment-link", wallet="vault", index=index, amount="0,0005 BTC", label="Zoë & co #1")
    read = read_link(link["uri"])
    assert (read.addresses, read.sats, read.label) == ((link["address"],), 50_000, "Zoë & co #1")
    assert link["is_label_stored"]
    app.pocket.node.confirm(app.pocket.node.tx([], [(app.pocket.own(index), 50_000)]))
    assert "Zoë & co #1" in app.act("holdings", wallet="vault", fresh=True)["history"][0]["label"]
    assert not app.act("payment-link", wallet="vault", index=0, amount="", label="mine")["is_label_stored"]
    assert (
        app.act("payment-link", wallet="vault", index=index, amount="500.000 sat", label="")["problem"]
        == "ambiguous"
    )


def test_the_price_is_cached_and_a_malformed_one_is_refused(app, monkeypatch):
    assert app.act("price", fresh=True) == {}
    monkeypatch.setattr("assent.phone.reports.current_price", lambda _: Price("EUR", "61234.5", 7))
    assert app.act("price", fresh=False) == {}
    assert app.act("price", fresh=True) == {"currency": "EUR", "per_btc": "61234.5", "at_ms": 7_000}
    monkeypatch.setattr("assent.phone.reports.current_price", lambda _: Price("EUR", "1e999", 7))
    assert app.act("price", fresh=True)["code"] == "malformed-reply"
    assert app.act("price", fresh=False)["per_btc"] == "61234.5"


def test_a_draft_says_who_else_must_approve_and_what_the_policy_will_say(make):
    tiers = (
        "  - {name: small, when: {sent_up_to: 10_000sat}, then: {ask: {match: true}}, quorum: {nodes: 3}}\n"
        "  - {name: more, when: {sent_up_to: 20_000sat}, then: {ask: {people: {treasurer: 1}}}}\n"
        "  - {name: slow, when: {sent_up_to: 30_000sat}, then: {wait: {delay: 1h}}}\n"
    )
    app = make(policy=POLICY.partition("tiers:")[0] + "tiers:\n" + tiers)
    needs = [app.act("draft", **{**RENT, "amount": f"{n}0000 sat"})["needs"] for n in (1, 2, 3, 4)]
    assert [(one["nodes"], one["people"], one["people_needed"], one["own"]) for one in needs] == [
        (3, [], 0, "approve"), (2, ["tess"], 1, "approve"), (2, [], 0, "wait"), (2, [], 0, "refuse"),
    ]  # fmt: skip
    assert needs[3]["own_codes"] == ["policy-tier-sent"]


def test_an_error_after_the_signing_request_does_not_say_that_nothing_was_sent(app):
    draft, honest, served = app.act("draft", **RENT), app.host.call, asyncio.Event()

    async def call(where, path, question, **how):
        await honest(where, path, question, **how)
        await served.wait()
        failed = payloads.Failed("Refused", "wallet-frozen", "nothing was started")
        return DONE + write_result(failed, question, app.world.keys["client"].identity())

    async def begin():
        return asyncio.ensure_future(app.phone.pay(draft["spend"], SECRET))

    app.host.call = call
    paying = app.does(begin())
    app.serve()
    assert any(record.kind == "signed" for record in app.host.records)
    served.set()
    with raises_code(PeerError, "outcome-unknown"):
        app.does(paying)


def test_a_malformed_act_is_refused_as_in_the_dashboard(app):
    for changes in ({"within": 0}, {"to": None}, {"again": "no"}, {"note": "x" * 8_193}):
        assert app.act("draft", **{**RENT, **changes})["code"] == "unknown-verb"
    assert app.act("draft-cancel", wallet="vault")["code"] == "unknown-verb"


def test_an_address_with_half_a_character_is_an_error_at_its_field(app):
    assert app.act("read-payee", wallet="vault", to=f"{MINER}\ud800")["field"] == "to"


def test_the_stored_history_has_the_details_of_its_payments(app):
    confirm(app, app.act("draft", **RENT, name="Café Luna", note="Order #42 & tip"))
    app.act("holdings", wallet="vault", fresh=True)
    app.open()
    held = app.act("holdings", wallet="vault", fresh=False)
    [entry], [payment] = [entry for entry in held["history"] if entry["sats"] < 0], held["earlier"]
    assert (entry["label"], entry["payment"], entry["stage"]) == ("", payment["id"], "broadcast")
    [output] = payment["outputs"]
    assert (output["address"], output["name"], payment["note"]) == (
        RENT["to"],
        "Café Luna",
        "Order #42 & tip",
    )


def test_a_phone_asks_for_an_address_that_it_can_check(app, monkeypatch):
    assert not app.act("new-address", wallet="vault")["is_reused"]
    monkeypatch.setattr("assent._client.addresses.addresses._next_index", lambda *_: 1_000)
    taken = app.act("new-address", wallet="vault")
    assert taken["is_reused"]
    assert taken["index"] < 1_000


@pytest.mark.parametrize("theft", ["", "a node was stolen"])
def test_a_phone_learns_that_an_address_is_from_an_old_copy(app, monkeypatch, theft):
    monkeypatch.setattr("assent._client.addresses.addresses._theft", lambda *_: theft)
    assert not app.act("new-address", wallet="vault")["is_old_copy"]
    hold = Hold("vault", HoldReason.UNRECORDED_SPEND)
    monkeypatch.setattr("assent._client.addresses.addresses.hold_of", lambda *_: hold)
    assert app.act("new-address", wallet="vault")["is_old_copy"]

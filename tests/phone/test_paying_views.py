"""Home, history, sending and receiving, with scripted answers of the first device."""

import time

import pytest
from handset import reports
from handset.reports import BROADCAST, NOW_S, REFUSED, SALARY, WAITING
from handset.standin import MEMBER
from msgspec.structs import replace
from worlds.btcd import MINER

from cluster.errors import PeerError, UsageError

FEES = {2: 465, 6: 310, 144: 233}
DRAFT = {
    "spend": "ef" * 32, "wallet": "savings", "payments": [{"to": MINER, "amount_sats": 600_000, "status": "new"}],
    "invoices": [], "sent_sats": 600_000, "fee_sats": 310, "change_sats": 99_690, "warnings": [], "notices": [],
    "paid_s": 0, "note": "Rent", "earlier": None, "coins": 7, "labels": ["old savings", "exchange"], "more_labels": 3,
    "needs": {"nodes": 2, "others": ["home", "offline"], "people": [], "people_needed": 0, "own": "approve"},
}  # fmt: skip
HISTORY = (
    replace(SALARY, txid="01" * 32, sats=-42_310, fee_sats=310, label="Bike repair", time=NOW_S - 90_000),
    replace(SALARY, txid="02" * 32, sats=-757_690, fee_sats=690, label="Flights", time=NOW_S - 400_000),
    SALARY,
)


def squeezed(at):
    return "".join(at.phone.text.split())


def said(at, act):
    return [one for one in at.worker.said if one["act"] == act]


@pytest.fixture
def at(handler):
    at = handler()
    at.worker.acts |= {
        "holdings": reports.holdings(history=HISTORY),
        "read-payee": lambda to, **_: {"to": to},
        "draft": lambda within, **_: {**DRAFT, "fee_sats": FEES[within], "spend": str(within)},
        "fees": lambda **_: {"speeds": [{"within": within, "fee_sats": fee} for within, fee in FEES.items()]},
    }
    at.worker.goes_on(lambda: None)
    at.phone.reads("Salary")
    return at


def test_home_begins_with_the_balance_and_a_refused_payment_is_no_debit(at, looked):
    looked(at.phone, "home", everywhere=True)
    funds = reports.funds(1_200_000, 400_000, 350_000, 100_000)
    deposit = replace(SALARY, txid="03" * 32, sats=50_000, height=None, time=NOW_S - 99_000, label="")
    payments = [replace(REFUSED, id="01" * 16), WAITING]
    at.worker.acts["holdings"] = reports.holdings(payments, (deposit, *HISTORY), funds)
    at.worker.goes_on(lambda: None)
    at.phone.reads("Refused, not sent")
    assert "Settings2000000sat" in squeezed(at) and "Availabletosend1200000sat" in squeezed(at)
    assert "Incoming,notconfirmed+50000sat" in squeezed(at) and "Testcoins" in squeezed(at)
    assert "Availableonceconfirmed300000sat" in squeezed(at), "change is part of the balance"
    looked(at.phone, "home-busy")
    at.phone.press("History")
    at.phone.sees("History")
    assert "−600" not in squeezed(at) and "−42310sat" in squeezed(at) and "+2000000sat" in squeezed(at)
    looked(at.phone, "history")


def test_home_has_banners_for_waiting_offline_and_the_seed_phrase(at, looked):
    at.worker.acts["state"] = lambda: {
        **MEMBER,
        "passkey": at.worker.passkey,
        "paper": "skipped",
        "network": "mainnet",
    }
    at.phone.reload()
    at.phone.reads("Seed phrase not written down")
    assert "Test coins" not in at.phone.text
    at.asks()
    at.phone.press("Back")
    at.worker.events.put({"event": "line", "up": False})
    at.phone.reads("You are offline")
    at.phone.reads("home asks to send 600")
    looked(at.phone, "home-banners")


def test_amounts_switch_and_are_never_hidden_or_in_fiat_at_an_approval(at, looked):
    at.worker.acts["price"] = lambda **_: {
        "currency": "EUR",
        "per_btc": "80000",
        "at_ms": (time.time() - 7_300) * 1000,
    }
    assert "€" not in at.phone.text and not said(at, "price")
    at.phone.press("Settings")
    at.phone.tick("Also show their value")
    at.phone.tick("BTC", "radio")
    at.phone.reads("€80,000.00")
    looked(at.phone, "settings")
    at.phone.press("Back")
    at.phone.reads("About €960.00, at the price of 2 hours ago")
    assert "−0.0004231BTC" in squeezed(at)
    looked(at.phone, "home-btc-fiat")
    at.asks()
    assert "€" not in at.phone.text
    at.phone.press("Back")
    at.phone.press("0.012")
    at.phone.reads("•••••")
    at.phone.reload()
    at.phone.reads("Salary")
    assert (
        not {"sat", "BTC", "€"} & {*at.phone.text.replace("\u00a0", " ").split()} and "€" not in at.phone.text
    )
    looked(at.phone, "home-hidden")
    at.phone.press("home asks to send")
    at.phone.reads("0.006")


def test_a_payment_is_sent_at_the_chosen_speed_then_sped_up_and_cancelled(at, looked):
    payments = [WAITING]
    earlier = lambda: {"earlier": reports.shown(payments[-1])}  # noqa: E731
    at.worker.acts |= {
        "payees": lambda **_: {"payees": [{"to": MINER, "name": "Landlord"}]},
        "pay": lambda **_: {"id": "", "payment": WAITING.id},
        "payment": lambda **_: reports.shown(payments[-1]),
        "draft-bump": lambda **_: {
            **DRAFT,
            **earlier(),
            "spend": "bump",
            "fee_sats": 620,
            "earlier_fee_sats": 310,
        },
        "draft-cancel": lambda **_: {**DRAFT, **earlier(), "spend": "cancel", "on_chain": True},
    }
    at.phone.press("Send")
    at.phone.unfold("Known payees")
    looked(at.phone, "send-known")
    at.phone.press("Landlord")
    at.phone.type("Amount", "600000")
    at.phone.type("Note", "Rent")
    at.phone.reads("Available: 1")
    looked(at.phone, "send")
    at.phone.press("Continue")
    at.phone.reads("233")
    assert (
        said(at, "draft")[0].items()
        >= {"to": MINER, "amount": "600000 sat", "name": "Landlord", "note": "Rent"}.items()
    )
    assert "One more device must approve: “home” or “offline”" in at.phone.text
    looked(at.phone, "review", everywhere=True)
    at.phone.tick("Fast", "radio")
    at.phone.reads("600\u202f465")
    at.phone.press("Send")
    at.phone.sees("Waiting for approval")
    payments.append(BROADCAST)
    at.phone.press("Speed up")
    at.phone.reads("620")
    looked(at.phone, "speed-up", everywhere=True)
    at.phone.press("Pay the higher fee")
    at.phone.press("Cancel payment")
    at.phone.reads("fails if the payment is confirmed first")
    looked(at.phone, "cancel", everywhere=True)
    payments.append(reports.STATES["cancelling"][0])
    at.phone.press("Cancel the payment")
    at.phone.sees("Being cancelled")
    assert [one["spend"] for one in said(at, "pay")] == ["2", "bump", "cancel"]


def test_a_review_names_the_coins_and_a_bump_says_what_the_payee_loses(at, looked):
    bump = {"spend": "bump", "fee_sats": 620, "earlier_fee_sats": 310, "from_amount": True}
    shown = reports.shown(BROADCAST)
    at.worker.acts |= {
        "payees": lambda **_: {"payees": [{"to": MINER, "name": "Landlord"}]},
        "pay": lambda **_: {"id": "", "payment": BROADCAST.id},
        "payment": lambda **_: shown,
        "draft-bump": lambda **_: {**DRAFT, "earlier": shown, **bump},
    }
    at.phone.press("Send")
    at.phone.unfold("Known payees")
    at.phone.press("Landlord")
    at.phone.type("Amount", "600000")
    at.phone.press("Continue")
    at.phone.reads("233")
    assert "Coinsspent7Theirlabels“oldsavings”,“exchange”and3more" in squeezed(at)
    looked(at.phone, "review-coins")
    at.phone.press("Send")
    at.phone.press("Speed up")
    at.phone.reads("This payment sends all funds, so the payee gets")
    looked(at.phone, "bump-from-amount")
    at.phone.press("Take the fee from the payee")


def test_above_the_highest_estimate_the_owner_types_a_rate(at, looked):
    def draft(rate="", **_):
        if not rate:
            raise UsageError("the estimate is too high", code="fee-estimate-too-high")
        fees = {"fee_sats": 155 * int(rate), "rate_kvb": 1000 * int(rate), "earlier_fee_sats": 310}
        return {**DRAFT, **fees, "spend": rate}

    at.worker.acts |= {
        "draft": draft,
        "draft-bump": lambda **args: {**draft(**args), "earlier": reports.shown(BROADCAST)},
        "fees": lambda **_: {"speeds": []},
        "pay": lambda **_: {"id": "", "payment": BROADCAST.id},
        "payment": lambda **_: reports.shown(BROADCAST),
    }
    at.phone.press("Send")
    at.phone.type("To", MINER)
    at.phone.type("Amount", "600000")
    at.phone.press("Continue")
    at.phone.reads("extremely high")
    looked(at.phone, "send-rate")
    at.phone.type("Own fee rate", "600")
    at.phone.press("Continue")
    at.phone.reads("This draft pays 600 sat/vB")
    looked(at.phone, "review-rate")
    at.phone.press("Send")
    at.phone.press("Speed up")
    at.phone.reads("extremely high")
    at.phone.type("Own fee rate", "700")
    at.phone.press("Continue")
    at.phone.reads("This draft pays 700 sat/vB")
    looked(at.phone, "speed-up-rate")
    at.phone.press("Pay the higher fee")
    at.phone.at("payment")
    assert [one["spend"] for one in said(at, "pay")] == ["600", "700"]


def test_max_sends_everything_only_while_the_field_shows_it(at):
    at.phone.press("Send")
    at.phone.run(f"navigator.clipboard.writeText(' {MINER}\\n')")
    at.phone.press("Paste")
    at.phone.press("Max")
    at.phone.reads("The fee is taken from it")
    for typed in ("", "120000"):
        if typed:
            at.phone.type("Amount", typed)
        at.phone.press("Continue")
        at.phone.at("review")
        at.phone.press("Back")
        at.phone.at("send")
    drafts = [(one["to"], one["everything"], one["amount"]) for one in said(at, "draft")]
    assert drafts == [(MINER, True, ""), (MINER, False, "120000 sat")]


def test_a_second_equal_payment_is_asked_for_explicitly(at, looked):
    repeat = {"spend": "00", "wallet": "savings", "notices": [], "earlier": reports.shown(BROADCAST)}
    at.worker.acts["draft"] = lambda again=False, **_: DRAFT if again else repeat
    at.phone.press("Send")
    at.phone.type("To", MINER)
    at.phone.press("Continue")
    at.phone.sees("You sent this already")
    looked(at.phone, "sent-already")
    at.phone.press("Send it a second time")
    at.phone.sees("Send this payment?")


def test_an_invoice_that_was_paid_before_is_warned_of(at, looked):
    at.worker.acts["draft"] = lambda **_: {
        **DRAFT,
        "payments": [{"to": "node:02" + "5c" * 32, "amount_sats": 50_400}],
        "invoices": [{"amount_sats": 50_000, "provider_fee_sats": 400, "words": "tea", "refund_height": 244}],
        "sent_sats": 50_400,
        "paid_s": 1_790_000_000,
    }
    at.phone.press("Send")
    at.phone.type("To", "lnbcrt1")
    at.phone.press("Continue")
    at.phone.reads("You may be paying twice")
    looked(at.phone, "review-invoice-paid-before")


def test_each_address_comes_from_the_first_device(at, looked):
    indexes = [7, 3]

    def hand_out(**_):
        if not indexes:
            raise PeerError("the first device does not answer", code="first-device-unreachable")
        return {
            "index": indexes.pop(),
            "is_reserved": True,
            "is_old_copy": not indexes,
            "is_reused": bool(indexes),
        }

    at.worker.acts["new-address"] = hand_out
    for button, index in (("Receive", 3), ("New address", 7)):
        at.phone.press(button)
        at.phone.reads(at.worker.ask({"do": "receive", "wallet": "savings", "index": index})["address"])
        assert ("old copy" in at.phone.text) == (index == 7)
        assert ("given out before" in at.phone.text) == (index == 3)
        if index == 3:
            looked(at.phone, "receive-reused")
    looked(at.phone, "receive")
    at.phone.press("New address")
    at.phone.reads("Cannot reach “home”")
    looked(at.phone, "receive-unreachable")
    at.phone.press("Show one that may be used")
    at.phone.reads("Another payer may get it too")
    looked(at.phone, "receive-unreserved")


def test_a_moved_wallet_shows_no_address_although_the_first_device_hands_one_out(at, monkeypatch):
    monkeypatch.setattr("cluster.admin.status.app_views.is_moved", lambda board, wallet: True)
    at.worker.acts["new-address"] = lambda **_: {"index": 3, "is_reserved": True}
    at.phone.press("Receive")
    at.phone.reads("This wallet has been moved")
    assert "Show one that may be used" not in at.phone.text


def test_another_payee_gets_nothing_that_was_filled_in_for_the_first(at):
    link = {"to": MINER, "sats": 5_000, "name": "Landlord", "note": "May"}
    at.worker.acts["read-payee"] = lambda to, **_: link if to == "link" else {"to": to}
    at.worker.acts["payees"] = lambda **_: {"payees": [{"to": "known", "name": "Ann"}]}
    at.phone.press("Send")
    at.phone.unfold("Known payees")
    at.phone.press("Ann")
    for pasted in ("", "link", MINER):
        if pasted:
            at.phone.run(f"navigator.clipboard.writeText('{pasted}')")
            at.phone.press("Paste")
        at.phone.press("Continue")
        at.phone.at("review")
        at.phone.press("Back")
        at.phone.at("send")
    drafts = [(one["name"], one["amount"], one["note"]) for one in said(at, "draft")]
    # The name is saved as the owner's own, so a link must not supply it.
    assert drafts == [("Ann", "", ""), ("", "5000 sat", "May"), ("", "", "")]


def test_pressing_send_again_after_a_lost_answer_does_not_say_that_nothing_was_sent(at):
    codes = ["stale-draft", "outcome-unknown"]

    def pay(**_):
        raise PeerError("no answer", code=codes.pop())

    at.worker.acts["pay"] = pay
    at.phone.press("Send")
    at.phone.type("To", MINER)
    at.phone.press("Continue")
    at.phone.at("review")
    for text in ("may have been sent", "out of date"):
        at.phone.press("Send")
        at.phone.reads(text)
        assert "look at the history" in at.phone.text and "nothing was sent" not in at.phone.text


def test_nothing_is_offered_for_sending_while_the_phone_is_offline(at):
    at.phone.press("Send")
    at.phone.type("To", MINER)
    at.phone.press("Continue")
    at.phone.at("review")
    at.worker.events.put({"event": "line", "up": False})
    at.phone.reads("Nothing can be sent until")
    assert at.phone.run("document.querySelectorAll('.acts .key').length") == 0


def test_a_link_that_the_system_pastes_gives_its_message_even_to_a_quick_continue(at):
    at.worker.acts["read-payee"] = lambda to, **_: {"to": MINER, "sats": 600_000, "note": "Order #42 & tip"}
    at.phone.press("Send")
    at.phone.at("send")
    at.phone.run(f"""{{
      to.value = 'bitcoin:{MINER}?amount=0.006&message=Order';
      to.dispatchEvent(new InputEvent('input', {{ bubbles: true }}));
      document.querySelector('.acts button').click();
    }}""")
    at.phone.at("review")
    assert said(at, "draft")[0]["note"] == "Order #42 & tip"

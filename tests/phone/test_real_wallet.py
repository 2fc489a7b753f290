"""The page on the phone's real Python, the real wallet service and the solo policy, with the chain in memory."""

from contextlib import ExitStack, closing

import pytest
from handset.real_worker import CLOCK, RealWorker
from handset.standin import Server
from handset.viewer import MAKE_PASSKEY, SOLO
from worlds.btcd import MINER
from worlds.phone_app import PhoneApp

from cluster.protocol.requests.service.wallet_payloads import ConfirmDraft, DraftTransfer, Payee
from cluster.protocol.requests.subject import request_number


@pytest.fixture
def real(browser, tmp_path, monkeypatch, capsys):
    def make():
        return PhoneApp.make(tmp_path, monkeypatch, capsys, policy=SOLO, coins=(90_000_000,) * 3)

    with ExitStack() as stack:
        worker = RealWorker(stack, make)
        server = Server(worker)
        stack.callback(server.shutdown)
        phone = stack.enter_context(
            closing(browser.phone(server.url, script=CLOCK % worker.app.world.now.wall_ms))
        )
        phone.reads("270\u202f000\u202f000")
        worker.passkey = phone.run(MAKE_PASSKEY)
        phone.reload()
        phone.reads("270\u202f000\u202f000")
        yield phone, worker


def fault(phone, field):
    phone.idle()
    return phone.run(f"document.getElementById('{field}-fault').textContent")


def test_errors_stand_at_their_field_and_a_large_payment_is_followed_until_it_is_paid(real, looked):
    phone, worker = real
    phone.press("Send")
    for to, amount, field, text in (
        (MINER[:-1], "5000", "to", "not a Bitcoin address"),
        (MINER, "", "amount", "Enter an amount"),
        (MINER, "100", "amount", "Send at least 330"),
        (MINER, "3 BTC", "amount", "not enough"),
        (MINER, "500.000", "amount", "two ways"),
    ):
        phone.type("To", to)
        phone.type("Amount", amount)
        phone.press("Continue")
        assert text in fault(phone, field)
    looked(phone, "send-ambiguous")
    phone.type("To", f"bitcoin:{MINER}?amount=1.5&label=Garage&message=Car")
    phone.type("Amount", "")
    phone.press("Continue")
    phone.reads("New address")
    shown = f"150000000sat1.50BTCNewaddress{MINER}Thelinksays:“Garage”(unverified)Note:“Car”"
    assert shown in "".join(phone.text.split())
    phone.press("Send")
    phone.at("payment")
    worker.others_approve()
    phone.reads("must approve")
    [ticket] = worker.app.world.node("node0").signing.tickets.live()
    phone.reads("If another device asks for a number")
    assert request_number(ticket.request_id) in "".join(phone.text.split())
    looked(phone, "real-number")
    phone.press("Done")
    phone.reads("Held for payments")
    phone.press("Send")
    phone.type("To", MINER)
    phone.type("Amount", "100000000")
    phone.press("Continue")
    assert "held for a waiting payment" in fault(phone, "amount")
    phone.press("Back")
    phone.press("Garage")
    phone.at("payment")
    worker.others_approve("node0", with_number=True)
    phone.press("Speed up")
    phone.press("Pay the higher fee")
    phone.at("payment")
    worker.others_approve()
    phone.reads("The higher fee waits for approval")
    looked(phone, "real-speeding-up")
    worker.others_approve("node0", with_number=True)
    worker.does(lambda: (worker.app.pocket.node.confirm(), worker.app.serve(40)))
    phone.sees("Paid")
    phone.reads("Approved by node0 and node1")
    looked(phone, "real-paid")
    phone.press("Done")
    phone.reads("−150")
    phone.press("Send")
    phone.unfold("Known payees")
    phone.press(MINER[:8])
    phone.press("Max")
    phone.press("Continue")
    phone.sees("Send this payment?")
    assert "New address" not in phone.text


def test_an_alarm_follows_a_refused_payment_that_others_sign(real, looked):
    phone, worker = real
    app, wish = worker.app, DraftTransfer((Payee(MINER, 600_000, "Landlord"),))
    worker.does(lambda: (app.counter(ConfirmDraft(app.counter(wish, "node0").token), "node0"), app.serve(7)))
    phone.press("asks to send")
    phone.press("Refuse")
    phone.sees("You refused it")
    phone.press("Done")
    phone.press("Refused here")
    worker.others_approve("node0", "node2")
    phone.reads("A payment that you refused was signed")
    phone.sees("Sent, not confirmed yet")
    assert "you can close the app" not in phone.text
    looked(phone, "state-overruled", everywhere=True)
    phone.reload()
    phone.reads("Signed despite a refusal")
    looked(phone, "home-alarm")
    phone.press("A payment that you refused was signed")
    phone.reads("treat the money as spent")
    looked(phone, "alarm", everywhere=True)
    phone.press("I know about this payment")
    phone.at("home")
    assert "refused" not in phone.text


def test_a_request_for_an_amount_can_be_shared(real, looked):
    phone, _ = real
    phone.run("void (navigator.share = async (what) => { window.shared = what.text; })")
    phone.press("Receive")
    phone.press("Add an amount")
    phone.type("Amount", "500.000")
    phone.press("Show the QR code")
    assert "two ways" in fault(phone, "amount")
    phone.type("Amount", "500 000")
    phone.type("Label", "Bike & bell")
    looked(phone, "receive-request")
    phone.press("Show the QR code")
    phone.reads("Label: “Bike & bell”")
    looked(phone, "receive-amount")
    phone.press("Share")
    address = phone.run("document.querySelector('.address').textContent")
    assert phone.run("shared") == f"bitcoin:{address}?amount=0.005&label=Bike%20%26%20bell"

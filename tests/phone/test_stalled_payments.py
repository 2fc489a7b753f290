"""A payment that does not go on says why and what to do, on the phone's real Python and the real wallet service."""

import pytest
from worlds.btcd import MINER

from cluster.protocol.requests.service.wallet_payloads import ConfirmDraft, DraftTransfer, Payee
from phone.test_real_wallet import real  # noqa: F401


def enters(phone):
    phone.press("Send")
    phone.type("To", MINER)
    phone.type("Amount", "600000")
    phone.press("Continue")


def sends(phone, worker):
    enters(phone)
    phone.at("review")
    phone.press("Send")
    phone.at("payment")
    worker.others_approve()


def home_asks(worker):
    app = worker.app

    def ask():
        drafted = app.counter(DraftTransfer((Payee(MINER, 600_000),)), "node0")
        app.counter(ConfirmDraft(drafted.token), "node0")
        app.serve(7)

    worker.does(ask)


def asks_node(worker, verb):
    request = {"do": verb, "wallet": "vault"}
    assert "error" not in worker.does(lambda: worker.app.act("ask", request=request, proven=True))
    worker.others_approve()


def reopens(phone, worker):
    worker.does(lambda: (worker.app.shut(), worker.app.open()))
    phone.reload()
    phone.press("Refused here")
    phone.reads("The freeze is over")


def stop_others(worker):
    worker.does(lambda: [worker.app.world.stop(name) for name in ("node0", "node2")])


@pytest.mark.parametrize("is_reopened", [False, True])
@pytest.mark.parametrize("way", ["button", "form"])
def test_a_payment_that_a_freeze_stopped_is_cancelled_and_sent_again(real, looked, way, is_reopened):  # noqa: F811
    phone, worker = real
    stop_others(worker)
    sends(phone, worker)
    asks_node(worker, "freeze")
    phone.reads("The wallet was frozen here")
    assert "Cancel and send again" not in phone.text
    asks_node(worker, "thaw")
    phone.reads("The freeze is over")
    assert "Freeze the other devices" not in phone.text
    looked(phone, "thawed")
    worker.does(lambda: worker.app.world.restart("node0"))
    if is_reopened:
        reopens(phone, worker)
    if way == "form":
        phone.press("Done")
        enters(phone)
    else:
        phone.press("Cancel and send again")
    phone.sees("Cancel it, and send it again?")
    looked(phone, "send-again")
    phone.press("Cancel the payment")
    phone.at("review")
    looked(phone, "send-again-review")
    phone.press("Send")
    phone.at("payment")
    worker.others_approve("node0")
    phone.sees("Sent, not confirmed yet")
    statuses = [payment["status"] for payment in worker.does(worker.app.pocket.payments)]
    assert sorted(statuses) == ["broadcast", "withdrawn"]


def test_another_devices_payment_is_not_offered_as_the_owners_own(real):  # noqa: F811
    phone, worker = real
    home_asks(worker)
    phone.press("asks to send")
    phone.at("approval")
    asks_node(worker, "freeze")
    asks_node(worker, "thaw")
    phone.reads("The freeze is over")
    assert "Cancel and send again" not in phone.text
    reopens(phone, worker)
    assert "Cancel and send again" not in phone.text


def test_a_waiting_payment_shows_the_first_devices_alarm_with_its_command(real, looked, monkeypatch):  # noqa: F811
    phone, worker = real
    answer, alarms = worker.answer, {"reply": {"alarms": [{"code": "peer-two-lives", "about": "node1"}]}}
    stop_others(worker)
    sends(phone, worker)
    monkeypatch.setattr(
        worker, "answer", lambda said: alarms if said["act"] == "node-alarms" else answer(said)
    )
    phone.reads("Two copies of “node1” have run")
    phone.unfold("On the computer")
    phone.reads("assent quarantine end --peer node1")
    looked(phone, "payment-two-lives")

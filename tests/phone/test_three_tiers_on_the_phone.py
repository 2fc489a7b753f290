"""What the page says under the ready policy of three tiers. The phone is node1, and node2 is the air-gapped signer."""

from contextlib import ExitStack, closing

import pytest
from handset.real_worker import CLOCK, RealWorker
from handset.standin import Server
from handset.viewer import MAKE_PASSKEY
from profiles.shipped import texts
from worlds.btcd import MINER
from worlds.phone_app import PhoneApp
from worlds.waiting import eventually

from cluster.io.settings.named_amounts import named_amounts, typed_parts
from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note
from cluster.protocol.requests.changes.amount_changes import WalletShape
from cluster.protocol.requests.changes.payee_proposals import Action
from cluster.signer.node.owner_commands import Answer

POLICY = texts("tiers").text.partition("\ntests:")[0].replace("[offline]", "[role2]")
REQUIRED = "Your rules require “node2”"


@pytest.fixture
def tiers(browser, tmp_path, monkeypatch, capsys):
    def make():
        app = PhoneApp.make(tmp_path, monkeypatch, capsys, policy=POLICY, coins=(90_000_000,) * 4)
        app.world.stop("node2")
        app.world.run(ms=60_000)
        return app

    with ExitStack() as stack:
        worker = RealWorker(stack, make)
        server = Server(worker)
        stack.callback(server.shutdown)
        phone = stack.enter_context(closing(browser.phone(server.url)))
        phone.at("home")
        worker.passkey = phone.run(MAKE_PASSKEY)
        load(phone, worker)
        yield phone, worker


def load(phone, worker):
    phone.reload()
    phone.run(CLOCK % worker.app.world.now.wall_ms)
    phone.at("home")


def reopen(phone, worker, *, hours):
    app = worker.app
    worker.does(lambda: (app.shut(), app.pocket.skip(hours), app.serve(10), app.open()))
    load(phone, worker)


def preview(phone, amount_sats):
    phone.press("Send")
    phone.type("To", MINER)
    phone.type("Amount", str(amount_sats))
    phone.press("Continue")
    phone.at("review")
    return phone.text


def send(phone, worker):
    """Confirm the preview, and approve on the computer."""
    phone.press("Send")
    phone.at("payment")
    worker.others_approve("node0", with_number=True)


def spend_the_budget(phone, worker):
    for amount_sats in (9_000_000, 9_000_001):
        assert REQUIRED not in preview(phone, amount_sats)
        send(phone, worker)
        phone.reads("Speed up")
        phone.press("Done")
    worker.does(worker.app.pocket.node.confirm)


def test_the_largest_payment_can_be_carried_for_days_and_is_paid_without_the_signer_after_three(
    tiers, looked
):
    phone, worker = tiers
    for step in ("Settings", "Limits"):
        phone.press(step)
    phone.reads("This device signs only with node2, or after 3 days")
    assert all(title in phone.text for title in ("Small payments", "Larger payments", "The largest payments"))
    assert "This device's payments in 24 hours 5 " in " ".join(phone.text.split())
    assert "Wallet's" not in phone.text
    looked(phone, "tiers-limits")
    phone.unfold("All devices together")
    phone.reads("Wallet's payments")
    load(phone, worker)

    shown = preview(phone, 50_000_000)
    assert REQUIRED in shown and "Otherwise this device waits 3 days" in shown and "“node0” or" not in shown
    assert "Your rules: The largest payments" in shown
    looked(phone, "tiers-preview")
    send(phone, worker)
    phone.reads("After that, this phone signs it")
    assert "For another 3 days" in phone.text and "Keep this app open" not in phone.text
    looked(phone, "tiers-waiting")

    reopen(phone, worker, hours=48)
    phone.press("50\u202f000\u202f000")
    phone.at("approval")
    phone.reads("this device signs only together with “node2”")
    phone.unfold()
    phone.reads("it is above 10\u202f000\u202f000")
    looked(phone, "tiers-request")
    phone.press("Approve")
    phone.at("payment")
    worker.others_approve()
    phone.reads("Carry to the air-gapped signer")

    reopen(phone, worker, hours=25)
    worker.others_approve()
    assert worker.does(worker.app.pocket.payments)[-1]["status"] == "broadcast"


def test_on_the_second_day_the_preview_counts_the_time_for_which_the_app_was_closed(tiers):
    phone, worker = tiers
    spend_the_budget(phone, worker)
    reopen(phone, worker, hours=20)
    assert REQUIRED in preview(phone, 9_000_002)
    reopen(phone, worker, hours=5)
    for step in ("Settings", "Limits"):
        phone.press(step)
    phone.reads("Limits refill once the time on this device is confirmed")
    load(phone, worker)
    assert REQUIRED not in preview(phone, 9_000_002)
    send(phone, worker)
    phone.reads("Speed up")


def test_on_the_second_day_a_request_needs_neither_the_number_nor_the_signer(tiers):
    phone, worker = tiers
    spend_the_budget(phone, worker)
    reopen(phone, worker, hours=25)
    worker.does(lambda: worker.app.pocket("pay", MINER, "9000002sat", fails=5))
    worker.others_approve("node0")
    phone.press("asks to send")
    phone.at("approval")
    assert "signs only together" not in phone.text
    phone.press("Approve")
    phone.at("payment")
    worker.others_approve()
    assert worker.does(worker.app.pocket.payments)[-1]["status"] == "broadcast"


def restore(worker, name):
    """Give a running node the record by which a recovery from its seed phrase uses up its budgets."""
    world = worker.app.world
    record = note(RecoveredRecord(world.now.wall_ms, confirmed=False))
    worker.does(lambda: (world.seats[name].disk.append(record), world.restart(name), worker.app.serve(10)))


def test_a_restored_phone_asks_for_the_time_and_says_when_small_payments_work_again(tiers, looked):
    phone, worker = tiers
    app = worker.app
    record = note(RecoveredRecord(app.world.now.wall_ms, confirmed=False))
    worker.does(lambda: (app.shut(), app.host.records.append(record), app.open()))
    load(phone, worker)
    phone.reads("They start to refill when you confirm the time")
    looked(phone, "tiers-restored")
    phone.press("That is the right time")
    eventually(lambda: "start to refill" not in phone.text)

    reopen(phone, worker, hours=20)
    shown = preview(phone, 120_000)
    assert REQUIRED in shown and "limits count as used up on this device" in shown and "That ends on" in shown
    looked(phone, "tiers-restored-preview")
    load(phone, worker)
    worker.does(lambda: app.pocket("pay", MINER, "120000sat", fails=5))
    phone.press("asks to send")
    phone.at("approval")
    assert "its limits count as used up. That ends in 4 hours" in phone.text
    looked(phone, "tiers-restored-request")

    reopen(phone, worker, hours=5)
    phone.press("asks to send")
    phone.at("approval")
    assert "node2" not in phone.text and "used up" not in phone.text
    phone.press("Approve")
    phone.at("payment")
    worker.others_approve()
    assert worker.does(app.pocket.payments)[-1]["status"] == "broadcast"


def test_the_question_says_that_a_restored_computer_demands_the_signer(tiers, looked):
    phone, worker = tiers
    restore(worker, "node0")
    worker.does(lambda: worker.app.pocket("pay", MINER, "160000sat", fails=5))
    phone.press("asks to send")
    phone.reads("limits count as used up on “node0”")
    assert "That ends 24 hours after the time is confirmed there" in phone.text
    looked(phone, "tiers-restored-computer")


def test_the_preview_and_the_limits_say_that_another_device_may_have_used_up_its_budget(tiers, looked):
    phone, worker = tiers
    assert "may have to sign" not in preview(phone, 10_000)
    load(phone, worker)
    assert "If another has used up its limit, “node2” may have to sign" in preview(phone, 2_000_000)
    looked(phone, "tiers-preview-larger")
    load(phone, worker)
    for step in ("Settings", "Limits"):
        phone.press(step)
    phone.reads("Each device counts what it signed itself")


@pytest.mark.parametrize("is_optional", [False, True])
def test_the_question_names_a_signer_that_only_another_device_demands(handler, looked, is_optional):
    at = handler()
    request, ask = at.asks().subject.request_id.hex(), at.worker.ask
    trip = {"kind": "carry", "count": 1, "names": ["safe"], "is_optional": is_optional}

    def with_trip(asked, **how):
        reply = ask(asked, **how)
        for one in reply["pending"] if asked["do"] == "pending" else ():
            one["approvals"]["still"] = {"acts": [trip], "delay_ends_ms": None, "text": ""}
        return reply

    at.worker.ask = with_trip
    at.phone.reload()
    at.phone.at("home")
    at.opens("approval", id=request)
    at.phone.at("approval")
    assert ("“safe”" in at.phone.text) != is_optional
    looked(at.phone, f"tiers-question-{is_optional}")


def test_a_payment_that_asks_again_after_five_minutes_says_why(tiers, looked):
    phone, worker = tiers
    preview(phone, 5_000_000)
    phone.press("Send")
    phone.at("payment")
    worker.others_approve()
    phone.sees("You approved it")
    worker.does(lambda: worker.app.world.run(ms=310_000))
    phone.reads("this phone locks its key after 5 minutes")
    looked(phone, "tiers-locked")
    phone.press("Review it")
    phone.reads("Approve again")


def larger_amounts(worker):
    """Return the largest payment of the tier `larger` on the computer and on the phone."""

    def read():
        home = worker.app.world.node("node0").policies.profiles.kept[NO_WALLET]
        [own] = worker.app.asks("policy")["policies"]
        named = (named_amounts(text, "", WalletShape(2, 3)) for text in (home.text, own["text"]))
        return [amount.value for amounts in named for amount in amounts if amount.name == "larger"]

    return worker.does(read)


def computer_proposes(worker, larger):
    def propose():
        world = worker.app.world
        node = world.node("node0")
        kept, handler = node.policies.profiles.kept[NO_WALLET], node.policies.payee_gate.opened()
        parts = typed_parts(kept.text, kept.base, {"larger": larger}, WalletShape(2, 3))
        act = lambda turn: handler.propose(Draft(Action.AMOUNTS, parts=parts), turn)  # noqa: E731
        world.perform("node0", node.visited(act, world.now, world.entropy()))
        worker.app.serve(10)

    worker.does(propose)


def buttons(phone):
    return phone.run("[...document.querySelectorAll('main .acts button')].map((one) => one.textContent)")


def test_higher_amounts_take_one_approval_on_the_phone_after_three_days(tiers, looked):
    phone, worker = tiers
    before = larger_amounts(worker)
    computer_proposes(worker, "0.5btc")
    phone.press("node0 proposes other amounts")
    phone.reads("This device asks you once, when the wait is over")
    assert buttons(phone) == ["Stop this change", "Done"]
    looked(phone, "amounts-waiting")
    phone.press("Done")

    reopen(phone, worker, hours=73)
    worker.does(lambda: worker.app.serve(70))
    phone.reads("Check the amounts")
    looked(phone, "amounts-banner")
    phone.press("node0 proposes other amounts")
    phone.reads("The wait is over")
    assert larger_amounts(worker)[1] == before[1]
    looked(phone, "amounts-last-approval")
    phone.press("Approve")
    phone.reads("The new amounts are in force on “node0” and “node1”")
    home, own = larger_amounts(worker)
    assert home == own != before[1]
    looked(phone, "amounts-in-force")


def test_lower_amounts_are_approved_on_the_phone_at_once(tiers):
    phone, worker = tiers
    before = larger_amounts(worker)
    computer_proposes(worker, "0.05btc")
    phone.press("node0 proposes other amounts")
    phone.reads("as soon as you approve")
    phone.press("Approve")
    phone.reads("The new amounts are in force on “node0” and “node1”")
    home, own = larger_amounts(worker)
    assert home == own != before[1]


def test_the_phones_form_lowers_an_amount_here_at_once_and_on_the_computer_once_approved(tiers, looked):
    phone, worker = tiers
    before = larger_amounts(worker)
    for step in ("Settings", "Limits", "Change limits"):
        phone.press(step)
    phone.at("edit-limits")
    phone.run("document.getElementById('tiers[1].when.sent_up_to').value = '5000000'")
    phone.press("Review the change")
    phone.press("Propose to all devices")
    phone.at("proposal")
    worker.does(lambda: worker.app.serve(10))
    phone.reads("in force on “node1”. The other devices may")
    looked(phone, "amounts-partly")
    assert larger_amounts(worker) == [before[0], "5,000,000 sat"]
    assert "Lowered from 10 000 000 sat to 5 000 000 sat" in " ".join(phone.text.split())
    assert "the owner of node0 must consent" in phone.text and "at the earliest" not in phone.text
    world = worker.app.world
    [proposal_id] = world.node("node0").policies.payees.dossiers
    worker.does(lambda: (world.answer("node0", Answer(proposal_id, True)), worker.app.serve(10)))
    phone.reads("in force on “node0” and “node1”.")  # the air-gapped signer has not read it
    assert larger_amounts(worker) == ["5,000,000 sat"] * 2

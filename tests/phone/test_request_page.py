"""The phone's page of a request shows names with addresses, who has answered, and what a refusal does."""

from worlds.spends import STRANGER

from cluster.coordinator.presence import Presence
from cluster.protocol.requests.notes import write_note
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt, read_spend

TOP = "document.querySelector('%s').getBoundingClientRect().top"
OTHER = b"\x00\x14" + bytes(range(20))


def test_approve_follows_all_payees_and_their_unverified_names(handler, looked):
    at = handler()
    psbt = build_psbt(
        at.wallet.public,
        coins=[Coin(OutPoint(bytes([7]) * 32, 0), 900_500, WalletPath(0, 0))],
        payments=[Payment(STRANGER, 300_000), Payment(OTHER, 600_000)],
        fee_sats=500,
    )
    outputs = {output.script_pubkey: output for output in read_spend(psbt, at.wallet.public).outputs}
    names = {outputs[OTHER].index: "<b>Ben</b>”\u202e"}
    at.send("home", at.asks(psbt=psbt, note=write_note("wages | March", "anna-phone"), names=names))
    at.phone.resize(360, 640)
    assert (
        at.phone.run(TOP % ".acts .yes")
        > at.phone.run(TOP % ".match")
        > at.phone.run(TOP % ".payees li:last-child")
    )
    assert at.phone.run("getComputedStyle(document.querySelector('.payees')).overflowY") == "visible"
    looked(at.phone, "approval-two-payees", everywhere=True)
    payees = at.phone.run("[...document.querySelectorAll('.payees li')].map((item) => item.textContent)")
    [named] = [text for text in payees if "Ben" in text]
    assert named.endswith(
        f'{outputs[OTHER].address}The requester says: “<b>Ben</b>"\\u{{202e}}” (unverified)'
    )
    at.phone.unfold()
    at.phone.reads("Approved by home")
    assert "The owner of “phone” or “offline” must approve" in at.phone.text
    assert "Note: “wages | March”\n\nWritten by the requester" in at.phone.text
    assert "entered on “anna-phone”" in at.phone.text


def test_an_app_is_named_before_the_details_are_unfolded(handler):
    at = handler()
    at.send("home", at.asks(note=write_note("", "app lnbits")))
    at.phone.reads("The requester says it was entered on “app lnbits”")


def test_a_rejection_that_leaves_no_quorum_says_so(handler, looked):
    at = handler()
    at.send("home", at.asks(), yes=False)
    at.phone.press("Refuse")
    at.phone.reads("Too few devices are left")
    looked(at.phone, "state-blocked", everywhere=True)
    at.phone.press("Freeze the wallet")  # a thief can refuse on one device, and sign with it later
    at.phone.at("frozen")


def test_a_coordinator_that_sends_no_votes_shows_verdicts_through_its_gateway(handler, monkeypatch):
    monkeypatch.setattr(Presence, "has_greeted", lambda *_: False)
    at = handler()
    ask, others = at.worker.ask, {"others": {"home": "approve"}}
    at.worker.ask = lambda request, **how: others if request["do"] == "others" else ask(request, **how)
    at.asks()
    at.phone.unfold()
    assert "Approved by home" in at.phone.text and "No word here from offline" in at.phone.text


def test_a_nodes_refusal_says_which_devices_have_confirmed_it(handler):
    at = handler()
    at.asks()
    at.phone.press("Refuse")
    at.phone.reads("confirmed by “home”")


def test_a_treasurers_refusal_names_the_devices_that_have_confirmed_it_and_the_others(handler):
    at = handler()
    ask, delivery = at.worker.ask, {"said": False, "kept_by": ["home"], "unconfirmed": ["offline"]}

    def as_at_a_treasurer(request, **how):
        answer = ask(request, **how)
        if request["do"] != "find":
            return answer
        return answer | {"found": [found | delivery for found in answer["found"]]}

    at.asks()
    at.worker.ask = as_at_a_treasurer
    at.phone.press("Refuse")
    at.phone.reads("Your refusal is confirmed by “home”. It is not yet confirmed by “offline”.")

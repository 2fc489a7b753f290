"""The phone's page of a request shows names below addresses, who has answered, and what a rejection does."""

import pytest
from worlds.spends import STRANGER

from cluster.coordinator.presence import Presence
from cluster.requests.notes import write_note
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt, read_spend

pytestmark = pytest.mark.slow

OTHER = b"\x00\x14" + bytes(range(20))


def test_names_stand_below_their_addresses_as_what_the_requester_says(handler, looked):
    at = handler()
    psbt = build_psbt(
        at.wallet.public,
        coins=[Coin(OutPoint(bytes([7]) * 32, 0), 900_500, WalletPath(0, 0))],
        payments=[Payment(STRANGER, 300_000), Payment(OTHER, 600_000)],
        fee_sats=500,
    )
    outputs = {output.script_pubkey: output for output in read_spend(psbt, at.wallet.public).outputs}
    names = {outputs[OTHER].index: "<b>Ben</b>”\u202e"}
    at.send("home", at.asks(psbt=psbt, note=write_note("wages | March", names, "anna-phone")))
    at.phone.reads("Approved byhome")
    assert "No approval yet\nphone and offline\n" in at.phone.text
    looked(at.phone, "payment-names")
    payees = at.phone.run("[...document.querySelectorAll('.payees li')].map((item) => item.textContent)")
    [named] = [text for text in payees if "requester" in text]
    claim = 'The requester says: payee “<b>Ben</b>"\\u{202e}” (unverified)'
    assert named.endswith(outputs[OTHER].address + claim)
    assert "note “wages | March”" in at.phone.text and "entered on “anna-phone”" in at.phone.text
    at.phone.press("Reject")
    at.phone.reads("Others can still sign it without you")
    looked(at.phone, "refused-names")


def test_a_rejection_that_leaves_no_quorum_says_so(handler):
    at = handler()
    at.send("home", at.asks(), yes=False)
    at.phone.reads("Refused by")
    at.phone.press("Reject")
    at.phone.reads("Too few devices are left")


def test_an_older_coordinator_shows_verdicts_through_its_gateway(handler, monkeypatch):
    monkeypatch.setattr(Presence, "is_revised", lambda *_: False)
    at = handler()
    ask, others = at.worker.ask, {"others": {"home": "approve"}}
    at.worker.ask = lambda request, **how: others if request["do"] == "others" else ask(request, **how)
    at.asks()
    assert "Approved by\nhome\n" in at.phone.text and "Not known here\noffline\n" in at.phone.text

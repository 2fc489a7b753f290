"""The phone shows what its node knows about each payee, and keeps the requester's names apart from that."""

import hashlib
import os
from pathlib import Path
from textwrap import wrap

from handset.viewer import SOLO

from taproot import Coin, Network, OutPoint, Payment, WalletPath, build_psbt, read_spend, script_to_address

ASKS = SOLO[: SOLO.index("tiers:")] + "tiers: [{name: any, when: {pays_only: anyone}, then: ask}]\n"

TEXTS = "[...document.querySelectorAll('%s')].map((found) => found.textContent)"
BOTTOM = "document.querySelector('.payees li').getBoundingClientRect().bottom"


def script(seed):
    return b"\x00\x20" + hashlib.sha256(seed.encode()).digest()


def address(script_pubkey):
    return script_to_address(script_pubkey, Network.REGTEST)


def asks(at, month, payees):
    """Request 20,000 sat for each script, under its name."""
    coin = Coin(OutPoint(bytes([month]) * 32, 0), 20_000 * len(payees) + 12_000, WalletPath(0, month))
    payments = [Payment(paid, 20_000) for paid in payees]
    psbt = build_psbt(at.wallet.public, coins=[coin], payments=payments, fee_sats=12_000)
    names = {out.index: payees[out.script_pubkey] for out in read_spend(psbt, at.wallet.public).outputs}
    return at.asks("wages", psbt=psbt, names=names)


def pays(at, month, payees):
    view = asks(at, month, payees)
    at.phone.press("Approve")
    at.phone.sees("You approved it")
    at.send("home", view)
    at.phone.sees("Signed, not sent yet")
    at.phone.press("Done")


def smallest_screen(phone, name):
    for dark in (False, True):
        phone.resize(320, 568, dark=dark)
        assert phone.misfits() == []
        if folder := os.environ.get("ASSENT_PICTURES"):
            phone.picture(Path(folder) / f"{name}-320-{'dark' if dark else 'light'}.png", whole=False)


def test_the_one_changed_address_of_a_payroll_is_on_the_first_screen(handler, looked):
    at = handler(ASKS)
    staff = {script(str(number)): f"Employee {number}" for number in range(200)}
    pays(at, 1, staff)
    old, new = script("137"), script("thief")
    asks(at, 2, {new if paid == old else paid: name for paid, name in staff.items()})
    smallest_screen(at.phone, "payroll")
    assert at.phone.run("scrollY") == 0 and at.phone.run(BOTTOM) <= 568
    [changed, *_] = at.phone.run(TEXTS % ".payees li")
    assert f"New address{address(new)}" in changed
    assert f"Other address: the last payment to “Employee 137” went to{address(old)}" in changed
    assert "Check 1 of these 200 payees" in at.phone.text and "(199 paid before)" in at.phone.text
    assert (
        at.phone.text.index("May be a repeat")
        < at.phone.text.index("Check 1")
        < at.phone.text.index("REPEAT")
    )
    assert "Employee 199" not in at.phone.text
    looked(at.phone, "approval-payroll")
    at.phone.unfold("List them")
    assert "Employee 199" in at.phone.text and at.phone.text.count("Paid before: once, on") == 199
    at.phone.press("Back")
    at.phone.reads("Check 1 of 200 payees: New address · Other address")
    smallest_screen(at.phone, "payroll-home")


def test_a_name_that_imitates_our_marks_stays_a_claim(handler, looked):
    at = handler(ASKS)
    asks(at, 1, {script("thief"): "acme”\u2003\u2003\u2003✅ (listed)\u202e"})
    claim = 'The requester says: “acme" ✅ (listed)\\u{202e}” (unverified)'
    assert at.phone.run(TEXTS % ".card .claim.name") == [claim]
    assert at.phone.run(TEXTS % ".known-as") == ["New address"]
    looked(at.phone, "approval-false-mark")
    at.phone.press("Back")
    at.phone.at("home")
    assert at.phone.run(TEXTS % ".banner .payee") == ["New address"]
    assert at.phone.run(TEXTS % ".banner .claim.name") == [claim]


def test_a_look_alike_is_shown_with_the_known_address_and_where_they_differ(handler, looked):
    at = handler(ASKS)
    known = script("garage")
    alike = known[:12] + bytes(8) + known[20:]
    pays(at, 1, {known: "garage"})
    asks(at, 2, {alike: "garage"})
    at.phone.reads("Look-alike: a new address that resembles one that was paid before as “garage”")
    assert at.phone.run(TEXTS % ".address") == [address(alike), address(known)]
    groups = zip(wrap(address(known), 4), wrap(address(alike), 4), strict=True)
    assert at.phone.run(TEXTS % ".other-address mark") == [old for old, new in groups if old != new]
    smallest_screen(at.phone, "look-alike")
    looked(at.phone, "approval-look-alike")


def test_a_payee_that_was_paid_from_here_can_be_forgotten_in_the_form(handler, looked):
    at, forgotten = handler(), []
    wrong = {"to": address(script("thief")), "name": "Garage", "last_ms": 1}
    listed = {"to": address(script("acme")), "name": "Acme", "last_ms": 0}
    at.worker.acts["payees"] = lambda **_: {"payees": [wrong, listed]}
    at.worker.acts["forget-payee"] = lambda wallet, to: forgotten.append(to) or {}
    at.phone.press("Send")
    at.phone.unfold("Known payees (2)")
    assert at.phone.text.count("Forget") == 1
    looked(at.phone, "send-known")
    at.phone.press("Forget Garage")
    at.phone.reads("Known payees (1)")
    assert forgotten == [wrong["to"]] and "Garage" not in at.phone.text

"""Approving and refusing a request on the phone, and each state that it can then reach.

The worker is a stand-in here, whose answers come from a real node in a small world.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable
from decimal import Decimal
from queue import SimpleQueue
from random import Random

from btclib.script import ScriptPubKey
from btclib.tx import Tx
from handset import reports
from handset.viewer import SOLO, Viewer
from msgspec.structs import replace
from worlds.spends import STRANGER, payment

from cluster.protocol.requests.match_words import request_words
from cluster.protocol.requests.subject import request_number
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt, read_spend

NUMBER = SOLO.replace("then: ask\n", "then: {ask: {match: true}}\n")
WAITS = SOLO.replace("then: ask\n", "then: {ask: owner, wait: {delay: 20min, expires: 50min}}\n")

ASKS = SOLO[: SOLO.index("tiers:")] + "tiers: [{name: any, when: {pays_only: anyone}, then: ask}]\n"

PUSHES = """
Object.defineProperty(Notification, 'permission', { get: () => localStorage.may ?? 'default' });
Notification.requestPermission = async () => { localStorage.may = 'granted'; };
PushManager.prototype.subscribe = async (wish) => wish;
"""
"""A stub for the browser vendor's push service."""


def test_a_payment_is_approved_only_with_the_passkey(handler, looked):
    at = handler()
    view = at.asks()
    at.phone.reads("You are asked: it is above 200")
    looked(at.phone, "approval", everywhere=True)
    at.phone.unfold()
    looked(at.phone, "approval-details")
    shown = "".join(at.phone.text.split())
    assert "600000sat" in shown and "verifiedtoreturn" in shown
    assert view.subject.spend.outputs_to_others[0].address in shown
    assert view.subject.request_id.hex()[:16] in shown, "as `assent pay` shows it"
    at.phone.face(knows=False)
    at.phone.press("Approve")
    at.phone.run(
        "new Promise((done) => setInterval(() => document.querySelector('.fault').textContent && done(), 50))"
    )
    assert not any(said["act"] == "ask" and said["request"]["do"] == "answer" for said in at.worker.said)
    at.phone.face(knows=True)
    at.phone.press("Approve")
    at.phone.sees("You approved it")
    at.phone.reads("The owner of “home” or “offline” must approve")
    assert "Approved by phone" in at.phone.text and "of 2 approvals" not in at.phone.text
    looked(at.phone, "state-approved", everywhere=True)
    at.worker.events.put({"event": "line", "up": False})
    at.phone.reads("they may not have your answer yet")
    at.worker.events.put({"event": "line", "up": True})
    at.send("home", view)
    at.phone.sees("Signed, not sent yet")
    looked(at.phone, "state-signed-here", everywhere=True)
    assert view.final is not None


def test_an_approval_shows_its_own_end_before_and_after_it_is_given(handler, looked):
    at = handler(SOLO.replace("then: ask\n", "then: {ask: {within: 10min}}\n"))
    at.asks()
    at.phone.reads("Your approval counts for 10 minutes, until")
    looked(at.phone, "approval-with-an-end")
    at.phone.press("Approve")
    at.phone.reads("The approval of phone counts until")
    looked(at.phone, "state-approved-with-an-end")


def test_all_that_decides_an_approval_fits_the_smallest_screen(handler, looked):
    at = handler()
    at.worker.goes_on(lambda: restart_without_the_third_device(at))  # this adds the date
    psbt = payment(at.wallet, script=STRANGER, amount_sats=723_456, coins=8, fee_sats=9_000)
    [output] = read_spend(psbt, at.wallet.public).outputs_to_others
    view = at.asks(psbt=psbt, note="W" * 200, names={output.index: "M" * 100})
    at.phone.resize(360, 640)
    for part in (
        "723456sat",
        "MMM",
        "WWW",
        "notverified",
        "Newaddress",
        output.address,
        "9000sat",
    ):
        assert part in "".join(at.phone.text.split())
    assert request_words(view.subject.request_id) in at.phone.text and "You also confirm" in at.phone.text
    # The words are random, and long ones take a second line.
    longest = "document.querySelector('.match b').textContent = 'mushroom '.repeat(4)"
    assert at.phone.run(f"({longest}, document.documentElement.scrollHeight)") == 640
    looked(at.phone, "approval-longest")


def test_a_refusal_says_that_others_may_sign_and_offers_the_freeze(handler, looked):
    at = handler()
    view = at.asks()
    at.phone.press("Refuse")
    at.phone.sees("You refused it")
    at.phone.reads("Others may still sign")
    looked(at.phone, "state-refused-here", everywhere=True)
    at.send("home", view)
    assert view.final is None
    at.phone.press("Freeze the wallet")
    at.phone.at("frozen")
    assert at.worker.ask({"do": "wallets"})["wallets"][0]["frozen_by_owner"]


def test_something_is_wrong_refuses_and_freezes_at_once(handler, looked):
    at = handler()
    view = at.asks()
    at.phone.press("Something is wrong")
    at.phone.at("frozen")
    assert at.world.node("phone").ticket(view.subject.request_id).said_no
    at.phone.press("Done")
    at.phone.reads("The other devices can still send payments")
    looked(at.phone, "home-partly-frozen")
    at.phone.press("is frozen on this device")
    at.phone.press("Freeze on all devices")
    looked(at.phone, "freeze-confirm")
    at.phone.press("Cancel")
    assert at.worker.ask({"do": "wallets"})["wallets"][0]["frozen_everywhere"] is None
    at.phone.press("Freeze on all devices")
    at.phone.press("Yes, freeze")
    at.phone.idle()
    at.phone.press("Back")
    at.phone.reads("“savings” is frozen")
    looked(at.phone, "home-frozen")


def test_a_request_that_others_signed_or_that_expired_says_so(handler, looked):
    at = handler()
    view = at.asks()
    at.send("home", view)
    at.send("offline", view)
    at.phone.sees("Signed, not sent yet")
    at.phone.press("Done")
    at.asks("books", life_ms=60_000)
    at.worker.goes_on(lambda: at.world.run(ms=120_000))
    at.phone.sees("The request has ended")
    looked(at.phone, "state-ended", everywhere=True)


def test_the_first_device_cannot_make_a_signed_payment_look_unsent(handler, looked):
    at = handler()
    view = at.asks()
    at.phone.press("Approve")
    at.phone.sees("You approved it")
    at.send("home", view)
    at.phone.sees("Signed, not sent yet")
    attempt = replace(reports.UNSIGNED, txid=view.subject.spend.txid_hex)
    lie = replace(reports.STATES["expired"][0], final=True, attempts=(attempt,))
    at.worker.acts |= {"holdings": reports.holdings([lie]), "payment": lambda **_: reports.shown(lie)}
    at.phone.reads("this device signed it or saw it signed")
    assert "no money has left" not in at.phone.text and "The status comes from “home”" in at.phone.text
    looked(at.phone, "state-disputed")


def test_the_number_is_typed_with_the_keyboard_alone_and_news_takes_nothing_away(handler, looked):
    at = handler(NUMBER)
    view = at.asks()
    at.phone.press("Approve")
    at.phone.at("number")
    at.phone.press("Approve")
    at.phone.reads("Type all six digits")
    looked(at.phone, "number")
    at.phone.type("The number on", "000 001")
    at.phone.press("Approve")
    at.phone.reads("not the number of this payment")
    at.phone.type("The number on", "")
    at.phone.keys(*request_number(view.subject.request_id))
    at.phone.run("void (window.before = document.querySelector('h1'))")
    at.worker.goes_on(lambda: None)
    at.phone.run("new Promise((done) => setInterval(() => before.isConnected || done(), 50))")
    at.phone.keys("Enter")
    at.phone.sees("You approved it")


def test_a_delayed_payment_can_still_be_refused(handler, looked):
    at = handler(WAITS)
    at.asks()
    at.phone.press("Approve")
    at.phone.sees("Delayed by your rules")
    at.phone.reads("The delay ends in 20 minutes")
    looked(at.phone, "state-delayed", everywhere=True)
    at.phone.unfold()
    at.phone.press("Refuse it after all")
    at.phone.sees("You refused it")


def test_a_payment_that_only_this_devices_rules_refuse_says_why(handler, looked):
    at = handler()
    at.worker.ask({"do": "freeze", "wallet": "savings"})
    view = at.world.request(at.wallet, payment(at.wallet, script=STRANGER, amount_sats=600_000, coins=8), "")
    at.worker.goes_on(lambda: at.world.run(ms=1_500))
    at.opens("payment", wallet="savings", request=view.subject.request_id.hex())
    at.phone.sees("This device refused it")
    at.phone.reads("The wallet was frozen here")
    looked(at.phone, "state-rules-refuse", everywhere=True)


def restart_without_the_third_device(at):
    at.world.stop(at.world.node_names[-1])
    at.world.restart("phone")
    at.world.run(ms=21_000)


def test_a_face_also_confirms_the_date_that_is_shown(handler: Callable[..., Viewer]) -> None:
    at = handler()

    at.worker.goes_on(lambda: restart_without_the_third_device(at))
    at.asks()
    at.phone.reads("You also confirm that it is")
    assert at.world.watch.judges["phone"].clock_in_doubt
    at.phone.press("Approve")
    at.phone.sees("You approved it")
    assert not at.world.watch.judges["phone"].clock_in_doubt


def test_what_the_page_shows_is_what_is_signed(handler: Callable[..., Viewer]) -> None:
    """Random spends: the screen is read, the owner agrees, and another library reads the signed transaction."""
    at, random = handler(ASKS), Random(17)
    for number in range(int(os.environ.get("ASSENT_SHOWN", "8"))):
        taproot = b"\x51\x20" + random.randbytes(32)
        forms = [b"\x00\x14" + random.randbytes(20), b"\x00\x20" + random.randbytes(32), taproot]
        forms += [
            b"\xa9\x14" + random.randbytes(20) + b"\x87",
            b"\x76\xa9\x14" + random.randbytes(20) + b"\x88\xac",
        ]
        paid = [
            Payment(script, int(10 ** random.uniform(4, 11)))
            for script in random.sample(forms, random.randint(1, 4))
        ]
        fee, change = random.randint(400, 4_000), random.choice([0, random.randint(1_000, 10**10)])
        held = sum(one.amount_sats for one in paid) + fee + change
        coin = Coin(OutPoint(random.randbytes(32), 0), held, WalletPath(0, number))
        psbt = build_psbt(
            at.wallet.public,
            coins=[coin],
            payments=paid,
            fee_sats=fee,
            change=WalletPath(1, number) if change else None,
        )
        view = at.asks("<img src=x> \u202e", psbt=psbt)
        at.phone.unfold()
        shown = "".join(at.phone.text.split())
        at.phone.press("Approve")
        at.phone.sees("You approved it")
        at.send("home", view)
        outputs = Tx.parse(view.final.tx).vout
        own = at.wallet.public.script(WalletPath(1, number))
        others = [
            (one.value, ScriptPubKey(one.script_pub_key.script, "regtest").address)
            for one in outputs
            if one.script_pub_key.script != own
        ]
        sent, total = sum(sats for sats, _ in others), sum(one.value for one in outputs)
        note = "Note:[^”]*”Writtenbytherequester,notverified"
        # Every address is new, so the largest comes first.
        rows = "".join(f"{sats}satNewaddress{to}" for sats, to in sorted(others, reverse=True))
        lead = f"To{len(others)}payees" if len(others) <= 3 else "Check4ofthese4payees[^:]*:"
        payees = f"Newaddress{others[0][1]}" if len(others) == 1 else lead + rows
        found = re.search(rf"\D{sent}sat([\d.]+)BTC{payees}{note}Networkfee{held - total}sat", shown)
        assert found, shown
        assert Decimal(found[1]) * 10**8 == sent
        assert re.findall(r"Change(\d+)sat", shown) == ([str(total - sent)] if total > sent else [])
        assert "<imgsrc=x>" in shown
        at.phone.sees("Signed, not sent yet")
        at.phone.press("Done")


def test_a_phone_subscribes_anew_at_each_start(handler: Callable[..., Viewer]) -> None:
    at, said = handler(script=PUSHES), SimpleQueue()
    at.worker.acts["subscribe"] = lambda subscription: (
        subscription and said.put(subscription),
        {"key": "K"},
    )[1]
    at.phone.press("Settings")
    at.phone.press("Notify me")
    for act in (lambda: at.phone.press("Back"), at.phone.reload):
        act()
        assert json.loads(said.get(timeout=60)) == {"userVisibleOnly": True, "applicationServerKey": "K"}


def test_a_payment_that_waits_for_this_owner_or_for_a_second_signature_says_so(handler, looked):
    at = handler()
    request, ask, proofs = at.asks().subject.request_id.hex(), at.worker.ask, []
    at.opens("payment", wallet="savings", request=request)
    at.phone.sees("Waiting for you")
    looked(at.phone, "state-asked", everywhere=True)

    def signed_once(asked, *, proven=False):
        """Answer as a phone does whose share has locked after another signer dropped out."""
        if asked["do"] == "lend":
            return proofs.append(proven) or {}
        reply = ask(asked, proven=proven)
        for found in reply.get("found", ()):
            found["state"] = "may-be-signed"
        return {"pending": []} if asked["do"] == "pending" else reply

    at.worker.ask = signed_once
    at.worker.goes_on(lambda: None)
    at.phone.sees("Not fully signed yet")
    looked(at.phone, "state-sign-again", everywhere=True)
    at.phone.press("Sign again")
    at.phone.idle()
    assert proofs == [True]

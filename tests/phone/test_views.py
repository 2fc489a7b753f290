"""What people see on the phone: every state of a request, and each page behind the first.

The worker is a stand-in here, whose answers come from a real node in a small world.
"""

from __future__ import annotations

import json
import os
import re
import threading
from collections.abc import Callable
from decimal import Decimal
from queue import SimpleQueue
from random import Random

import pytest
from btclib.script import ScriptPubKey
from btclib.tx import Tx
from handset.browser import Browser
from handset.standin import MEMBER, Home, Server, Worker
from handset.viewer import SOLO, Look, Viewer
from worlds.pairings import READY
from worlds.spends import STRANGER

from cluster.joining.earlier_policies import EARLIER_POLICIES
from cluster.joining.mainnet import ACKNOWLEDGEMENT, WARNING, check_acknowledgement
from cluster.phone.upgrading import offered_upgrades
from cluster.requests.subject import request_number
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

pytestmark = pytest.mark.slow


NUMBER = SOLO.replace("then: ask\n", "then: {ask: {match: true}}\n")
WAITS = SOLO.replace("then: ask\n", "then: {ask: owner, wait: {delay: 20min, expires: 50min}}\n")

ASKS = SOLO[: SOLO.index("tiers:")] + "tiers: [{name: any, when: {pays_only: anyone}, then: ask}]\n"

PUSHES = """
Object.defineProperty(Notification, 'permission', { get: () => localStorage.may ?? 'default' });
Notification.requestPermission = async () => { localStorage.may = 'granted'; };
PushManager.prototype.subscribe = async (wish) => wish;
"""
"""A stub for the browser vendor's push service."""


def test_a_payment_is_approved_with_a_face_and_with_no_other(
    handler: Callable[..., Viewer], looked: Look
) -> None:
    at = handler()
    looked(at.phone, "home")
    view = at.asks()
    looked(at.phone, "payment")
    shown = "".join(at.phone.text.split())
    assert "600000sat" in shown
    assert view.subject.spend.outputs_to_others[0].address in shown
    assert view.subject.request_id.hex()[:16] in shown, "as `assent pay` shows it"
    at.phone.face(knows=False)
    at.phone.press("Approve")
    at.phone.reads("was not recognised")
    assert not any(said["act"] == "ask" and said["request"]["do"] == "answer" for said in at.worker.said)
    at.phone.face(knows=True)
    at.phone.press("Approve")
    at.phone.sees("You approved it")
    looked(at.phone, "approved")
    at.send("home", view)
    at.phone.sees("It is signed")
    looked(at.phone, "signed")
    assert view.final is not None
    at.phone.press("Done")
    at.phone.press("Signed with this device")
    at.phone.sees("Signed with this device")
    looked(at.phone, "history")


def test_a_face_also_confirms_the_date_that_is_shown(handler: Callable[..., Viewer]) -> None:
    at = handler()

    def restart_without_the_third_device() -> None:
        at.world.stop(at.world.node_names[-1])
        at.world.restart("phone")
        at.world.run(ms=21_000)

    at.worker.goes_on(restart_without_the_third_device)
    at.asks()
    at.phone.reads("Face or finger also confirms that it is")
    assert at.world.watch.judges["phone"].clock_in_doubt
    at.phone.press("Approve")
    at.phone.sees("You approved it")
    assert not at.world.watch.judges["phone"].clock_in_doubt


def test_a_payment_is_refused_for_good(handler: Callable[..., Viewer], looked: Look) -> None:
    at = handler()
    view = at.asks()
    at.phone.press("Reject")
    at.phone.sees("It was refused")
    looked(at.phone, "refused")
    at.send("home", view)
    assert view.final is None


def test_something_is_wrong_refuses_and_freezes_at_once(handler: Callable[..., Viewer], looked: Look) -> None:
    at = handler()
    at.asks()
    at.phone.press("Something is wrong")
    at.phone.sees("Rejected, and frozen")
    looked(at.phone, "frozen-here")
    at.phone.press("Freeze on all devices")
    at.phone.reads("frozen for")
    looked(at.phone, "frozen-everywhere")
    at.phone.press("Done")
    at.phone.press("Freeze and recover")
    at.phone.press("Thaw with face")
    at.phone.reads("Not frozen")
    looked(at.phone, "thawed")


def test_a_request_that_others_signed_or_that_expired_says_so(
    handler: Callable[..., Viewer], looked: Look
) -> None:
    at = handler()
    view = at.asks()
    at.send("home", view)
    at.send("offline", view)
    at.phone.sees("It is signed by others")
    at.phone.press("Done")
    at.asks("books", life_ms=60_000)
    at.worker.goes_on(lambda: at.world.run(ms=120_000))
    at.phone.sees("It has ended")
    looked(at.phone, "expired")


def test_the_number_of_the_asking_device_is_taken_over(handler: Callable[..., Viewer], looked: Look) -> None:
    at = handler(NUMBER)
    view = at.asks()
    looked(at.phone, "number")
    at.phone.press("Approve")
    at.phone.reads("Type the six digits")
    at.phone.type("The number that home shows", "000 001")
    at.phone.press("Approve")
    at.phone.reads("check that this is the right request")
    at.phone.type("The number that home shows", request_number(view.subject.request_id))
    at.phone.press("Approve")
    at.phone.sees("You approved it")


def test_an_invoice_that_was_paid_before_is_warned_of(handler: Callable[..., Viewer], looked: Look) -> None:
    at = handler()
    at.worker.acts["draft"] = lambda **_: {
        "spend": "ab" * 32,
        "wallet": "savings",
        "payments": [{"to": "node:02" + "5c" * 32, "amount_sats": 50_400}],
        "invoices": [{"amount_sats": 50_000, "provider_fee_sats": 400, "words": "tea", "refund_height": 244}],
        "sent_sats": 50_400,
        "fee_sats": 500,
        "change_sats": 99_500,
        "warnings": [],
        "notices": [],
        "paid_s": 1_790_000_000,
    }
    at.phone.press("Pay")
    at.phone.type("To", "lnbcrt1")
    at.phone.press("Show the payment")
    at.phone.reads("Coins for this invoice were signed away or paid")
    looked(at.phone, "pay-review-paid-before")


def test_a_payment_that_must_wait_says_how_long(handler: Callable[..., Viewer], looked: Look) -> None:
    at = handler(WAITS)
    at.asks()
    at.phone.press("Approve")
    at.phone.sees("It has to wait")
    looked(at.phone, "waits")


def test_a_phone_opens_with_a_face_and_locks_again(handler: Callable[..., Viewer], looked: Look) -> None:
    at = handler()
    at.worker.acts["live"] = lambda secret=0: {"needs_secret": not secret}
    at.phone.press("Lock now")
    at.phone.sees("phone is locked")
    looked(at.phone, "locked")
    at.phone.press("Open with face or finger")
    at.phone.sees("Nothing waits for you")
    at.phone.reload()
    at.phone.sees("phone is locked")


def test_each_page_behind_the_first(handler: Callable[..., Viewer], looked: Look) -> None:
    at = handler()
    for name, heading in (
        ("Receive", "Receive into"),
        ("Limits and grants", "Limits and grants"),
        ("What this device agrees to", "What this device agrees to"),
        ("Devices", "Devices"),
        ("Freeze and recover", "Freeze and recover"),
    ):
        at.phone.press(name)
        at.phone.sees(heading)
        looked(at.phone, name.lower().replace(" ", "-"))
        at.phone.press("Back")
        at.phone.sees("Nothing waits for you")
    at.phone.press("What this device agrees to")
    at.phone.press("Change it")
    at.phone.type("The policy", SOLO.replace("sent_up_to: 200_000sat", "sent_up_to: 100_000sat"))
    at.phone.press("Show what changes")
    at.phone.reads("only tighter")
    looked(at.phone, "change-policy")
    at.phone.press("Activate it")
    at.phone.reads("100 000")


def test_the_limits_page_offers_an_upgrade(handler: Callable[..., Viewer], looked: Look) -> None:
    at = handler(EARLIER_POLICIES["solo"])
    node = at.world.node("phone")
    at.worker.acts["upgrades"] = lambda wallet: {"upgrades": offered_upgrades(node, wallet, READY)}
    at.phone.press("Limits and grants")
    at.phone.press("Review the upgrade")
    at.phone.reads("This is looser, so it waits")
    looked(at.phone, "upgrade-policy")
    at.phone.press("Activate it")
    at.phone.sees("Nothing waits for you")
    [change] = node.policies.own.pending.values()
    assert "max_rate: 2_000sat/vB" in change.texts.text
    assert offered_upgrades(node, "", READY) == []


def test_what_the_page_shows_is_what_is_signed(handler: Callable[..., Viewer]) -> None:
    """Random spends: the screen is read, the owner agrees, and another library reads the signed transaction."""
    at, random = handler(ASKS), Random(17)
    for number in range(int(os.environ.get("ASSENT_SHOWN", "8"))):
        forms = [b"\x00\x14" + random.randbytes(20), b"\x00\x20" + random.randbytes(32), STRANGER]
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
        payees = (
            others[0][1]
            if len(others) == 1
            else f"{len(others)}payees" + "".join(f"{sats}sat{to}" for sats, to in others)
        )
        found = re.search(rf"\D{sent}sat([\d.]+)BTCto{payees}Fee{held - total}sat", shown)
        assert found, shown
        assert Decimal(found[1]) * 10**8 == sent
        assert re.findall(r"Comesback(\d+)sat", shown) == ([str(total - sent)] if total > sent else [])
        assert "<imgsrc=x>" in shown
        at.phone.sees("It is signed")
        at.phone.press("Done")


def test_a_phone_subscribes_anew_at_each_start(handler: Callable[..., Viewer]) -> None:
    at, said = handler(script=PUSHES), SimpleQueue()
    at.worker.acts["subscribe"] = lambda subscription: (
        subscription and said.put(subscription),
        {"key": "K"},
    )[1]
    for act in (lambda: at.phone.press("Tell me when something waits"), at.phone.reload):
        act()
        assert json.loads(said.get(timeout=60)) == {"userVisibleOnly": True, "applicationServerKey": "K"}


def test_the_keyboard_alone_answers_and_news_takes_nothing_away(handler: Callable[..., Viewer]) -> None:
    at = handler(NUMBER)
    view = at.asks()
    at.phone.keys("Tab", *request_number(view.subject.request_id))
    at.phone.run("void (window.before = document.querySelector('h1'))")
    at.worker.goes_on(lambda: None)
    at.phone.run("new Promise((done) => setInterval(() => before.isConnected || done(), 50))")
    at.phone.keys("Tab", "Enter")
    at.phone.sees("You approved it")


def test_a_tab_of_safari_must_not_hold_a_share(browser: Browser, looked: Look) -> None:
    server = Server(Worker())
    phone = browser.phone(
        f"{server.url}#j=home.example:7712/abcd-efgh",
        script="Object.defineProperty(navigator, 'standalone', { value: false })",
    )
    phone.sees("Put Assent on your home screen first")
    looked(phone, "safari-tab")
    phone.press("Copy the invitation")
    phone.reads("Copied")
    assert str(phone.run("navigator.clipboard.readText()")).endswith("#j=home.example:7712/abcd-efgh")
    assert server.worker.said == [], "nothing was begun"
    phone.close()


def test_only_one_window_holds_the_share(handler: Callable[..., Viewer], looked: Look) -> None:
    at = handler()
    other = at.phone.another_window(at.server.url)
    other.sees("Assent is open in another window")
    looked(other, "second-window")
    other.press("Use it here")
    other.sees("Nothing waits for you")
    at.phone.sees("Assent continues in another window")


def test_joining_from_the_invitation_to_the_first_address(browser: Browser, looked: Look) -> None:
    world = Home(SOLO)
    world.make_wallet(name="savings")
    stage = {**MEMBER, "stage": "new", "name": "", "wallet": "", "network": "mainnet"}
    words = [f"word{number}" for number in range(1, 25)]
    names = ["home", "phone", "offline"]
    lines = ["Pays up to 200_000sat to anyone by itself.", "Asks the owner before it pays more."]
    plan = {
        "wallet": "savings",
        "threshold": 2,
        "names": names,
        "network": "mainnet",
        "true_threshold": "True threshold: any two devices can spend everything.",
        "rescue": "bc1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vqzk5jj0",
        "warnings": ["Losing home locks the wallet."],
        "common": ["opera", "lunar", "gift"],
        "own": ["velvet", "cabin"],
        "asked": ["offline"],
        "policies": [{"name": one, "lines": lines, "foreign": one == "offline"} for one in names],
    }

    def create(**said: object) -> object:
        assert said["secret"] == 32
        stage.update(stage="joining", name=said["name"], passkey=said["passkey"])
        return {"words": words}

    def agree(*, typed: dict[str, str], **_: object) -> object:
        if typed != {"offline": "tiny wheel"}:
            return {"wrong": "offline"}
        worker.events.put({"event": "progress", "what": "waiting for offline"})
        stage.update(stage="member", wallet="savings")
        return {"wallet": "savings", "address": "", "backup": "{}"}

    def sit(**_: object) -> object:
        worker.events.put({"event": "table", "names": names[:2], "wanted": 3})
        seated.wait(120)
        return plan

    seated = threading.Event()
    look = {"network": "mainnet", "names": ["home"], "wanted": 3, "host": "home"}
    look["mainnet"] = {"warning": WARNING, "sentence": ACKNOWLEDGEMENT}

    def acknowledge(*, typed: str, **_: object) -> object:
        check_acknowledgement(typed)
        del look["mainnet"]
        return {}

    worker = Worker(
        world,
        {"state": lambda: stage, "look": lambda **_: look, "create": create, "sit": sit, "agree": agree},
    )
    worker.acts["acknowledge"] = acknowledge
    server = Server(worker)
    phone = browser.phone(server.url)
    phone.sees("Make this phone a signer")
    looked(phone, "join-uninvited")
    phone.type("The invitation", "https://phone.example/#j=home.example:7712/abcd-efgh")
    phone.press("Continue")
    phone.sees("This wallet is for real money")
    looked(phone, "join-mainnet")
    phone.type("To go on", ACKNOWLEDGEMENT)
    phone.press("Continue")
    phone.sees("home invites this phone")
    looked(phone, "join-invited")
    phone.press("Begin with face or finger")
    phone.sees("Your seed phrase")
    looked(phone, "join-words")
    phone.press("I have written them down")
    phone.type("Word 7", "word7")
    phone.type("Word 19", "word18")
    phone.press("Continue")
    phone.reads("Word 19 is another one")
    phone.type("Word 19", "word19")
    phone.press("Continue")
    phone.sees("Waiting for the others")
    phone.reads("not here yet")
    looked(phone, "join-table")
    seated.set()
    phone.sees("Approve “savings”?")
    looked(phone, "join-plan")
    for text in (plan["true_threshold"], plan["rescue"], *plan["warnings"]):
        assert "".join(text.split()) in "".join(phone.text.split())
    phone.type("Confirmation code shown on offline", "tiny wheels")
    phone.press("Approve with face")
    phone.reads("Read the marked policy")
    phone.tick("what we agreed on")
    phone.press("Approve with face")
    phone.reads("Look at its own screen once more")
    phone.tick("what we agreed on")
    phone.type("Confirmation code shown on offline", "Tiny wheel")
    phone.press("Approve with face")
    phone.sees("“savings” is ready")
    phone.reads("finished the checklist")
    looked(phone, "join-ready")
    assert "abcd" not in str(phone.run("location.href")), "the invitation does not stay in the address bar"
    phone.close()

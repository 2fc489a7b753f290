"""What the app says about its connection, during a rescue, and while it is frozen."""

import pytest
from handset import reports
from handset.android import ADDRESS, pastes
from handset.standin import MEMBER
from handset.viewer import SOLO
from worlds.spends import STRANGER, payment

from cluster.errors import PeerError
from taproot import Coin, Network, OutPoint, Payment, WalletPath, build_psbt, script_to_address

RESCUE = f"{SOLO}\nrescue: {{to: {script_to_address(STRANGER, Network.REGTEST)}, fee: 200_000sat}}\n"


def unreachable(*, fresh, **_):
    if fresh:
        raise PeerError("no answer", code="first-device-unreachable")
    return reports.holdings(history=(reports.SALARY,))()


def app(handler, policy=SOLO, **state):
    at = handler(policy, is_app=True)
    at.worker.acts["state"] = lambda: {**MEMBER, "door": ADDRESS, "passkey": at.worker.passkey, **state}
    at.worker.acts["holdings"] = unreachable
    at.phone.reload()
    at.phone.reads("Salary")
    return at


def test_a_rescuer_at_the_usual_address_raises_no_alarm_about_its_key(handler, looked):
    at = app(handler, rescuer="home-client")
    at.server.of_the_shell["/runtime/wrong-pin.txt"] = ADDRESS
    at.worker.events.put({"event": "line", "up": True})
    at.phone.reads("Connected to home-client for a rescue")
    at.phone.press("History")
    at.phone.reads("connected for a rescue, so it cannot ask")
    at.phone.press("Back")
    at.phone.at("home")
    assert "does not have" not in at.phone.text
    looked(at.phone, "app-home-rescue")
    at.worker.events.put({"event": "line", "up": False})
    at.phone.reads("for the rescue has ended")
    assert "does not have" not in at.phone.text and "Connected to" not in at.phone.text


def test_errors_of_an_earlier_connection_go_when_the_phone_connects(handler, looked):
    at = app(handler)
    at.worker.events.put({"event": "line", "up": False, "unknown": True})
    at.phone.reads("does not know this phone")
    looked(at.phone, "app-home-unknown")
    at.worker.events.put({"event": "line", "up": False})
    at.phone.reads("You are offline")
    at.phone.run("void dispatchEvent(new Event('pointerdown'))")  # a touch holds back the redraw
    at.worker.events.put({"event": "line", "up": True})
    at.phone.run("""new Promise((up) => setInterval(() => document.querySelector('#line.up') && up(), 20))""")
    assert "You are offline" not in at.phone.text
    late_failure = """import('./chores.mjs').then(({ Chores }) => new Promise((resolve) => {
      const chores = new Chores(() => resolve(chores.every(1_000, 'task', () => new Promise(() => {}))));
      chores.every(1_000, 'task', () => Promise.reject(new Error('no answer')));
      chores.reconnected();
    }))"""
    assert at.phone.run(late_failure) == ""


def test_a_gateway_that_rejects_the_phone_is_not_shown_as_connected_at_each_try(handler):
    script = """import('./runtime/line.mjs').then(({ Line }) => new Promise((resolve) => {
      const told = [];
      let tries = 0;
      window.WebSocket = class {
        constructor() { setTimeout(() => this.onmessage({ data: [] })); }
        send() { if (++tries < 3) setTimeout(() => this.onclose({ code: 4003 })); }
        close() {}
      };
      const up = (...news) => told.push(news) === 4 && resolve(told);
      new Line({ greet: () => 0, up }).connect('home:1');
    }))"""
    assert handler().phone.run(script) == [[True, False], [False, True], [False, True], [True, False]]


@pytest.mark.parametrize(
    ("policy", "script", "rescuer", "text"),
    [
        (RESCUE, STRANGER, "home-client", "Rescue address in this device's rules"),
        (RESCUE, b"\x00\x14" + bytes(20), "home-client", "does not pay only the rescue address"),
        (SOLO, STRANGER, "home-client", "knows no rescue address"),
        (SOLO, STRANGER, "", "New address"),
    ],
    ids=["own", "other", "none", "no-rescue"],
)
def test_only_the_phones_own_policy_names_a_rescue_address(
    handler, looked, request, policy, script, rescuer, text
):
    at = app(handler, policy, rescuer=rescuer)
    at.asks(psbt=payment(at.wallet, script=script, amount_sats=600_000, coins=8), note="rescue")
    at.phone.reads(text)
    is_own = request.node.callspec.id == "own"
    assert ("Rescue address in" in at.phone.text) == is_own != ("New address" in at.phone.text)
    assert ("connected for a rescue" in at.phone.text) == (bool(rescuer) and not is_own)
    looked(at.phone, f"app-rescue-{request.node.callspec.id}")


def test_a_payment_to_the_rescue_address_and_another_is_no_rescue(handler):
    at = app(handler, RESCUE, rescuer="home-client")
    coin = Coin(OutPoint(bytes(range(32)), 0), 800_000, WalletPath(0, 0))
    payments = [Payment(STRANGER, 300_000), Payment(b"\x00\x14" + bytes(20), 300_000)]
    psbt = build_psbt(
        at.wallet.public, coins=[coin], payments=payments, fee_sats=500, change=WalletPath(1, 0)
    )
    at.asks(psbt=psbt, note="rescue")
    at.phone.reads("does not pay only the rescue address")
    assert "Rescue address in" not in at.phone.text


def test_a_phone_that_another_device_has_frozen_says_until_when(handler, looked):
    at = app(handler)
    ask = at.worker.ask

    def held_by_home(request, **how):
        reply = ask(request, **how)
        if request["do"] == "status":
            reply["wallets"][0] |= {
                "frozen": "home",
                "frozen_by": [{"who": "home", "left_ms": 72 * 3_600_000}],
            }
        return reply

    at.worker.ask = held_by_home
    at.worker.events.put({"event": "step"})
    at.phone.reads("“savings” is frozen on this device")
    day = at.phone.run("new Date(Date.now() + 72 * 3_600_000).getDate()")
    assert str(day) in at.phone.text.partition("froze this device until ")[2].partition("nobody can end")[0]
    looked(at.phone, "app-home-frozen-here")


def test_an_invitation_is_no_new_address(handler):
    """The worker would skip everything before `assentjoin`, and so read another pin than the screen."""
    at, moves = app(handler), []
    at.worker.acts["move"] = lambda link, **_: moves.append(link) or {}
    at.opens("moved")
    at.phone.at("moved")
    pastes(at.phone, f"assent:#j={ADDRESS}/assentjoin2{ADDRESS[1:]}/abcd")
    at.phone.reads("This is an invitation for a new phone")
    at.phone.press("Use this address")
    at.phone.idle()
    assert not moves and "The key is the same" not in at.phone.text

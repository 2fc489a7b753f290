"""A phone judges by its oracles' statements, with the rule of the page on the balance."""

import re
from contextlib import closing

import pytest
from pages.balance_rule import PAGE, ROOT
from worlds.members import DAY_MS, MemberWorld
from worlds.phone_oracles import POLICY, become_oracles, report
from worlds.seated_phone import SeatedPhone
from worlds.spends import STRANGER, payment

from cluster.errors import StateError
from cluster.features.phone.device.vault import NO_FILTERS
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.requests.subject import request_number
from policy.judging import tags

SOLO = (ROOT / "configs" / "solo.yaml").read_text()
KEEPS = POLICY.replace("{sent: unlimited}", "{sent: unlimited, keep: 1_000sat}")
FILTERS = KEEPS.replace("  need: 2", "  use: filters\n  need: 2")


@pytest.fixture
def phone_with(monkeypatch):
    world = MemberWorld(SOLO, 3, 3)
    with closing(SeatedPhone(world, "node1", monkeypatch)) as phone:

        def opened(policy):
            phone.wallet = world.make_wallet()
            world.adopt("node1", policy)
            phone.troubles = become_oracles(world)
            phone.open()
            world.run(ms=12_000)
            return phone

        yield opened


def asked(phone, amount_sats):
    """Request a payment from a balance of 200,000 sat, and return the client's view."""
    world = phone.world
    psbt = payment(phone.wallet, script=STRANGER, amount_sats=amount_sats, label=world.entropy().hex())
    report(world, phone.wallet, [psbt], 100_000)
    view = world.request(phone.wallet, psbt, life_ms=DAY_MS)
    world.run(ms=2_000)
    return view


def shown(phone, view):
    [request] = phone.asks("find", prefix=view.subject.request_id.hex())["found"]
    return request


def pending(phone, view):
    return next(one for one in phone.asks("pending")["pending"] if one["id"] == view.subject.request_id.hex())


def approve(phone, view, *, with_number=False):
    request_id = view.subject.request_id
    number = request_number(request_id) if with_number else ""
    phone.asks("answer", id=request_id.hex(), yes=True, number=number, proven=True)
    return phone.world.run(lambda: view.final is not None, ms=8_000)


def test_it_asks_about_every_payment_and_for_the_number_above_a_tenth(phone_with):
    phone = phone_with(POLICY)
    small = asked(phone, 19_500)
    assert (pending(phone, small)["number"], pending(phone, small)["asked_because"]) == (
        False,
        [{"why": "always"}],
    )
    large = asked(phone, 19_501)
    assert pending(phone, large)["asked_because"] == [{"why": "balance"}]
    assert not approve(phone, large)
    assert approve(phone, small)
    assert approve(phone, large, with_number=True)


def test_the_pages_delay_holds_after_the_approval(phone_with):
    [delayed] = re.findall(r"`(then: .*wait: .*})`", PAGE)
    phone = phone_with(POLICY.replace("then: {ask: {match: true}}", delayed, 1))
    view = asked(phone, 50_000)
    assert not approve(phone, view, with_number=True)
    assert shown(phone, view)["wait_ms"] > 3_000_000


def test_without_oracles_every_payment_needs_the_number(phone_with):
    phone = phone_with(POLICY)
    phone.troubles["node2"] = "away"
    view = asked(phone, 5_000)
    phone.world.run(ms=6_000)
    assert pending(phone, view)["number"]
    assert {"why": "chain"} in pending(phone, view)["asked_because"]
    assert approve(phone, view, with_number=True)


def test_a_limit_waits_until_the_oracles_are_back(phone_with):
    phone = phone_with(KEEPS)
    phone.troubles["node2"] = "away"
    view = asked(phone, 5_000)
    phone.world.run(ms=6_000)
    assert (shown(phone, view)["decision"], set(shown(phone, view)["codes"])) == ("wait", {tags.CHAIN_QUORUM})
    phone.troubles.clear()
    phone.world.run(ms=15_000)
    assert approve(phone, view)


def test_after_a_sleep_it_asks_again_and_does_not_use_the_old_balance(phone_with):
    phone = phone_with(POLICY)
    world, view, queries = phone.world, asked(phone, 15_000), []
    assert not pending(phone, view)["number"]
    psbt = payment(phone.wallet, script=STRANGER, label="other")
    world.seats["node1"].machine, slept_ms = None, 120_000
    world.run(ms=slept_ms)
    report(world, phone.wallet, [psbt], 0)
    # A browser's monotonic clock stands still in a sleep.
    phone.host.now = lambda: Now(world.now.wall_ms, world.now.monotonic_ms - slept_ms)
    world.seats["node1"].machine = phone
    world.hook = lambda envelope: queries.append(envelope.kind) or [envelope]
    world.perform("node1", phone.tick(world.now, b""))
    world.run(ms=3_000)
    assert Kind.COINS_QUERY in queries
    assert pending(phone, view)["number"]


def test_once_it_is_opened_again_it_asks_about_the_open_requests(phone_with):
    phone = phone_with(POLICY)
    world, view = phone.world, asked(phone, 5_000)
    world.seats["node1"].machine = None
    world.advance(3_600_000)
    world.run(ms=6_000)
    phone.open()
    world.run(ms=6_000)
    assert not pending(phone, view)["number"]
    assert approve(phone, view)


def test_naming_oracles_waits_for_the_cooldown(phone_with):
    phone = phone_with(SOLO)
    review = phone.asks("review-policy", text=POLICY, base="", wallet="")
    assert (review["direction"] in {"looser", "both"}, review["cooldown_ms"]) == (True, 2 * DAY_MS)
    assert not phone.asks("set-policy", text=POLICY, base="", wallet="", proven=True)["in_force"]


def test_the_review_warns_of_a_bypass_and_of_missing_oracles(phone_with):
    phone = phone_with(SOLO)

    def warnings(text):
        return phone.asks("review-policy", text=text, base="", wallet="")["warnings"]

    first = "\ntiers:\n  - {name: large, when: {balance_share_above: 10%}, then: ask}\n"
    assert not warnings(POLICY)
    assert "the number, `notify` of `everything`" in warnings(POLICY.replace("\ntiers:\n", first))[0]
    assert "needs a chain backend" in warnings(POLICY.partition("\nchain:")[0])[0]


def test_a_policy_that_needs_filters_is_refused(phone_with):
    phone = phone_with(SOLO)
    for verb in ("weigh-policy", "review-policy", "set-policy"):
        with pytest.raises(StateError, match="use: statements") as caught:
            phone.asks(verb, text=FILTERS, base="", wallet="", proven=verb == "set-policy")
        assert caught.value.code == "invalid-policy"


def test_an_inherited_policy_that_needs_filters_says_so(phone_with):
    phone = phone_with(FILTERS)
    request = shown(phone, asked(phone, 5_000))
    assert request["decision"] == "wait"
    assert NO_FILTERS in request["reasons"][0]

"""The screens behind Settings: limits, rules, devices and freezing, on a real node in a simulated world."""

from __future__ import annotations

import re
from contextlib import closing
from functools import partial

import pytest
from handset.holding import Held
from handset.viewer import SOLO
from profiles.shipped import texts
from worlds.members import DAY_MS
from worlds.other_release import greet_as
from worlds.pairings import READY
from worlds.spends import STRANGER, payment

from assent_migrations.earlier_policies import EARLIER_POLICIES
from cluster.features.phone.device.upgrading import offered_upgrades
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.owner_commands import Answer, PolicyProposed

SOON_LATER = "const now = Date.now; Date.now = () => now() + 31_000; 0"


def opens(phone, row):
    """Open a row of Settings, from the home view of a new start."""
    phone.reload()
    phone.at("home")
    phone.press("Settings")
    phone.press(row)


def answers(at, verb, **changed):
    """Change some fields in the node's replies to one request."""
    ask = at.worker.ask
    at.worker.ask = lambda request, **how: ask(request, **how) | (changed if request["do"] == verb else {})


def shown(phone):
    return " ".join(phone.text.split())


def policy_of(at):
    return at.worker.ask({"do": "policy"})["policies"][0]["text"]


def test_the_wallets_limit_stands_beside_this_devices_part_and_what_is_left(handler, looked):
    at = handler()
    phone = at.phone

    def pay():
        at.world.stop("offline")
        view = at.world.request(at.wallet, payment(at.wallet, script=STRANGER, amount_sats=150_000, coins=8))
        at.world.run(ms=5_000)
        assert view.final is not None

    at.worker.goes_on(pay)
    opens(phone, "Limits")
    phone.at("limits")
    [spend] = at.worker.ask({"do": "signed", "wallet": "savings"})["signed"]
    left = f"{350_000 - spend['fee_sats']:,}".replace(",", " ")
    assert (
        f"Largest payment 200 000 sat This device's limit in 24 hours 500 000 sat {left} sat left"
    ) in shown(phone)
    assert "A phone asks you about every payment" in shown(phone)
    assert "signs without asking" not in shown(phone)
    looked(phone, "limits")
    opens(phone, "Signed with this device")
    phone.reads("Fully signed")
    looked(phone, "signed-here")
    phone.run("localStorage.hidden = 'yes'")
    opens(phone, "Limits")
    phone.reads("••••• left")
    assert not re.search(r"\d sat", shown(phone))
    looked(phone, "limits-hidden")


def test_a_lower_limit_is_typed_into_a_field_and_holds_at_once(handler, looked):
    at = handler()
    phone = at.phone
    opens(phone, "Limits")
    phone.press("Change limits")
    phone.at("edit-limits")
    phone.press("Review the change")
    phone.sees("Nothing would change")
    phone.press("Back")
    phone.type("This device's limit in 24 hours", "500.000")
    phone.press("Review the change")
    phone.reads("This can be read in two ways")
    assert phone.run("document.activeElement.value") == "500.000"
    looked(phone, "limits-form")
    phone.type("This device's limit in 24 hours", "250000")
    phone.press("Review the change")
    phone.press("Change only this device")
    phone.reads("This is stricter")
    assert "The device's limit in 24 hours From 500 000 sat to 250 000 sat" in shown(phone)
    assert "1 000 000" not in shown(phone)
    looked(phone, "limits-stricter")
    assert policy_of(at) == SOLO
    phone.press("Change now")
    phone.at("limits")
    assert policy_of(at) == SOLO.replace("sum: 1_000_000sat", "sum: 500_000sat")


def test_a_higher_limit_in_btc_waits_and_is_approved_again(handler, looked):
    at = handler(script="localStorage.unit = 'btc'")
    phone = at.phone
    at.world.node("phone").policies.run_on_phone()
    opens(phone, "Limits")
    phone.press("Change limits")
    phone.type("Largest payment", "0.006")
    phone.press("Review the change")
    phone.reads("the total is only 500,000 sat")
    looked(phone, "limits-above-the-total")
    phone.press("Back")
    phone.type("Largest payment", "0.004")
    phone.press("Review the change")
    phone.press("Change only this device")
    phone.reads("so it waits 2 days")
    assert "From 0.002 BTC to 0.004 BTC" in shown(phone)
    looked(phone, "limits-looser")
    phone.press("Request the change")
    phone.press("Your looser rules are waiting")
    phone.reads("Still to wait")
    looked(phone, "rules-waiting")
    at.worker.goes_on(lambda: at.world.wait(2 * DAY_MS + 600_000))
    phone.reads("The wait is over")
    looked(phone, "rules-due")
    assert policy_of(at) == SOLO
    phone.press("Approve")
    phone.at("home")
    assert "sent_up_to: 400_000sat" in policy_of(at)


def test_another_devices_looser_rules_are_read_and_stopped(handler, looked):
    policy = SOLO.replace("change: {cooldown", "change: {nodes: [role1], cooldown")
    at = handler(policy)
    looser = policy.replace("sent_up_to: 200_000sat", "sent_up_to: 900_000sat").replace(
        "2_000sat/vB", "3_000sat/vB"
    )
    at.worker.goes_on(
        lambda: (at.world.answer("home", PolicyProposed(looser, NO_WALLET)), at.world.run(ms=2_000))
    )
    at.phone.press("home wants looser rules")
    at.phone.sees("home wants looser rules")
    assert "From 200 000 sat to 900 000 sat" in shown(at.phone)
    assert "Highest fee rate: 2 000 sat/vB → 3 000 sat/vB" in shown(at.phone)
    looked(at.phone, "rules-of-another")
    at.phone.press("Stop this change")
    at.phone.sees("You stopped the change")
    at.phone.press("Done")
    at.phone.at("home")
    assert not at.world.node("home").policies.own.pending


@pytest.mark.parametrize("may_cancel", [True, False])
def test_another_devices_looser_rules_are_on_home_and_under_limits(handler, looked, may_cancel):
    policy = SOLO if may_cancel else SOLO.replace(", cancel: [any-node]", "")
    at = handler(policy)
    looser = PolicyProposed(policy.replace("sent_up_to: 200_000sat", "sent_up_to: 900_000sat"), NO_WALLET)
    at.worker.goes_on(lambda: (at.world.answer("home", looser), at.world.run(ms=2_000)))
    at.phone.reads("home wants looser rules")
    at.phone.reads("It can take effect from")
    looked(at.phone, f"looser-home-{may_cancel}")
    opens(at.phone, "Limits")
    at.phone.at("limits")
    at.phone.press("home wants looser rules")
    at.phone.reads("Takes effect at the earliest")
    looked(at.phone, f"looser-rules-{may_cancel}")
    assert ("Only home can" in shown(at.phone)) != may_cancel
    at.phone.press("Stop this change" if may_cancel else "Freeze the wallet")
    if may_cancel:
        at.phone.sees("You stopped the change")
        looked(at.phone, "tiers-stopped")
        at.phone.press("Done")
    at.phone.at("home" if may_cancel else "safety")
    assert bool(at.world.node("home").policies.own.pending) != may_cancel


def test_looser_rules_can_be_stopped_even_if_they_cannot_be_compared(handler):
    policy = SOLO.replace("change: {cooldown", "change: {nodes: [role1], cooldown")
    at = handler(policy)
    ask, failed = at.worker.ask, {"error": {"text": "invalid", "code": "invalid-policy"}}
    at.worker.ask = lambda request, **how: failed if request["do"] == "review-policy" else ask(request, **how)
    looser = PolicyProposed(policy.replace("sent_up_to: 200_000sat", "sent_up_to: 900_000sat"), NO_WALLET)
    at.worker.goes_on(lambda: (at.world.answer("home", looser), at.world.run(ms=2_000)))
    at.phone.press("home wants looser rules")
    at.phone.reads("They may allow anything")
    at.phone.press("Stop this change")
    at.phone.sees("You stopped the change")
    at.phone.press("Done")
    at.phone.at("home")
    assert not at.world.node("home").policies.own.pending


def test_the_limits_of_every_shipped_policy_are_in_plain_words(handler, looked):
    at = handler()
    for name in sorted({*READY, "home", "phone"} - {"solo"}):
        text = re.sub(r"(?m)^change:.*\n(  .*\n)*", "", texts(name).text)
        at.worker.goes_on(partial(at.world.adopt, "phone", text))
        opens(at.phone, "Limits")
        at.phone.sees("Limits")
        looked(at.phone, f"limits-{name}")
        at.phone.press("Advanced")
        at.phone.sees("All rules")
        assert at.phone.terminal_text() == []


def test_the_text_of_the_rules_is_edited_under_advanced(handler, looked):
    at = handler()
    phone, text = at.phone, SOLO.replace("max: 1_000_000sat", "max: 900_000sat")
    opens(phone, "Limits")
    phone.press("Advanced")
    phone.sees("All rules")
    looked(phone, "rules")
    phone.press("Edit the rules as text")
    phone.type("The rules", f"{text}surprise: 1\n")
    phone.press("Review the change")
    phone.reads("unknown key")
    phone.type("The rules", text)
    phone.press("Review the change")
    phone.reads("This is stricter")
    phone.press("Back")
    phone.at("change")
    looked(phone, "rules-editor")
    phone.press("Review the change")
    phone.press("Change now")
    phone.at("policy")
    assert policy_of(at) == text


def test_the_limits_offer_an_upgrade(handler, looked):
    at = handler(EARLIER_POLICIES["solo"])
    node = at.world.node("phone")
    at.worker.acts["upgrades"] = lambda wallet: {"upgrades": offered_upgrades(node, wallet, READY)}
    opens(at.phone, "Limits")
    at.phone.press("Review the new rules")
    at.phone.reads("so it waits")
    looked(at.phone, "rules-upgrade")
    at.phone.press("Request the change")
    at.phone.reads("Your looser rules are waiting")
    [change] = node.policies.own.pending.values()
    assert "max_rate: 2_000sat/vB" in change.texts.text
    assert offered_upgrades(node, "", READY) == []


def test_a_device_that_has_not_answered_is_first_checked_and_then_reported(handler, looked):
    at = handler()
    world, phone = at.world, at.phone
    at.worker.goes_on(lambda: (world.stop("offline"), world.restart("phone"), world.run(ms=21_000)))
    opens(phone, "Devices")
    phone.at("devices")
    assert "home Online offline Checking…" in shown(phone).replace(
        " Your first device. It connects the others.", ""
    )
    looked(phone, "devices-checking")
    phone.run(SOON_LATER)
    at.worker.goes_on(lambda: None)
    phone.reads("No answer")
    looked(phone, "devices")


def test_a_freeze_says_who_can_still_sign_and_when_it_is_over(handler, looked):
    at = handler()
    phone = at.phone
    at.worker.goes_on(lambda: at.world.run(ms=31_000))  # until the heartbeats are fresh
    opens(phone, "Freeze and recover")
    phone.at("safety")
    looked(phone, "safety")
    phone.press("Freeze on this device")
    phone.reads("Payments can still be signed without this device")
    at.opens("frozen", wallet="savings")
    phone.sees("Frozen on this device only")
    assert "home Not frozen offline Not frozen" in shown(phone)
    looked(phone, "frozen-here")
    phone.press("Freeze on all devices")
    phone.press("Yes, freeze")
    phone.sees("The wallet is frozen")
    looked(phone, "frozen-everywhere")
    opens(phone, "Freeze and recover")
    phone.at("safety")
    looked(phone, "safety-frozen")
    at.worker.goes_on(lambda: (at.world.wait(3 * DAY_MS + 600_000), at.world.run(ms=21_000)))
    phone.reads("Payments can still be signed without this device")
    phone.press("Unfreeze this device")
    phone.reads("Not frozen.")
    phone.reads("freeze all devices from here again in 26 days 23 hours")
    phone.press("Save the backup")
    phone.at("backup")
    looked(phone, "backup")
    phone.reload()
    phone.at("home")
    assert "frozen" not in phone.text


def test_one_press_freezes_every_wallet(handler, looked):
    at = handler()
    at.worker.goes_on(lambda: at.world.make_wallet(1, "successor"))
    opens(at.phone, "Freeze and recover")
    at.phone.reads("All wallets")
    looked(at.phone, "safety-wallets")
    at.phone.press("Freeze on this device")
    at.phone.reads("Payments can still be signed without this device")
    assert [wallet["frozen_by_owner"] for wallet in at.worker.ask({"do": "wallets"})["wallets"]] == [
        True,
        True,
    ]


def test_a_phone_of_another_release_names_the_device_to_upgrade_and_still_freezes(handler, looked):
    at = handler()

    def upgrade_the_others():
        greet_as(at.world, *(set(at.world.seats) - {"phone"}))
        at.world.run(ms=6_000)

    at.worker.goes_on(upgrade_the_others)
    at.phone.reload()
    at.phone.reads("; upgrade phone")
    looked(at.phone, "other-release")
    at.phone.press("Freeze and recover")
    at.phone.press("Freeze on all devices")
    at.phone.press("Yes, freeze")
    at.phone.reads("Too few devices are left to sign")
    looked(at.phone, "other-release-frozen")


def test_a_treasurer_freezes_all_devices_and_sees_who_has_answered(handler, looked):
    at = handler()
    phone, asked = at.phone, []
    wallet = {
        "name": "savings",
        "stage": "complete",
        "t": 2,
        "n": 3,
        "frozen_everywhere": None,
        "blocks_signing": False,
    }
    status = {
        "role": "person",
        "name": "ann",
        "network": "regtest",
        "wallets": [wallet],
        "unread": {},
        "trouble": "",
    }
    ask, state = at.worker.ask, at.worker.acts["state"]
    at.worker.acts["state"] = lambda: state() | {"role": "person", "name": "ann"}

    def answered(*names):
        taken = {name: {"code": "frozen", "left_ms": 3 * DAY_MS} for name in names}
        silent = sorted({"home", "office", "shop"} - set(names))
        wallet["frozen_everywhere"] = {"wanted_ms": 3 * DAY_MS, "taken": taken, "not_heard_of": silent}
        wallet["blocks_signing"] = len(silent) < 2

    def as_treasurer(request, **how):
        if request["do"] == "freeze":
            asked.append(request["everywhere_ms"])
            answered("home")
        return status if request["do"] in {"status", "freeze"} else ask(request, **how)

    at.worker.ask = as_treasurer
    opens(phone, "Freeze and recover")
    phone.reads("No device has reported lately")
    assert "on this device" not in phone.text
    looked(phone, "safety-treasurer")
    phone.press("Freeze on all devices")
    phone.press("Yes, freeze")
    phone.reads("Payments can still be signed")
    assert asked == [3 * DAY_MS]
    at.opens("frozen", wallet="savings")
    phone.sees("Not frozen everywhere yet")
    looked(phone, "frozen-treasurer")
    answered("home", "office")
    phone.sees("The wallet is frozen")
    phone.reads("A stolen device ignores a freeze")
    looked(phone, "frozen-treasurer-blocked")
    status["wallets"].append(
        wallet | {"name": "lightning", "scheme": "frost LN1 f=1", "frozen_everywhere": None}
    )
    phone.reads("The channel wallet “lightning” is not frozen")
    status["wallets"][1]["frozen_everywhere"] = wallet["frozen_everywhere"]
    at.opens("safety")
    phone.reads("Lightning payments that are already approved.")
    status["channels"] = [{"wallet": "lightning", "approved_sats": 700}]
    phone.reads("already approved, up to 700")
    del status["channels"]
    status["wallets"].pop()
    at.opens("frozen", wallet="savings")
    status["unread"] = {"ab": "newer-version"}
    phone.press("Done")
    phone.press("A request cannot be read here")
    phone.at("devices")
    looked(phone, "devices-treasurer")


def test_troubles_reach_home_but_a_wait_for_peers_only_after_the_first_moments(handler, looked):
    at = handler()
    phone, heads = at.phone, at.worker.ask({"do": "status"})["heads"]
    waiting = heads | {"settled": False, "waits_for": 1, "waits_of": ["home", "offline"]}
    answers(at, "status", heads=waiting, wrong_clocks={"offline": -7_200_000})
    phone.reload()
    phone.reads("The clock of offline is 2 hours behind")
    assert "cannot sign yet" not in phone.text
    phone.run(SOON_LATER)
    at.worker.goes_on(lambda: None)
    phone.press("This device cannot sign yet")
    phone.reads("It waits for home or offline")
    looked(phone, "devices-troubles")


def test_the_first_devices_alarms_and_a_rescue_reach_home(handler, looked):
    at = handler()
    state = at.worker.acts["state"]
    alarms = [{"code": "spent-unheard", "about": "home"}, {"code": "chain-went-back", "about": "home"}]
    at.worker.acts["node-alarms"] = lambda **_: {"alarms": alarms}
    at.worker.acts["state"] = lambda: state() | {"rescuer": "offline"}
    at.phone.reload()
    at.phone.reads("Money left the wallet, and “home” was never asked")
    at.phone.reads("has lost blocks")
    at.phone.reads("Connected to offline for a rescue")
    looked(at.phone, "home-node-alarms")


def test_a_new_wallet_is_approved_and_its_backup_asked_for(handler, looked):
    at = handler()
    world, phone, charter = at.world, at.phone, at.world.charter(1, "holidays")
    at.worker.goes_on(lambda: (world.propose(charter), world.run(ms=2_000)))
    phone.press("A new wallet is proposed")
    phone.sees("Create the wallet “holidays”?")
    phone.reads("Any 2 of these 3 can spend everything")
    looked(phone, "wallet-proposed")
    [matter] = at.worker.ask({"do": "pending"})["pending"]
    phone.press("Approve")
    phone.at("home")
    for name in ("home", "offline"):
        at.worker.goes_on(partial(world.answer, name, Answer(bytes.fromhex(matter["id"]), True)))
    at.worker.goes_on(lambda: world.run(ms=10_000))
    phone.press("Save the wallet's backup")
    phone.sees("Save the backup of “holidays”")
    looked(phone, "wallet-copy")


@pytest.mark.patient
def test_the_built_page_edits_a_limit_with_its_own_yaml_parser(browser, host, tmp_path, looked):
    with closing(Held(tmp_path, browser, host.url)) as held:
        held.join()
        phone = held.phone
        phone.press("Settings")
        phone.press("Limits")
        phone.press("Change limits")
        phone.type("This device's limit in 24 hours", "300 000")
        phone.press("Review the change")
        phone.press("Change only this device")
        phone.press("Change now")
        phone.at("limits")
        assert "This device's limit in 24 hours 300 000 sat" in shown(phone)
        phone.press("Back")
        phone.press("Members")
        phone.at("members")
        assert "Apps and services" not in phone.text, "the first device's services stand under its name"
        phone.faults()  # the gateway was briefly down after pairing
        looked(phone, "members-of-three-devices")


def test_a_device_with_old_data_says_so_and_its_owner_lets_it_sign_again(handler, looked):
    at, resumed = handler(), []
    ask = at.worker.ask

    def quarantined(request, *, proven=False):
        if request["do"] == "end-quarantine":
            return resumed.append((request["peer"], proven)) or {}
        reply = ask(request, proven=proven)
        if request["do"] == "status" and not resumed:
            reply["heads"]["quarantine"] = {"seen_by": "home"}
        return reply

    at.worker.ask = quarantined
    at.worker.goes_on(lambda: None)
    at.phone.run(
        "new Promise((done) => setInterval(() => document.querySelector('.banner.bad') && done(), 50))"
    )
    at.phone.run("document.querySelector('.banner.bad').click()")
    at.phone.at("devices")
    at.phone.reads("use only that one, and delete this copy")
    looked(at.phone, "devices-old-data")
    at.phone.press("Resume signing")
    at.phone.idle()
    assert resumed == [("", True)] and "Resume signing" not in at.phone.text


def test_the_review_shows_the_warning_of_a_bypass(handler):
    at = handler()
    first = "\ntiers:\n  - {name: large, when: {balance_share_above: 10%}, then: ask}\n"
    text = policy_of(at).replace("\ntiers:\n", first)
    opens(at.phone, "Limits")
    for step in ("Advanced", "Edit the rules as text"):
        at.phone.press(step)
    at.phone.type("The rules", text)
    at.phone.press("Review the change")
    at.phone.reads("so its spends bypass the number")
    at.phone.reads("balance_share_above: 10%")

"""What people see from the invitation to the first address, and when they join a running wallet."""

import re
import threading
from contextlib import closing
from dataclasses import replace

import pytest
from handset.holding import confirm_codes, create_key, listed_words, shown_codes, skip_paper, type_asked_words
from handset.joiner import Joiner
from handset.standin import PAGE, Home
from handset.viewer import SOLO
from msgspec import structs
from worlds.nodes import OPEN, NodeWorld
from worlds.pairings import READY, fresh_invitation
from worlds.plans import ready_plan
from worlds.seated_phone import InvitedHost, MemoryHost

from assent._device.joining.start import INVITATION_LIFE_MS
from cluster.errors import Refused
from cluster.features.pairing.protocol import risks
from cluster.features.pairing.protocol.admission.inviter import INVITATION_MS
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.pairing.protocol.admission.vacancies import NodeVacancy, Place
from cluster.features.pairing.protocol.keygen import Awaited
from cluster.features.pairing.protocol.mainnet import ACKNOWLEDGEMENT
from cluster.features.pairing.signer import starting_policy
from cluster.features.phone.device.joining.pairing import mainnet_warning
from cluster.features.phone.device.joining.plan import plan_shown
from cluster.protocol.members.nodes import Exit
from cluster.protocol.wallets.origin import origin_of
from cluster.signer.judge.profiles import Texts

LINK = f"#j={fresh_invitation()}"
RESCUE = "bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2"
CODES = {"common": ["opera", "lunar", "gift"], "own": ["velvet", "cabin"], "asked": ["spare"], "tries": 0}
LOOK = {"network": "regtest", "names": ["home"], "wanted": 3, "host": "home"}


def shown(plan, **more):
    return {**plan_shown(plan, "phone", READY, 1_800_000_000_000), **CODES, **more}


@pytest.fixture
def new(browser):
    world = Home(SOLO)
    world.make_wallet(name="savings")
    with closing(Joiner(browser, MemoryHost(world), world)) as joiner:
        joiner.acts["look"] = lambda **_: LOOK
        yield joiner


def test_the_catalogue_has_every_code_and_the_true_life_of_an_invitation():
    texts = "".join(file.read_text() for file in (PAGE / "texts" / "en").iterdir())
    keys = [f"plan.risk.{code}" for code in risks._WARNINGS] + [
        f"plan.note.{code}" for code in risks._NOTES if code
    ]
    keys += [f"pair.progress.{one.name.lower()}" for one in Awaited]
    assert [key for key in keys if f'"{key}":' not in texts] == []
    [hours] = set(re.findall(r"valid for (\d+) hours", texts))
    assert INVITATION_LIFE_MS == INVITATION_MS == int(hours) * 3_600_000


def test_joining_from_the_invitation_to_the_first_address(new, looked):
    phone, seated, made = new.phone, threading.Event(), threading.Event()

    def sit(**_):
        new.worker.events.put({"event": "table", "names": ["home", "phone"], "wanted": 3})
        seated.wait(120)
        return shown(ready_plan("solo"), asked=["spare", "home"])

    def agree(*, typed, **_):
        if typed != {"spare": "tiny wheel", "home": "dry rose"}:
            return {"wrong": "spare"}
        new.worker.events.put({"event": "progress", "what": "codes", "names": ["home"]})
        made.wait(120)
        state = {**new.acts["state"](), "stage": "member", "network": "mainnet"}
        new.acts["state"] = lambda: state
        return {"wallet": "savings", "address": "", "backup": "{}"}

    new.acts.update(sit=sit, agree=agree)
    new.acts["look"] = lambda **_: (
        LOOK | {"network": "mainnet"} | mainnet_warning(new.real.phone.journal, "mainnet")
    )
    looked(phone, "join-uninvited")
    phone.press("Continue")
    assert "not an invitation" in fault_at(phone, "link")
    phone.type("Invitation link", f"{new.server.url}{LINK}")
    phone.press("Continue")
    phone.type("To go on", "yes")
    phone.press("Continue")
    assert "Type exactly" in fault_at(phone, "acknowledgement")
    looked(phone, "join-mainnet")
    phone.type("To go on", ACKNOWLEDGEMENT)
    phone.press("Continue")
    phone.reads(f"belong to localhost:{new.server.server_port}")
    looked(phone, "join-invited")
    for name, said in (("My phone", "small letters"), ("home", "Another device has")):
        phone.type("Name of this phone", name)
        phone.press("Create a passkey")
        assert said in fault_at(phone, "name")
    phone.type("Name of this phone", "phone")
    writes_the_seed_phrase_down(phone, looked)
    phone.reads("phone has joined")
    looked(phone, "join-table")
    seated.set()
    phone.reads("Step 4 of 6")
    looked(phone, "join-plan")
    assert phone.run("document.querySelectorAll('tbody tr').length") == 3 and "velvet" not in phone.text
    phone.reads("can spend everything, whatever the rules say")
    phone.press("I agree")
    assert shown_codes(phone) == ("opera lunar gift", "velvet cabin")
    looked(phone, "join-codes")
    for code, said in (("tiny", "Type the two words"), ("tiny wheels", "a second wrong code")):
        confirm_codes(phone, {"spare": code, "home": "dry rose"})
        phone.reads(said)
        assert said in fault_at(phone, "code-spare")
    confirm_codes(phone, {"spare": "Tiny wheel", "home": "dry rose"})
    phone.reads("typed on home")
    phone.reads("velvet cabin")
    looked(phone, "join-making")
    made.set()
    phone.reads("finished the checklist")
    looked(phone, "join-ready")
    assert phone.run("location.hash") == "", "the invitation does not stay in the address bar"


def fault_at(phone, field):
    phone.run("new Promise((done) => setInterval(() => document.querySelector('[aria-busy]') || done(), 20))")
    return phone.run(f"document.getElementById('{field}-fault').textContent")


def writes_the_seed_phrase_down(phone, looked):
    words = create_key(phone)
    phone.reads("They restore nothing without the wallet's backup")
    looked(phone, "join-words")
    phone.press("I have written them down")
    first = type_asked_words(phone, words)
    phone.type(f"Word {first[2]}", "wrongly")
    phone.press("Check the words")
    assert f"not word {first[2]}" in fault_at(phone, f"word-{first[2]}")
    looked(phone, "join-check")
    phone.press("Show the words again")
    phone.press("I have written them down")
    second = type_asked_words(phone, words)
    assert len(second) == 3 and not set(first) & set(second)
    phone.press("Check the words")


def test_the_table_of_each_set_up_and_a_custom_policy(new, looked):
    phone, solo = new.phone, ready_plan("solo")
    hostile = f"# <b>code</b>: fake words\n{solo.plan.policies[0]}"
    custom = replace(solo, plan=structs.replace(solo.plan, policies=(hostile, *solo.plan.policies[1:])))
    plans = {
        "couple": (
            shown(ready_plan("couple", rescue=RESCUE)),
            "After 3 days",
            RESCUE,
            "One partner with the spare",
        ),
        "company": (
            shown(ready_plan("company", "home office phone", 2, "ann ben")),
            "2 of the treasurers",
            "Both treasurers",
        ),
        "pair": (shown(ready_plan("solo", "home phone")), "gone for good", "no rescue address"),
        "spare": (shown(ready_plan("solo", "home laptop phone")), "This phone is not needed"),
        "custom": (shown(custom, tries=4), "home has other rules", "Kinds of payment", "4 times"),
    }
    new.opens(LINK)
    create_key(phone)
    new.acts["sit"] = lambda **_: plans["couple"][0]
    phone.press("Do this later")
    looked(phone, "join-skip")
    phone.press("Continue without paper")
    phone.at("plan")
    for name, (plan, *texts) in plans.items():
        new.acts["sit"] = lambda plan=plan, **_: plan
        new.opens(LINK)
        phone.press("Continue")
        phone.at("plan")
        looked(phone, f"join-plan-{name}")
        assert [text for text in texts if "".join(text.split()) not in "".join(phone.text.split())] == []
    assert "fake words" not in phone.text and "schema" not in phone.text
    phone.press("I agree")
    assert "Read these rules" in fault_at(phone, "read-home")
    phone.tick("what we agreed on")
    phone.press("I agree")
    phone.at("codes")
    assert "4 times" in phone.text and "fake words" not in phone.text
    phone.press("The words differ")
    phone.reads("ended on all devices")
    assert new.worker.said[-1]["act"] == "differ"
    looked(phone, "join-ended")
    phone.press("Use a new invitation")
    phone.at("resume")
    looked(phone, "join-resume")


def test_an_expired_or_used_invitation_says_so(new, looked):
    for code, said in (
        ("invitation-expired", "has expired"),
        ("invitation-used", "used already"),
        ("pairing-full", "used up"),
    ):

        def refuse(code=code, **_):
            raise Refused("run `assent start` again", code=code)

        new.acts["look"] = refuse
        new.opens(LINK)
        new.phone.reads(said)
    looked(new.phone, "join-used")
    new.phone.press("Use a new invitation")
    new.phone.type("Invitation link", LINK)
    new.phone.press("Continue")
    assert "used up" in fault_at(new.phone, "link")


def test_a_phone_joins_a_running_wallet_in_numbered_steps(browser, looked):
    world = NodeWorld(OPEN)
    wallet, old = world.make_wallet(name="savings"), world.key("node1")
    world.settle()
    place = Place(
        (Seat("node", "node1", ("role1",), replaces=old),), (starting_policy(Texts(SOLO), "regtest"),)
    )
    host = InvitedHost(world, NodeVacancy((place,), (origin_of(wallet),), {old: Exit.LOST}))
    with closing(Joiner(browser, host)) as new:
        phone = new.phone
        new.opens(f"#j={host.invitation}")
        phone.reads("Step 1 of 5")
        phone.reads("belong to localhost")
        looked(phone, "admit-offer")
        create_key(phone)
        skip_paper(phone)
        _, own = shown_codes(phone)
        phone.reads("Step 3 of 5")
        looked(phone, "admit-codes")
        code = " ".join(host.inviter.step(0).own_code)
        assert host.inviter.enter_code(own)
        confirm_codes(phone, {"node0": code})
        phone.at("terms")
        assert phone.run("document.querySelectorAll('tbody tr').length") == 2
        for text in ("asks you, with a number", "is reported lost", "for ever"):
            assert text in phone.text
        looked(phone, "admit-terms")
        phone.press("I agree")
        phone.reads("Step 5 of 5")
        assert len(listed_words(phone)) == 12
        looked(phone, "admit-waiting")

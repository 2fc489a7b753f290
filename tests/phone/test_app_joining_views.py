"""The Android app's page before it is a member, and after Android has deleted its key."""

import threading
from contextlib import closing

import pytest
from handset.android import ADDRESS, HOST, fails, opens_link, pastes, stays_despite, value_of
from handset.holding import create_key, listed_words, pass_paper_check, skip_paper
from handset.joiner import Joiner
from handset.standin import MEMBER, SHELL, Home
from handset.viewer import MAKE_PASSKEY, SOLO
from worlds.pairings import READY
from worlds.plans import ready_plan
from worlds.seated_phone import MemoryHost

from cluster.errors import PeerError
from cluster.features.phone.device.joining.pairing import KEY_USED
from cluster.features.phone.device.joining.plan import plan_shown
from cluster.protocol.keys.seed import Seed

INVITATION, RESTORE, MOVED = (
    f"assent:#j={ADDRESS}/abcd",
    f"assent:#r={ADDRESS}/{'0' * 32}",
    f"assent:#d={ADDRESS}",
)
ALL_LINKS = (
    INVITATION.replace("abcd", "efgh"),
    RESTORE,
    MOVED,
    "bitcoin:bc1qexample?amount=1",
    "lightning:lnbc1",
)
PAIRING = {"names": ["home"], "wanted": 3, "host": "home"}
OFFER = {"host": "home", "offer": {"name": "phone", "roles": ["owner"], "kind": "node"}}
CODES = {"common": ["opera", "lunar", "gift"], "own": ["velvet", "cabin"], "asked": ["spare"], "tries": 0}


@pytest.fixture
def new(browser):
    world = Home(SOLO)
    world.make_wallet(name="savings")
    with closing(Joiner(browser, MemoryHost(world), world, is_app=True)) as joiner:
        joiner.acts["look"] = lambda **_: {**PAIRING, "network": "regtest"}
        joiner.acts["sit"] = lambda **_: {**plan_shown(ready_plan("solo"), "phone", READY, 0), **CODES}
        joiner.acts["admit"] = lambda **_: {**CODES, "other": "home"}
        yield joiner


def asked(new, *acts):
    return [said for said in new.worker.said if said["act"] in acts]


def unreachable(**_):
    raise PeerError("no answer", code="first-device-unreachable")


def test_an_invitation_from_another_app_only_fills_the_field_and_advises_scanning(new, browser, looked):
    looked(new.phone, "app-join")
    with closing(browser.phone(new.server.url, script=f"const LINK = '{INVITATION}';{SHELL}")) as phone:
        phone.reads("It is safer to scan it here")
        looked(phone, "app-join-by-intent")
        stays_despite(phone, ALL_LINKS[0])
        assert value_of(phone, "link") == INVITATION and not asked(new, "look")
        phone.press("Continue")
        phone.at("invited")
        looked(phone, "app-invited")
    assert {said["link"] for said in asked(new, "look")} == {INVITATION.removeprefix("assent:")}


def test_a_member_whose_storage_was_emptied_is_told_so_and_offered_the_restore(new, looked):
    phone = new.phone
    phone.at("join")
    assert "its data is gone" not in phone.text
    phone.run("android.set({ wasMember: true })")
    phone.reload()
    phone.reads("its data is gone")
    looked(phone, "app-join-emptied")
    phone.press("its data is gone")
    phone.sees("Restore a lost phone")


def test_a_restore_link_or_an_address_from_another_app_is_not_used(new, looked):
    for link, text in (
        (RESTORE, "Scan or paste it inside Assent"),
        ("bitcoin:bc1qexample", "This phone cannot send"),
        (MOVED.upper(), "Scan or paste it inside Assent"),
        ("assent:192.168.1.20:7711/abcd", "cannot use the link"),
    ):
        opens_link(new.phone, link)
        new.phone.reads(text)
        assert value_of(new.phone, "link") == "" == new.phone.run("location.hash")
    looked(new.phone, "app-join-link-unused")
    assert {said["act"] for said in new.worker.said} == {"state"}


def test_a_link_without_a_pin_or_with_a_wrong_one_gets_one_line(new, looked):
    phone = new.phone
    for link in ("https://page.example/#j=home:7712/abcd", "#r=home:7712/00"):
        pastes(phone, link)
        phone.reads("does not name your first device's key")
    looked(phone, "app-join-no-pin")
    assert not asked(new, "look", "kept")
    new.acts["look"] = unreachable
    new.server.of_the_shell["/runtime/wrong-pin.txt"] = f"2{ADDRESS[1:]}"
    pastes(phone, INVITATION)
    phone.reads("does not answer")
    new.server.of_the_shell["/runtime/wrong-pin.txt"] = ADDRESS
    pastes(phone, INVITATION.upper())
    phone.reads("does not have the key that this code names")
    looked(phone, "app-join-wrong-pin")


def test_a_code_that_was_cut_off_is_called_incomplete_at_its_field(new, looked):
    phone = new.phone
    cuts = (INVITATION[:30], INVITATION[7:30], INVITATION[:10], RESTORE[:-3], RESTORE[:70], MOVED[:-5])
    # The screen would show the first address of these, and the worker would use the second.
    doubled = [code + code.removeprefix("assent:") for code in (INVITATION, RESTORE, MOVED)]
    for view in ("join", "recover"):
        phone.at(view)
        for cut in (*cuts, f"assent:#d={ADDRESS[1:]}", *doubled):
            pastes(phone, cut)
            phone.idle()
            assert "code is incomplete" in phone.run("document.getElementById('link-fault').textContent"), cut
        looked(phone, f"app-{view}-incomplete")
        if view == "join":
            phone.press("Restore a lost phone")
    assert not asked(new, "look", "kept")


def test_a_phone_that_waits_for_its_wallet_names_a_clock_that_differs(new, looked):
    phone, done = new.phone, threading.Event()
    new.acts["agree"] = lambda **_: done.wait(60) and {"wrong": "spare"}
    pastes(phone, INVITATION)
    create_key(phone)
    skip_paper(phone)
    phone.press("I agree")
    phone.type("Confirmation code", "tiny wheel")
    phone.press("Confirm")
    phone.at("making")
    assert "The clock of" not in phone.text
    world = new.worker.world
    clocks = world.node("phone").beats.clocks
    for member in (*world.roster.coordinators, *world.roster.nodes):
        clocks.receive(member.identity, world.now.wall_ms - 49 * 3_600_000, world.now)
    phone.reads("2 days 1 hour behind this one")
    looked(phone, "app-making-clock")
    done.set()


def test_no_link_changes_the_screen_during_a_pairing(new):
    phone = new.phone
    pastes(phone, INVITATION)
    phone.at("invited")
    stays_despite(phone, *ALL_LINKS)
    create_key(phone)
    stays_despite(phone, *ALL_LINKS)
    skip_paper(phone)
    phone.at("plan")
    stays_despite(phone, *ALL_LINKS)
    phone.press("I agree")
    phone.type("Confirmation code", "tiny")
    stays_despite(phone, *ALL_LINKS)
    assert phone.run("android.back()") is True
    phone.at("plan")
    assert {said["link"] for said in asked(new, "look", "sit")} == {INVITATION.removeprefix("assent:")}


@pytest.mark.parametrize(("found", "act"), [(PAIRING, "sit"), (OFFER, "admit")])
def test_on_mainnet_the_check_of_the_seed_phrase_cannot_be_put_off(new, looked, found, act):
    phone = new.phone
    new.acts["look"] = lambda **_: {**found, "network": "mainnet"}
    pastes(phone, INVITATION)
    words = create_key(phone)
    looked(phone, f"app-words-{act}")
    phone.press("I have written them down")
    phone.at("paper-check")
    assert phone.run("android.back()") is False

    # The marks of a phrase that was put off for a test wallet, with the page reloaded and then with the app killed.
    phone.run(f"localStorage.paper = '{','.join(map(str, new.acts['state']()['passkey']))}'")
    new.real.phone.journal.things[KEY_USED] = b"1"
    for is_killed in (False, True):
        if is_killed:
            new.opens("")
            pastes(phone, INVITATION)
        else:
            phone.reload()
        if is_killed and found is OFFER:
            phone.press("Continue")
            phone.at("invited")
        phone.press("Continue")
        phone.at("words")
        assert listed_words(phone) == words and "later" not in phone.text
        assert phone.run("android.back()") is False
    assert not asked(new, act)
    pass_paper_check(phone, words)
    phone.at("plan" if act == "sit" else "codes")


def test_a_key_is_made_only_if_android_protects_it(new):
    pastes(new.phone, INVITATION)
    new.phone.at("invited")
    for what, code, text in (
        ("make", "keystore.none", "has no screen lock"),
        ("make", "keystore.software", "no secure hardware"),
        ("unlock", "keystore.cancelled", "was cancelled"),
        ("make", "a code of a later shell", "Android could not do that"),
    ):
        fails(new.phone, what, code)
        new.phone.press("Create a key")
        new.phone.reads(text)
    assert not asked(new, "create")


def test_restoring_goes_straight_to_the_seed_phrase(new, looked):
    phone, words = new.phone, "zoo " * 24
    new.acts["kept"] = lambda **_: {"name": "lost", "passkey": [1]}
    new.acts["recover"] = lambda **_: new.acts.update(state=lambda: MEMBER) or {}
    phone.press("Restore a lost phone")
    phone.at("recover")
    looked(phone, "app-recover")
    pastes(phone, INVITATION)
    phone.reads("This is an invitation")
    pastes(phone, MOVED)
    phone.reads(HOST)
    looked(phone, "app-recover-address")
    assert phone.run("android.back()") is True
    phone.reads("Restore link")
    pastes(phone, RESTORE)
    phone.sees("Restore “lost”")
    looked(phone, "app-recover-words")
    phone.type("Seed phrase", words)
    opens_link(phone, MOVED)
    phone.reads("Scan or paste it inside Assent")
    phone.press("Restore this phone")
    phone.at("home")
    [said] = asked(new, "recover")
    assert (said["link"], said["words"]) == (RESTORE.removeprefix("assent:"), words)


def test_a_phone_that_was_restored_from_a_file_asks_for_the_address(new, tmp_path):
    new.acts["recover"] = lambda **_: new.acts.update(state=lambda: MEMBER) or {}
    (tmp_path / "backup").write_text("{}")
    new.phone.press("Restore a lost phone")
    new.phone.choose("The wallet's backup", tmp_path / "backup")
    new.phone.type("Seed phrase", "zoo " * 24)
    new.phone.press("Restore this phone")
    new.phone.at("moved")


def test_three_faults_of_the_key_differ_and_the_seed_phrase_unlocks_the_phone_again(new, looked):
    phone, state = new.phone, new.acts["state"]
    made = new.acts["create"](secret=32, passkey=phone.run(MAKE_PASSKEY), name="phone", role="node")
    new.acts["state"] = lambda: {**state(), **MEMBER, "unused": False}
    new.acts["live"] = lambda secret=0: {"needs_secret": not secret}
    phone.reload()
    phone.at("locked")
    looked(phone, "app-locked")
    for script, text in (
        ("android.fail('unlock', 'keystore.cancelled')", "was cancelled"),
        (
            "for (const handle in android.state.keys) android.state.keys[handle] = btoa('short')",
            "does not unlock Assent",
        ),
        ("android.loseKeys()", "Android has deleted the key"),
    ):
        phone.run(script)
        phone.press("Unlock")
        phone.reads(text)
    assert not any("secret" in said for said in asked(new, "live"))
    looked(phone, "app-key-gone")

    phone.press("Unlock with the seed phrase")
    phone.type("Seed phrase", " ".join(Seed(bytes(32)).words()))
    phone.press("Unlock")
    phone.reads("This is not the seed phrase of this phone")
    phone.unfold("If you have no seed phrase")
    looked(phone, "app-rewrap")
    assert phone.run("android.state.asked").count("make") == 1, "a wrong phrase makes no key"
    phone.type("Seed phrase", " ".join(made["words"]))
    phone.press("Unlock")
    phone.at("home")
    phone.reload()
    phone.press("Unlock")
    phone.at("home")


def test_a_key_that_is_gone_does_not_end_the_joining(new):
    phone = new.phone
    pastes(phone, INVITATION)
    words = create_key(phone)
    phone.run("android.loseKeys()")
    phone.reload()
    phone.press("Continue")
    phone.reads("Android has deleted the key")
    phone.press("Unlock with the seed phrase")
    phone.type("Seed phrase", " ".join(words))
    phone.press("Unlock")
    phone.press("Continue")
    phone.at("plan")


def test_each_invitation_goes_through_the_tunnel_to_its_own_pinned_address(new):
    script = """import('./runtime/line.mjs').then(async ({ Table }) => {
      const sent = [], table = new Table();
      window.WebSocket = class {
        static OPEN = 1;
        readyState = 1;
        constructor(url) { this.url = url; setTimeout(() => this.onopen()); }
        send() { sent.push(this.url); this.onmessage({ data: [] }); }
        close() {}
      };
      for (const where of ['pin1.home:1', 'pin2.home:1']) await table.ask(where, new Uint8Array());
      return sent;
    })"""
    tunnel = f"ws://127.0.0.1:{new.server.server_port}/token"
    assert new.phone.run(script) == [f"{tunnel}/pin1.home:1/table", f"{tunnel}/pin2.home:1/table"]

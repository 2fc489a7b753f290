"""What people see when they install, unlock or restore the app, or catch up on the seed phrase."""

from contextlib import closing

import pytest
from handset.holding import listed_words, pass_paper_check, type_asked_words, unlock
from handset.joiner import Joiner
from handset.standin import MEMBER, Home, Server, Worker
from handset.viewer import MAKE_PASSKEY, SOLO
from worlds.seated_phone import MemoryHost

from cluster.errors import PeerError
from cluster.features.phone.device.joining.pairing import KEY_USED

RESTORE = f"#r=localhost:1/{'0' * 32}"

GO = "dispatchEvent(new PopStateEvent('popstate', { state: { name: '%s', args: {} } }))"
BUTTONS = "[...document.querySelectorAll('button:not([hidden])')].map((button) => button.textContent)"
WITHOUT_PRF = """import('./passkey.mjs').then((all) => {
  const rawId = new Uint8Array(16), encoded = (data) => btoa(String.fromCharCode(...data));
  navigator.credentials.create = async () => ({ rawId, getClientExtensionResults: () => (%s) });
  navigator.credentials.get = async ({ publicKey: { challenge } }) => ({
    response: { clientDataJSON: new TextEncoder().encode(JSON.stringify({ challenge: encoded(challenge) })) },
    getClientExtensionResults: () => (%s),
  });
  return %s;
}).catch((error) => error.message)"""


@pytest.fixture
def new(browser):
    world = Home(SOLO)
    world.make_wallet(name="savings")
    with closing(Joiner(browser, MemoryHost(world), world)) as joiner:
        yield joiner


def as_member(new):
    """Give the phone a key, open its home screen, and return its seed phrase."""
    words = new.acts["create"](secret=32, passkey=new.phone.run(MAKE_PASSKEY), name="phone", role="node")
    state = new.acts["state"]
    new.acts["state"] = lambda: {**state(), **MEMBER, "unused": False}
    new.real.phone.journal.things[KEY_USED] = b"1"
    new.opens("")
    new.phone.at("home")
    return words["words"]


def test_a_skipped_seed_phrase_is_shown_with_the_passkey_until_it_is_checked(new, looked):
    phone, words = new.phone, as_member(new)
    phone.run(GO % "paper")
    phone.sees("is not written down")
    looked(phone, "paper-skipped")
    phone.face(knows=False)
    phone.press("Show the words")
    phone.reads("was not recognised")
    phone.face(knows=True)
    phone.press("Show the words")
    phone.at("words")
    assert listed_words(phone) == words
    pass_paper_check(phone, words)
    phone.sees("is written down")
    looked(phone, "paper-written")
    assert new.acts["state"]()["paper"] == "written"


def test_an_earlier_phone_offers_only_the_check_and_can_stop_asking(new, looked):
    phone, words = new.phone, as_member(new)
    del new.real.phone.journal.things["paper"]
    phone.run(GO % "paper")
    phone.type(f"Word {type_asked_words(phone, words)[2]}", "wrongly")
    phone.press("Check the words")
    phone.reads("At least one word is wrong")
    looked(phone, "paper-unknown")
    phone.press("I have no paper")
    phone.reads("for ever")
    looked(phone, "paper-missing")
    phone.press("Do not remind me")
    phone.at("home")
    assert new.acts["state"]()["paper"] == "dismissed"
    phone.run(GO % "paper")
    type_asked_words(phone, words)
    phone.press("Check the words")
    phone.sees("is written down")
    assert "words" not in [said["act"] for said in new.worker.said]


def test_a_passkey_without_a_prf_names_the_password_manager(new):
    random = "{ prf: { results: { first: crypto.getRandomValues(new Uint8Array(32)) } } }"
    enabled = "{ prf: { enabled: true } }"
    for case in (
        ("{}", random, "all.make('a')"),
        (enabled, "{}", "all.make('a')"),
        (enabled, random, "all.make('a')"),
        (enabled, "{}", "all.unlock(rawId)"),
        (enabled, random, "delete window.PublicKeyCredential, all.make('a')"),
    ):
        assert "password manager may be the cause" in new.phone.run(WITHOUT_PRF % case), case


def test_a_locked_phone_says_connecting_while_it_unlocks(new, looked):
    phone, lines = new.phone, []
    as_member(new)

    def live(secret=0):
        if secret and not lines:
            lines.append("failed")
            raise PeerError("it did not start")
        return {"needs_secret": not secret}

    new.acts["live"] = live
    phone.reload()
    phone.at("locked")
    new.worker.events.put({"event": "locked"})
    phone.run("new Promise((done) => setInterval(() => line.className === 'locked' && done(), 20))")
    looked(phone, "locked")
    phone.run(
        "window.seen = [], new MutationObserver(() => seen.push(line.className)).observe(line, { attributes: true })"
    )
    phone.press("Unlock")
    phone.reads("It did not start")
    assert phone.run("seen[0]") == "connecting" != phone.run("line.className")
    unlock(phone)


def test_the_errors_of_a_recovery_stand_at_their_field(new, looked, tmp_path):
    phone = new.phone
    phone.press("Restore a lost phone")
    phone.reads("belong to localhost")
    phone.reads("Known payees that you saved on the old phone do not come back")
    looked(phone, "recover-file")
    (tmp_path / "backup").write_text("{}")
    for prepare, said, field in (
        (lambda: None, "Choose the wallet's backup", "file"),
        (lambda: phone.choose("The wallet's backup", tmp_path / "backup"), "you have typed 0", "words"),
        (lambda: phone.type("Seed phrase", "zoo " * 24), "not a wallet's backup", "file"),
    ):
        prepare()
        phone.press("Restore this phone")
        phone.reads(said)
        assert said in phone.run(f"document.getElementById('{field}-fault').textContent")
    new.acts["kept"] = lambda **_: {"name": "lost"}
    phone.type("Restore link", RESTORE)
    phone.press("Use this link")
    phone.sees("Restore “lost”")
    looked(phone, "recover-passkey")
    phone.press("Use the seed phrase")
    phone.reads("All 24 words")
    looked(phone, "recover-words")

    def gone(**_):
        raise PeerError("no answer", code="first-device-unreachable")

    new.acts["kept"] = gone
    new.opens("")
    phone.type("Invitation link", f"https://elsewhere.example/{RESTORE}")
    phone.press("Continue")
    phone.sees("cannot restore")
    looked(phone, "recover-unusable")
    phone.press("Use the seed phrase")
    phone.sees("Restore a lost phone")
    phone.reads("localhost:1")
    assert phone.run("location.href") == new.server.url


def test_a_page_that_a_restore_link_has_opened_never_asks_for_the_seed_phrase(new, looked):
    def gone(**_):
        raise PeerError("no answer", code="first-device-unreachable")

    for name, link, kept, buttons in (
        ("address", "#d=localhost:1", gone, []),
        ("unusable", RESTORE, gone, ["Try again"]),
        ("passkey", RESTORE, lambda **_: {"name": "lost"}, ["Restore this phone"]),
    ):
        new.acts["kept"] = kept
        new.opens(link)
        new.phone.reads("Never type a seed phrase into a page that a link has opened")
        looked(new.phone, f"recover-by-url-{name}")
        assert new.phone.run(BUTTONS) == buttons
        new.phone.run(GO.replace("{}", "{ byWords: true, link: '#d=localhost:1' }") % "recover")
        new.phone.run("new Promise((later) => setTimeout(later, 300))")
        assert new.phone.run("document.querySelectorAll('input, textarea').length") == 0


def test_the_page_takes_no_link_of_the_android_app(new, looked):
    pinned = f"{'1' * 50}.localhost:1"
    for link in (f"#j={pinned}/abcd", f"assent:#r={pinned}/ticket", "ASSENT:#J=LOCALHOST:1/ABCD"):
        new.phone.type("Invitation link", link)
        new.phone.press("Continue")
        new.phone.reads("This link is for the Android app")
    looked(new.phone, "join-other-kind")
    for link in (f"#j={pinned}/abcd", f"#r={pinned}/ticket"):
        new.opens(link)
        new.phone.reads("This link is for the Android app")
    assert {said["act"] for said in new.worker.said} == {"state"}


def test_a_tab_of_safari_must_not_hold_a_share(browser, looked):
    server = Server(Worker())
    script = "Object.defineProperty(navigator, 'standalone', { value: false })"
    with closing(browser.phone(f"{server.url}#j=localhost:1/abcd-efgh", script=script)) as phone:
        phone.sees("Put Assent on your home screen first")
        looked(phone, "safari-tab")
        phone.press("Copy the invitation")
        phone.reads("Copied")
        assert phone.run("navigator.clipboard.readText()").endswith("#j=localhost:1/abcd-efgh")
        phone.go(server.url + RESTORE)
        phone.reads("Never type a seed phrase")
        assert "Add to Home Screen" not in phone.text
        looked(phone, "safari-tab-restore")
        assert server.worker.said == [], "nothing was begun"
    server.shutdown()


def test_only_one_window_holds_the_share_and_a_new_address_needs_a_yes(new, looked):
    as_member(new)
    new.phone.run(GO % "moved")
    new.phone.press("Use this address")
    new.phone.reads("Paste the link")
    looked(new.phone, "moved")
    other = new.phone.another_window(new.server.url)
    other.sees("Assent is open in another window")
    looked(other, "second-window")
    other.press("Use it here")
    other.at("home")
    new.phone.sees("Assent continues in another window")


def test_the_phone_shows_its_client_and_asks_for_the_name_of_another(new, looked):
    as_member(new)
    new.server.worker.acts["client"] = lambda: {"client": "home-client"}
    new.phone.run(GO % "client")
    new.phone.reads("home-client")
    new.phone.press("Use this computer")
    new.phone.reads("as the list of members shows it")
    looked(new.phone, "client")

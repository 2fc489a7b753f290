# tier: all
"""The ready company answers all that waits in Chromium, as treasurers and as owners. One story, in order."""

from base64 import b64encode

import pytest
from handset.browser import missing
from ui.test_bookkeeping import address, confirms, look, pages, rows_of  # noqa: F401
from worlds.btcd import program
from worlds.desks import a_company
from worlds.waiting import eventually

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.patient,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
    pytest.mark.skipif(bool(missing()), reason=f"NO BROWSER TEST OF THE DASHBOARD: {missing()}"),
]


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    with a_company(tmp_path_factory.mktemp("company")) as made:
        made.btcd.give(made("home", "receive")["address"], 2_000_000, 3)
        made.btcd.mine(1)
        yield made


@pytest.fixture
def opens(pages):  # noqa: F811
    """Open something from a device's overview."""

    def open_from_overview(name, banner):
        page = pages(name)
        page.press("Overview")
        page.at("home")
        page.press(banner)
        return page

    return open_from_overview


def shows(page, text):
    return text in "".join(page.text.split())


def test_one_of_two_treasurers_approves_and_only_the_other_is_named(company, opens):
    company("vault", "stop")
    words = ("pay", address("Rent"), "250000sat", "--fee", "2sat/vB", "--wait", "0s")
    company("home", *words, unlocks=True, exits=5)
    anna = opens("anna", "Review")
    anna.reads("0 of 2 treasurers; anna and ben must approve")
    confirms(anna, "anna")
    anna.at("payment")
    for page in (anna, opens("office", "Show")):
        page.reads("1 of 2 treasurers; ben must approve. It expires on")
        [match_words] = rows_of(page, ".match b")  # random BIP 39 words, as "vault" and "switch" are
        shown = page.text.replace(match_words, "")
        assert [text for text in ("vault", "switch", "0 of", "Ask ") if text in shown] == [], shown
    look(anna, "one-of-two")
    anna.press("Overview")
    anna.at("home")
    anna.reads("1 of 2 treasurers; ben must approve")
    assert "vault" not in rows_of(anna, ".requests li")[0]
    look(anna, "one-of-two-row")
    ben = opens("ben", "Review")
    confirms(ben, "ben")
    ben.press("Overview")  # while his answer still waits for the stopped node
    ben.idle()
    ben.at("home")
    eventually(lambda: company.btcd("getrawmempool"))
    company("vault", "run", "--background", unlocks=True)


def test_an_owner_refuses_a_payee_for_one_node_and_a_treasurer_for_all(company, opens):
    opens("anna", "Payees")  # this unlocks her dashboard
    desk = company.desk("anna")
    desk("propose-payee", wallet="savings", to=address("Fraud"), name="Fraud", secret=desk.secret())
    ben = opens("ben", "anna proposes a payee")
    ben.reads("Confirm the whole address")
    look(ben, "payee-treasurer")
    office = opens("office", "anna proposes a payee")
    office.reads("ben must consent")
    assert shows(office, address("Fraud"))
    office.press("Refuse")
    office.reads("“home” and “vault” may add the payee")
    ben.reads("Refused by office")
    look(office, "payee-refused-here")
    ben.press("Refuse")
    for page in (office, ben):
        page.reads("The payee was not added")


def test_treasurers_read_every_address_of_a_change_and_one_stops_it(company, opens):
    desk, added = company.desk("office"), [address(f"supplier {number}") for number in range(3)]
    [policy] = desk.ask("policy")["policies"]
    listed = "".join(f"    - {to}  # <b>Supplier</b>\n" for to in added)
    text = policy["text"].replace("    - own\n", f"    - own\n{listed}", 1)
    desk.ask("set-policy", desk.secret(), text=text, base="", wallet="")
    anna = opens("anna", "office wants looser rules")
    anna.reads("3 destinations are added")
    assert all(shows(anna, to) for to in added) and "The proposer calls it “<b>Supplier</b>”" in anna.text
    look(anna, "change-treasurer")
    [change] = desk.ask("changes")["changes"]
    assert company.desk("ben").ask("answer", id=change["id"], yes=True)["code"] == "passphrase-required"
    confirms(anna, "anna")
    eventually(lambda: "anna" in desk.ask("changes")["changes"][0]["consents"])
    opens("ben", "office wants looser rules").press("Stop this change")
    eventually(lambda: desk.ask("changes")["changes"] == [])


def test_a_treasurer_chooses_the_payee_file_of_a_change_and_consents(company, opens, tmp_path):
    desk, staff = company.desk("vault"), [address(f"employee {number}") for number in range(3)]
    file, profile = tmp_path / "staff.csv", tmp_path / "policy.yaml"
    file.write_text("\n".join(staff))
    [policy] = desk.ask("policy")["policies"]
    profile.write_text(policy["text"].replace("    - own\n", "    - own\n    - file:staff.csv\n", 1))
    company("vault", "policy", "set", str(profile), unlocks=True, exits=5)
    anna = opens("anna", "vault wants looser rules")
    anna.reads("you must see the addresses")
    look(anna, "file-needed")
    anna.choose("Payee file", file)
    anna.press("Show its addresses")
    anna.reads("3 destinations are added")
    assert all(shows(anna, to) for to in staff)
    look(anna, "file-shown")
    confirms(anna, "anna")
    eventually(lambda: "anna" in desk.ask("changes")["changes"][0]["consents"])
    change, home = desk.ask("changes")["changes"][0]["id"], company.desk("home")
    eventually(lambda: home.ask("find", prefix=change)["found"])
    at_node = home.ask(
        "review-files", id=change, files=[{"name": "", "data": b64encode(file.read_bytes()).decode()}]
    )
    assert {one["to"] for one in at_node["destinations"]} == set(staff)
    desk.ask("answer", id=change, yes=False)


def test_an_owner_compares_the_words_of_a_new_wallet(company, opens):
    company.devices.begin("home", "wallet", "create", "--name", "payroll", "--threshold", "2").answer(
        "Passphrase: ", "the passphrase of home"
    )
    office = opens("office", "A new wallet is proposed")
    [wallet] = company("vault", "pending")["pending"]
    office.reads(" ".join(wallet["words"]))
    look(office, "wallet-proposed")
    confirms(office, "office")
    eventually(lambda: company("office", "pending")["pending"] == [])
    company("vault", "refuse", wallet["id"])


def test_a_newcomer_is_approved_only_with_the_words_on_its_screen(company, opens):
    words = company.invite_viewer().split()
    for name in ("anna", "ben", "office"):
        desk, page = company.desk(name), opens(name, "home wants to change the members")
        page.reads("Add “till”")
        [change] = desk.ask("members")["changes"]
        review, answer = desk.ask("review-members", id=change["id"]), {"id": change["id"], "yes": True}
        right = [words[number - 1] for number in review["asked_words"]]
        assert review["words"] == [] and len(right) == 2
        assert desk.ask("answer-members", **answer, words=right)["code"] == "passphrase-required"
        assert desk.ask("answer-members", desk.secret(), **answer)["code"] == "fingerprint-required"
        wrong = desk.ask("answer-members", desk.secret(), **answer, words=[right[0], "assent"])
        assert wrong["code"] == "fingerprint-mismatch"
        look(page, f"newcomer-{name}")
        for number, word in zip(review["asked_words"], right, strict=True):
            page.type(f"Word {number} of", word)
        confirms(page, name)
        page.idle()
    eventually(lambda: company("home", "member", "list")["epoch"] == 2)

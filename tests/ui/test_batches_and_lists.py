"""Batches, fee rates, payees and coins in the dashboard, with a node and a client on an in-memory chain."""

import base64
import json

import pytest
from msgspec.structs import replace
from worlds.counter import Counter
from worlds.paper_money import Pocket, a_home
from worlds.waiting import eventually

from assent._client.parsing.entries import MAX_PAYEES
from assent.phone import instructions
from assent.ui import own_service
from assent.ui.dashboard import Dashboard
from assent.ui.node_seat import NodeSeat
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.protocol.requests.service.list_payloads import COINS_PER_PAGE, GetCoins, GetNames
from taproot import Network, script_to_address


def address(number, network=Network.REGTEST):
    return script_to_address(b"\x00\x14" + number.to_bytes(20, "big"), network)


ADA, BEN, THIEF, STRANGER = map(address, (1, 2, 3, 4))
POLICY = f"""\
schema: 1
name: staff
network: regtest
lists:
  staff:
    - {ADA}  # Ada Listed
  thieves: [{THIEF}]
limits:
  fee: {{max: 10_000_000sat, max_share: 50%, max_rate: 100sat/vB}}
  amount: {{sent: 5_000_000sat}}
  velocity: unlimited
deny:
  - {{name: thieves, when: {{pays_any: thieves}}}}
tiers:
  - {{name: staff, when: {{pays_only: staff}}, then: approve}}
  - {{name: any, when: {{pays_only: anyone}}, then: approve}}
"""


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"), policy=POLICY)


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    made = Pocket(home, monkeypatch, capsys)
    made.earn(9_000_000, 300_000)
    return made


@pytest.fixture
def page(home, pocket):
    """The client's dashboard, which asks node0 about drafts and payees."""
    datadir = DataDir(home.datadir.root.with_name("client"), "regtest")
    (datadir.path / "dashboard.notes").unlink(missing_ok=True)
    dashboard = Dashboard(datadir, print)
    dashboard._paying.node = dashboard._payees.node = NodeSeat(home.datadir)

    def act(act, **args):
        said = json.loads(json.dumps(dashboard.act({"act": act, "wallet": "", **args})))
        return said.get("reply", said)

    def pay(draft):
        dashboard._paying.node = None  # its approval is not needed, and the simulated world has one thread
        secret = act("prove", passphrase="correct horse")["secret"]
        paid = act("pay", spend=draft["spend"], secret=secret)["payment"]
        eventually(lambda: act("payment", payment=paid)["status"] == "broadcast")
        dashboard._paying.node = dashboard._payees.node
        return paid

    act.pay = pay
    with home.running():
        yield act


def file_of(*rows, header="name,address,amount (sat)", encoding="utf-8"):
    data = "\n".join([header, *rows]).encode(encoding)
    return {"file": base64.b64encode(data).decode(), "file_name": "pay.csv"}


def test_a_batch_is_reviewed_row_by_row_and_paid_once(page, pocket):
    rows = f"Zoë,{BEN},7000", f"Ada,{ADA},5000", f"Bonus,{ADA},5000"
    draft = page("draft-batch", **file_of(*rows, encoding="utf-8-sig"), note="May")
    shown = [
        (r["line"], r["name"], p["to"], p["amount_sats"])
        for r, p in zip(draft["rows"], draft["payments"], strict=True)
    ]
    assert shown == [(2, "Zoë", BEN, 7000), (3, "Ada", ADA, 5000), (4, "Bonus", ADA, 5000)]
    assert (draft["sent_sats"], draft["paid_s"]) == (17_000, 0)
    assert draft["file_warnings"] == [
        "pay.csv, line 4 has the same address as pay.csv, line 3; both are paid"
    ]
    assert len(page("batch-fees", **file_of(*rows))["speeds"]) == 3
    other_tab = page("draft-batch", **file_of(*rows))
    paid = page.pay(draft)
    secret = page("prove", passphrase="correct horse")["secret"]
    assert page("pay", spend=other_tab["spend"], secret=secret)["code"] == "stale-draft"
    repeat = page("draft-batch", **file_of(*reversed(rows)))
    assert (repeat["earlier"]["id"], "payments" in repeat) == (paid, False)
    with open("pay.csv", "wb") as file:
        file.write(base64.b64decode(file_of(*rows)["file"]))
    assert pocket("pay", "--batch", "pay.csv")["outcome"] == "already_paid"
    assert [txid[::-1].hex() for txid in pocket.node.pool] == [draft["txid"]]
    assert page("draft-batch", **file_of(rows[0], f"Eve,{STRANGER},900"))["paid_s"] > 0
    assert page("draft-batch", **file_of(*rows), again=True)["sent_sats"] == 17_000


@pytest.mark.parametrize(
    ("row", "code"),
    [
        (f"Ben,{BEN[:-1]}x,8000", "invalid-address"),
        (f"Ben,{address(2, Network.MAINNET)},8000", "invalid-address"),
        (f"Ben,{BEN},eight", "invalid-amount"),
        (f"Ben,{BEN},8", "dust-output"),
        (f"Ada,{ADA},6000", "repeated-row"),
    ],
)
def test_a_wrong_row_is_named_in_one_line_and_nothing_changes(page, pocket, row, code):
    before = pocket("payments")["payments"]
    said = page("draft-batch", **file_of(f"Ada,{ADA},6000", row, f"Eve,{STRANGER},300"))
    assert (said["code"], said["field"]) == (code, "file")
    assert said["error"].startswith("pay.csv, line 3: ") and "\n" not in said["error"]
    assert pocket("payments")["payments"] == before and not pocket.node.pool


@pytest.mark.parametrize("row", [f"Mallory,{THIEF},8000", f"Ben,{BEN},5000001"])
def test_a_row_that_this_node_forbids_is_named_in_the_review_and_left_to_the_quorum(page, pocket, row):
    before = pocket("payments")["payments"]
    draft = page("draft-batch", **file_of(f"Ada,{ADA},6000", row, f"Eve,{STRANGER},300"))
    [warning] = draft["file_warnings"]
    assert warning.startswith("pay.csv, line 3: ") and "\n" not in warning and draft["spend"]
    assert pocket("payments")["payments"] == before and not pocket.node.pool


@pytest.mark.parametrize(("sats", "rate"), [(3_000_000, ""), (90_000, "101")])
def test_no_row_is_blamed_for_the_total_or_the_fee(page, sats, rate):
    draft = page("draft-batch", **file_of(f"Ada,{ADA},{sats}", f"Ben,{BEN},{sats}"), rate=rate)
    assert (draft["needs"]["own"], draft["file_warnings"]) == ("refuse", [])


def test_the_last_row_of_the_largest_batch_is_named(page):
    rows = [f"Payee {n},{address(n + 10)},1000" for n in range(MAX_PAYEES - 1)]
    [said] = page("draft-batch", **file_of(*rows, f"Mallory,{THIEF},1000"))["file_warnings"]
    assert said.startswith(f"pay.csv, line {MAX_PAYEES + 1}: ") and "Mallory" in said


@pytest.mark.parametrize(
    ("change", "code"),
    [
        (lambda wish: {"payees": (wish.payees[0], replace(wish.payees[1], to=STRANGER))}, "draft-mismatch"),
        (lambda wish: {"payees": wish.payees[:1]}, "draft-mismatch"),
        (lambda wish: {"rate_kvb": 40_000}, "draft-fee-too-high"),
    ],
)
def test_a_draft_that_is_not_what_was_entered_is_not_offered(page, monkeypatch, change, code):
    draft_payment = own_service.DeviceInstructions.draft_payment
    monkeypatch.setattr(
        own_service.DeviceInstructions,
        "draft_payment",
        lambda self, wallet, device, wish: draft_payment(self, wallet, device, replace(wish, **change(wish))),
    )
    assert page("draft-batch", **file_of(f"Ada,{ADA},61000", f"Ben,{BEN},62000"), rate="2")["code"] == code


def test_a_fee_rate_of_ones_own_is_paid_and_raised(page, pocket):
    order = {"to": ADA, "amount": "50000 sat"}
    for wrong in ("fast", "0", "-3", "1,000", "3 btc", "1.0001", "9" * 30):
        said = page("draft", **order, rate=wrong)
        assert (said["code"], said["field"]) == ("invalid-fee-rate", "rate"), wrong
    draft = page("draft", **order, rate="7.5")
    assert 7_500 <= draft["rate_kvb"] < 7_600
    paid = page.pay(draft)
    assert [txid[::-1].hex() for txid in pocket.node.pool] == [draft["txid"]]
    assert 20_000 <= page("draft-bump", payment=paid, rate="20 sat/vB")["rate_kvb"] < 20_100


def test_payees_are_listed_with_what_the_rules_say_and_paid_by_name(page, pocket):
    own = script_to_address(pocket.own(0), Network.REGTEST)
    for to, name in ((ADA, "Ada"), (THIEF, "Mallory"), (BEN, "Twin"), (STRANGER, "twin"), (own, "Order 7")):
        pocket("label", to, name)
    assert page("payee-list")["is_known"] is False
    listed = {p["to"]: (p["name"], p["rules"]) for p in page("payee-list", fresh=True)["payees"]}
    assert listed == {
        ADA: ("Ada", "listed"),
        THIEF: ("Mallory", "blocked"),
        BEN: ("Twin", ""),
        STRANGER: ("twin", ""),
    }
    assert THIEF not in [payee["to"] for payee in page("payees")["payees"]]
    draft = page("draft", to="ada", amount="4000 sat")
    assert (draft["payments"][0]["to"], draft["name"]) == (ADA, "Ada")
    for name, code in (
        ("Twin", "ambiguous-payee"),
        ("Nobody", "unknown-payee"),
        ("Order 7", "unknown-payee"),
    ):
        said = page("draft", to=name, amount="4000 sat")
        assert (said["code"], said["field"]) == (code, "to")


def test_a_name_that_the_first_device_has_moved_no_longer_pays_the_old_address(page, pocket):
    pocket("label", BEN, "Acme")
    page.pay(page("draft", to="Acme", amount="4200 sat"))
    pocket("label", BEN, "")
    assert page("draft", to="Acme", amount="4300 sat")["code"] == "unknown-payee"
    pocket("label", ADA, "Acme")
    assert page("draft", to="Acme", amount="4300 sat")["payments"][0]["to"] == ADA


def test_a_name_that_looks_like_an_address_redirects_nothing(page, pocket):
    pocket("label", THIEF, ADA)
    pocket("label", STRANGER, ADA[:-1] + "x")
    assert page("draft", to=ADA, amount="4100 sat")["payments"][0]["to"] == ADA
    assert page("draft", to=ADA[:-1] + "x", amount="4100 sat")["code"] == "invalid-address"


def test_coins_are_listed_largest_first_in_pages(page, pocket):
    pocket.node.confirm(pocket.node.tx([], [(pocket.own(2), 1_000 + n) for n in range(COINS_PER_PAGE)]))
    largest = page("coins")["coins"][0]
    pocket("label", largest["coin"], "Reserve", "--freeze")
    first, second = page("coins"), page("coins", skip=COINS_PER_PAGE)
    assert [(c["sats"], c["use"], c["label"]) for c in first["coins"][:2]] == [
        (9_000_000, "frozen", "Reserve"),
        (300_000, "available", ""),
    ]
    assert [coin["sats"] for coin in second["coins"]] == [1_001, 1_000]
    assert first["count"] == COINS_PER_PAGE + 2
    assert first["total_sats"] == sum(coin["sats"] for coin in first["coins"] + second["coins"])


def test_the_wallet_service_lists_them_also_for_a_device_that_may_not_pay(pocket):
    pocket("label", ADA, "Ada")
    counter = Counter(pocket)
    counter.wallet_service.payers = ()
    assert [(payee.address, payee.name) for payee in counter(GetNames()).names] == [(ADA, "Ada")]
    assert [coin.sats for coin in counter(GetCoins()).coins] == [9_000_000, 300_000]


def test_a_device_without_a_node_or_an_approver_proposes_no_payee(page):
    secret = page("prove", passphrase="correct horse")["secret"]
    assert page("payee-proposals") == {"proposals": [], "can_propose": False}
    assert page("propose-payee", to=BEN, name="Ben", secret=secret)["code"] == "not-in-dashboard"


def test_a_draft_says_that_an_address_is_the_wallets_own(page, pocket):
    drafts = [page("draft", to=to, amount="9000 sat") for to in (pocket("receive")["address"], BEN)]
    assert [paid["status"] == "ours" for draft in drafts for paid in draft["payments"]] == [True, False]


def test_a_listed_name_on_another_address_cannot_be_sent_until_the_owner_says_that_it_has_changed(page):
    batch = file_of(f"Ben,{BEN},7100", f"ada listed,{STRANGER},7200")
    draft = page("draft-batch", **batch)
    assert (draft["spend"], draft["moved_names"]) == ("", ["ada listed"])
    assert draft["payments"][1]["namesake"] == {"status": "listed", "to": ADA, "name": "Ada Listed"}
    confirmed = page("draft-batch", **batch, new_address=draft["moved_names"])
    assert [paid.get("said_to_have_moved") for paid in confirmed["payments"]] == [None, True]
    page.pay(confirmed)


def test_a_name_that_only_the_wallet_service_refuses_is_confirmed_in_the_same_way(page, monkeypatch):
    def refuse(wallet, plan):
        if not plan.payment.new_addresses:
            raise UsageError("the listed payee Acme has another address", code="payee-name-taken")

    monkeypatch.setattr(instructions, "screen_names", refuse)
    form = {"to": STRANGER, "amount": "7300 sat", "name": "Acme"}
    draft = page("draft", **form)
    assert (draft["spend"], draft["moved_names"]) == ("", ["Acme"]) and "Acme has" in draft["name_taken"]
    assert page("draft", **form, new_address=["Acme"])["spend"]
    batch = file_of(f"Ben,{BEN},7100", f"Acme,{STRANGER},7200")
    assert page("draft-batch", **batch)["code"] == "payee-name-taken"


def test_a_typed_name_is_listed_once_its_payment_is_signed_until_it_is_forgotten(page):
    def typed():
        return [(payee["to"], payee["name"]) for payee in page("payee-list")["payees"] if payee["last_ms"]]

    page.pay(page("draft", to=address(5), amount="7400 sat", name="Plumber"))
    assert typed() == [(address(5), "Plumber")]
    page("forget-payee", to=address(5))
    assert typed() == [] and page("draft", to="Plumber", amount="7400 sat")["code"] == "unknown-payee"


def test_a_draft_has_what_the_own_client_knows_until_that_is_forgotten(page, pocket):
    garage = address(2**150 // 7)
    pocket("label", garage, "garage")
    link = f"bitcoin:{STRANGER}?amount=0.000075&label=Garage"
    [paid] = page("draft", to=link)["payments"]
    assert paid["namesake"] == {"status": "contact", "to": garage, "name": "garage"}
    assert page("draft", to="garage", amount="7500 sat")["payments"][0]["status"] == "contact"
    page("forget-payee", to=garage)
    assert "namesake" not in page("draft", to=link)["payments"][0]


def test_no_name_is_chosen_among_two_that_look_the_same(page, pocket):
    pocket("label", address(6), "Bolt")
    pocket("label", address(7), "B0lt")
    assert page("draft", to="Bolt", amount="7600 sat")["code"] == "ambiguous-payee"

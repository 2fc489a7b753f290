# tier: all
"""A forbidden row, or a name that has moved, stores no payment, whichever front end it comes from."""

import base64
import re
from pathlib import Path

import pytest
from money.test_names_at_a_partner import GROWING, add_acme
from worlds.counter import Counter
from worlds.homely import PASS
from worlds.paper_money import POLICY, a_home
from worlds.paper_service import ServedPocket
from worlds.suppliers import ACME, OTHER, address

from assent import Wallet
from assent.phone.instructions import DraftRows
from assent.ui.dashboard import Dashboard
from cluster.errors import Refused, UsageError
from cluster.protocol.messages.codec import encode
from cluster.protocol.requests.service.wallet_payloads import ConfirmDraft, DraftTransfer, Payee

HOME = (Path(__file__).parents[2] / "configs" / "home.yaml").read_text()
HOME = re.sub(r"(?m)^change:.*(\n .*)*", "change: {cooldown: 48h}", HOME)  # this world has no phone
CAPPED = POLICY.replace("sent: unlimited", "sent: 50_000sat")
DENYING = CAPPED + f"deny: [{{name: blocked, when: {{pays_any: [{address(1)}]}}}}]\n"
FEE = ("--fee", "2sat/vB")


@pytest.fixture
def under(tmp_path, monkeypatch, capsys):
    def make(policy):
        pocket = ServedPocket(a_home(tmp_path, policy=policy), monkeypatch, capsys)
        pocket.earn(90_000_000, 90_000_000)
        return pocket

    return make


def write_bills(*amounts: int) -> bytes:
    rows = "".join(f"{address(number)},{sats}sat\n" for number, sats in enumerate(amounts, 1))
    Path("bills.csv").write_text("address,amount\n" + rows)
    return Path("bills.csv").read_bytes()


def in_dashboard(pocket, draft, **form):
    """Draft and confirm in the dashboard of a client without a node."""
    dashboard = Dashboard(pocket.datadir, print)

    def act(name, **args):
        said = dashboard.act({"act": name, "wallet": "", **args})
        return said.get("reply", said)

    spend = act(draft, rate="2", **form)["spend"]
    return act("pay", spend=spend, secret=act("prove", passphrase="correct horse")["secret"])


def from_another_device(pocket, *payees):
    counter = Counter(pocket)
    return counter(ConfirmDraft(counter(DraftRows(payees, rate_kvb=2_000)).token))


@pytest.mark.parametrize(
    ("policy", "amounts", "line"),
    [
        (DENYING, [9_000], 2),
        (DENYING, [9_000, 9_000], 2),
        (HOME, [20_000_000], 2),
        (HOME, [90_000, 20_000_000, 80_000], 3),
        (CAPPED, [40_000] * 99 + [50_001], 101),
    ],
    ids=["only-payee", "payee", "only-amount", "amount", "amount-and-sum"],
)
def test_a_forbidden_row_is_named_in_the_terminal_and_the_dashboard(under, policy, amounts, line):
    pocket = under(policy)
    file = base64.b64encode(write_bills(*amounts)).decode()
    refused = pocket("pay", "--batch", "bills.csv", *FEE, fails=4)
    assert (refused["outcome"], refused["error"]["code"]) == ("not_paid", "refused-by-nodes")
    assert refused["error"]["text"].startswith(f"bills.csv, line {line}: ")
    assert not pocket.payments()
    said = in_dashboard(pocket, "draft-batch", file=file, file_name="bills.csv")
    assert (said["code"], said["error"].split(": ")[0]) == ("row-forbidden", f"bills.csv, line {line}")
    assert (pocket.payments(), pocket.count_requests()) == ([], 0)


def test_no_row_is_blamed_for_a_rule_on_the_hours(under):
    pocket = under(POLICY + "zone: UTC\ndeny: [{name: closed, when: {hours: 00:00-24:00}}]\n")
    file = base64.b64encode(write_bills(9_000, 20_000, 8_000)).decode()
    refused = pocket("pay", "--batch", "bills.csv", *FEE, fails=4)
    assert refused["outcome"] == "not_paid"
    assert "line" not in refused["error"]["text"].replace("offline", "")
    assert "forbidden_scripts" not in str(refused)
    assert in_dashboard(pocket, "draft-batch", file=file, file_name="bills.csv")["code"] == "refused-by-nodes"
    assert not pocket.payments()


def test_a_listed_payees_row_is_refused_for_its_amount_and_two_strangers_are_both_named(under):
    tiers = "".join(
        f"  - {{name: t{n}, when: {{pays_only: [{address(n)}, own], sent_up_to: 50_000sat}}, then: approve}}\n"
        for n in (1, 9)
    )
    pocket = under(re.sub(r"(?m)^tiers:\n( .*\n)*", "tiers:\n" + tiers, POLICY))
    write_bills(60_000)
    text = pocket("pay", "--batch", "bills.csv", *FEE, fails=4)["error"]["text"]
    assert "the amount is more" in text and "policy allow" not in text
    write_bills(9_000, 9_000, 9_000)
    text = pocket("pay", "--batch", "bills.csv", *FEE, fails=4)["error"]["text"]
    assert sorted(re.findall(r"line (\d)", text)) == ["3", "4"]


def test_of_two_rows_to_one_address_the_forbidden_one_is_named_before_an_intent_is_signed(under):
    pocket = under(CAPPED.replace("max_share: unlimited", "max_share: 10%") + "intents: {from: [client]}\n")
    Path("bills.csv").write_text(f"address,amount\n{ACME},9000sat\n{ACME},60000sat\n")
    error = pocket("pay", "--batch", "bills.csv", "--sign-intent", *FEE, fails=4)["error"]
    assert error["text"].startswith("bills.csv, line 3: ") and not pocket.payments()


def test_another_devices_forbidden_row_is_named_by_its_address(under):
    pocket = under(CAPPED)
    with pytest.raises(Refused, match=OTHER):
        from_another_device(pocket, Payee(ACME, 9_000), Payee(OTHER, 60_000))
    assert not pocket.payments()


def test_the_rows_of_a_file_travel_as_a_plain_transfer():
    assert encode(DraftRows((Payee(ACME, 9_000),))) == encode(DraftTransfer((Payee(ACME, 9_000),)))


def test_a_row_is_named_while_the_only_coin_is_unconfirmed_change(under):
    pocket = under(CAPPED)
    for to in (address(8), address(9)):
        pocket("pay", to, "9_000sat", *FEE)
    write_bills(9_000, 60_000)
    assert "line 3: " in pocket("pay", "--batch", "bills.csv", *FEE, fails=4)["error"]["text"]


@pytest.mark.parametrize(("amounts", "fee"), [([30_000] * 2, "2sat/vB"), ([30_000], "5001sat/vB")])
def test_no_row_is_blamed_for_the_sum_or_the_fee(under, amounts, fee):
    pocket = under(CAPPED)
    write_bills(*amounts)
    assert "bills.csv" not in pocket("pay", "--batch", "bills.csv", "--fee", fee, fails=4)["error"]["text"]


def test_one_nodes_refusal_does_not_stop_a_batch(under):
    pocket = under(POLICY)
    pocket.world.adopt("node0", DENYING)
    write_bills(9_000, 60_000)
    assert pocket("pay", "--batch", "bills.csv", *FEE)["outcome"] == "paid"


@pytest.fixture
def moved(under):
    """A client without a node, which has paid acme at its old address."""
    pocket = under(GROWING)
    add_acme(pocket.world, ACME)
    assert ACME in str(pocket("pay", "acme", "5_000sat", "--key", "first", *FEE)["payment"])
    add_acme(pocket.world, OTHER)
    return pocket


def test_a_client_without_a_node_refuses_a_moved_name_until_its_label_is_cleared(moved):
    for more in (["6_000sat"], ["6_000sat", "--dry-run"], ["--all"]):
        error = moved("pay", "acme", *more, *FEE, fails=2)["error"]
        assert error["code"] == "payee-name-taken"
        assert OTHER in error["text"] and f'`assent label {ACME} ""`' in error["text"]
    assert len(moved.payments()) == 1
    assert moved("pay", "acme", "5_000sat", "--key", "first", *FEE)["outcome"] == "already_paid"
    moved("label", ACME, "")
    assert OTHER in str(moved("pay", "acme", "6_000sat", *FEE)["payment"])
    assert moved("pay", ACME, "7_000sat", *FEE)["outcome"] == "paid"


@pytest.mark.parametrize("name", ["acme", "A C M E", "\u0430cme"])
def test_a_listed_name_on_another_address_is_paid_only_once_the_address_is_said_to_be_new(moved, name):
    Path("bills.csv").write_text(
        f"name,address,amount\n{name},{address(7)},6000sat\nbob,{address(8)},7000sat\n"
    )
    pay = ("pay", "--batch", "bills.csv", *FEE)
    for more in ([], ["--new-address", "bob"]):
        error = moved(*pay, *more, fails=2)["error"]
        assert error["code"] == "payee-name-taken"
        assert all(part in error["text"] for part in (OTHER, address(7), "--new-address acme"))
    assert moved(*pay, "--new-address", "acne", fails=2)["error"]["code"] == "unknown-payee"
    assert len(moved.payments()) == 1
    assert moved(*pay, "--new-address", "acme")["outcome"] == "paid"


def test_python_and_another_device_can_say_that_an_address_is_new(moved):
    with Wallet.open("client", passphrase="correct horse") as wallet:
        paid = wallet.pay([(ACME, 6_000, "acme")], key="next", fee="2sat/vB", new_address="acme")
    assert paid.outcome == "paid"
    from_another_device(moved, Payee(address(7), 6_000, "Acme", new_address=True))
    assert len(moved.payments()) == 3


def test_the_nodes_refuse_a_listed_name_that_the_client_has_let_through(moved, monkeypatch):
    monkeypatch.setattr("assent._client.payments.planning.screening.check_at_cluster", lambda *_, **__: None)
    error = moved("pay", f"bitcoin:{address(7)}?label=acme", "6_000sat", *FEE, fails=4)["error"]
    assert "payee-name-listed" in error["text"] and "--new-address" in error["text"]


def test_no_intent_is_signed_for_a_moved_name(moved):
    error = moved("intent", "make", "acme", "6_000sat", "--out", "bill", *PASS, fails=2)["error"]
    assert error["code"] == "payee-name-taken" and not Path("bill").exists()


def test_the_dashboard_refuses_a_moved_name(moved):
    said = in_dashboard(moved, "draft", to="acme", amount="6000 sat")
    assert (said.get("code"), len(moved.payments())) == ("payee-name-taken", 1)


def test_a_phone_is_refused_a_moved_name_and_told_no_command(moved):
    with pytest.raises(UsageError, match=OTHER) as raised:
        from_another_device(moved, Payee(ACME, 6_000, "Acme"))
    assert "`" not in str(raised.value) and len(moved.payments()) == 1
    from_another_device(moved, Payee(OTHER, 6_000, "Acme"))
    assert len(moved.payments()) == 2


def test_python_refuses_a_moved_name(moved):
    with Wallet.open("client", passphrase="correct horse") as wallet, pytest.raises(UsageError, match=OTHER):
        wallet.pay([(ACME, 6_000, "acme")], key="next", fee="2sat/vB")
    assert len(moved.payments()) == 1

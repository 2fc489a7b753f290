"""What the page may ask of a node and a client, and what it needs the passphrase for."""

import json

import pytest
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home
from worlds.spends import payment
from worlds.waiting import eventually

from assent.ui import acts, own_service, treasurer
from assent.ui.dashboard import Dashboard
from assent.ui.node_seat import NodeSeat
from assent.ui.notes import Notes
from assent.ui.passphrase import PROOF_LIFE_S, Passphrases
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.protocol.requests.subject import request_number

PASSPHRASE = "correct horse"

ASKS = """\
schema: 1
name: asks
network: regtest
limits:
  fee: {max: 10_000_000sat, max_share: unlimited, max_rate: 5000sat/vB}
  amount: {sent: unlimited}
  velocity: unlimited
tiers:
  - {name: any, when: {pays_only: anyone}, then: {ask: {match: true}}}
"""


class Page:
    def __init__(self, datadir):
        self.events = []
        self.dashboard = Dashboard(datadir, self.events.append)

    def __call__(self, act, **args):
        said = json.loads(json.dumps(self.dashboard.act({"act": act, **args})))
        assert not self.events
        return said.get("reply", said)

    def ask(self, do, secret="", **fields):
        return self("ask", request={"do": do, **fields}, secret=secret)

    def secret(self):
        return self("prove", passphrase=PASSPHRASE)["secret"]


@pytest.fixture(scope="module")
def asking(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("asking"), policy=ASKS)


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def node(asking):
    with asking.running():
        yield Page(asking.datadir)


@pytest.fixture
def pocket(home, monkeypatch, capsys):
    made = Pocket(home, monkeypatch, capsys)
    made.earn(100_000, 100_000)
    return made


@pytest.fixture
def client(home, pocket):
    return Page(DataDir(home.datadir.root.with_name("client"), "regtest"))


@pytest.mark.parametrize(
    "verb",
    [
        *("challenge", "session-challenge", "unlock", "lock", "client-line", "client-says", "wallet-call"),
        *(
            "give-grant",
            "use-addresses",
            "bundle-ask",
            "propose-members",
            "find-psbt",
            "",
            None,
        ),
    ],
)
def test_the_page_reaches_no_token_key_or_signing_verb_even_with_the_passphrase(node, verb):
    assert node.ask(verb, node.secret())["code"] == "not-in-dashboard"


def test_an_approval_needs_the_passphrase_and_the_number(node, asking):
    request_id = asking.world.request(asking.wallet, payment(asking.wallet, label="asked")).subject.request_id
    asking.world.run(ms=1_000)
    answer = {"id": request_id.hex(), "yes": True, "number": request_number(request_id)}
    assert node.ask("answer", **answer)["code"] == "passphrase-required"
    assert node.ask("answer", "guessed", **answer)["code"] == "passphrase-required"
    assert node.ask("answer", node.secret(), **answer, token="00" * 32)["code"] == "not-in-dashboard"
    assert "error" in node.ask("answer", node.secret(), **{**answer, "id": answer["id"][:16]})
    node.ask("answer", node.secret(), **{**answer, "number": ""})
    assert node.ask("find", prefix=answer["id"])["found"][0]["decision"] == "ask"
    assert node.ask("answer", node.secret(), **answer)["about"]["decision"] == "approve"


def test_sending_approves_no_other_request(node, asking):
    subject = asking.world.request(asking.wallet, payment(asking.wallet, label="own")).subject
    asking.world.run(ms=1_000)
    seat, (_, owner) = NodeSeat(asking.datadir), Passphrases(asking.datadir).prove(PASSPHRASE)

    def decision():
        return node.ask("find", prefix=subject.request_id.hex())["found"][0]["decision"]

    assert (seat.approve_own(bytes(32), owner, lambda: False), decision()) == ("", "ask")
    assert seat.approve_own(subject.psbt_id, owner, lambda: False) == subject.request_id.hex()
    assert decision() == "approve"


def test_a_treasurers_dashboard_locks_once_no_page_asks(asking, monkeypatch):
    desk = treasurer.Treasurer(asking.datadir, Notes(asking.datadir), print)
    desk.connect(Passphrases(asking.datadir).prove(PASSPHRASE)[1])
    desk.require_unlocked()
    monkeypatch.setattr(treasurer, "IDLE_S", -1)
    eventually(lambda: desk._keys is None)
    assert desk.condition().line == "locked"


def test_freezing_is_free_and_each_unfreezing_needs_the_passphrase_anew(node):
    secret = node.secret()
    assert node.ask("freeze")["frozen"]
    assert node.ask("thaw")["code"] == "passphrase-required"
    assert not node.ask("thaw", secret)["frozen"]
    assert node.ask("thaw", secret)["code"] == "passphrase-required"


def test_wrong_passphrases_are_slowed_down_and_a_proof_expires(asking):
    now = [0.0]
    passphrases = Passphrases(asking.datadir, clock=lambda: now[0])

    def code_of(action, text):
        with pytest.raises(ClusterError) as raised:
            action(text)
        assert text not in str(raised.value)
        return raised.value.code

    for pause_s in (1, 2, 4):
        assert code_of(passphrases.prove, "a guess") == "wrong-passphrase"
        now[0] += pause_s - 0.5
        assert code_of(passphrases.prove, PASSPHRASE) == "passphrase-paused"
        now[0] += 0.5
    proof, _ = passphrases.prove(PASSPHRASE)
    now[0] += PROOF_LIFE_S + 1
    assert code_of(passphrases.use, proof) == "passphrase-required"


@pytest.mark.parametrize(
    ("body", "code"),
    [
        ({"act": "words"}, "unknown-verb"),
        ({"act": "prove", "passphrase": [PASSPHRASE]}, "unknown-verb"),
        ({"act": "history", "wallet": "", "skip": -1}, "unknown-verb"),
        ({"act": "history", "wallet": "", "skip": 2**31}, "unknown-verb"),
        ({"act": "history", "wallet": "", "query": "x" * 401}, "unknown-verb"),
        ({"act": "history", "wallet": "", "direction": "up"}, "unknown-verb"),
        ({"act": "prove", "passphrase": "x" * 8_193}, "unknown-verb"),
        ({"act": "balances", "wallet": "", "days": -1}, "unknown-verb"),
        ({"act": "balances", "wallet": "", "days": 10_001}, "unknown-verb"),
        ({"act": "payment", "wallet": "", "payment": "abcdef01"}, "unknown-verb"),
        ({"act": "draft-cancel", "wallet": "", "payment": ""}, "unknown-verb"),
        ({"act": "draft-bump", "wallet": "", "payment": "abcdef01"}, "unknown-verb"),
        ({"act": "draft", "wallet": "", "to": MINER, "amount": "5000 sat", "within": 0}, "unknown-verb"),
        ({"act": PASSPHRASE}, "unknown-verb"),
        ({"act": "export-books", "wallet": "", "last": "9999-12-31"}, "invalid-period"),
        ({"act": "history", "wallet": "", "first": "1969-12-31"}, "invalid-period"),
        (
            {"act": "export-books", "wallet": "", "first": "2026-02-02", "last": "2026-02-01"},
            "invalid-period",
        ),
        ({"act": "holdings", "wallet": "other", "fresh": True}, "unknown-wallet"),
        ({"act": "draft", "wallet": "", "to": MINER, "amount": "500.000 sat"}, "invalid-amount"),
        ({"act": "payment-link", "wallet": "", "index": 5_000}, "invalid-field"),
        ({"act": "node-policies", "wallet": ""}, "not-in-dashboard"),
        ({"act": "ask", "request": {"do": "freeze"}}, "not-in-dashboard"),
    ],
)
def test_bad_input_gets_a_code(client, body, code):
    said = client(**body)
    assert said["code"] == code
    assert PASSPHRASE not in said["error"]


def test_without_a_wallet_service_a_payment_is_sent_from_here_and_only_once(client, pocket):
    order = {"wallet": "", "to": MINER, "amount": "5000 sat", "name": "Landlord", "note": "January"}
    draft = client("draft", **order)
    assert client("pay", spend=draft["spend"])["code"] == "passphrase-required"
    assert client("pay", spend="another", secret=client.secret())["code"] == "stale-draft"
    assert not pocket("payments")["payments"]
    paid = client("pay", spend=draft["spend"], secret=client.secret())
    eventually(lambda: client("payment", wallet="", payment=paid["payment"])["status"] == "broadcast")
    assert [txid[::-1].hex() for txid in pocket.node.pool] == [draft["txid"]]
    assert client("pay", spend=draft["spend"], secret=client.secret())["code"] == "stale-draft"
    repeat = client("draft", **order)
    assert (repeat["earlier"]["id"], "payments" in repeat) == (paid["payment"], False)
    assert pocket("pay", MINER, "5000sat")["outcome"] == "already_paid"
    assert client("payees", wallet="")["payees"][0]["name"] == "Landlord"


def test_the_clients_owner_speeds_up_a_payment_from_the_terminal(client, pocket):
    paid = pocket("pay", MINER, "6000sat", "--fee", "2sat/vB", "--wait", "0s")
    shown = client("payment", wallet="", payment=paid["payment"]["id"])
    assert shown["can_bump"] and shown["can_cancel"]
    draft = client("draft-bump", wallet="", payment=shown["id"])
    assert draft["fee_sats"] > draft["earlier_fee_sats"] == paid["fee_sats"]
    client("pay", spend=draft["spend"], secret=client.secret())
    eventually(lambda: [txid[::-1].hex() for txid in list(pocket.node.pool)] == [draft["txid"]])


def test_a_draft_whose_coins_are_gone_pays_nothing(client, pocket):
    draft = client("draft", wallet="", to=MINER, amount="150000 sat")
    pocket("pay", MINER, "7000sat", "--wait", "0s")
    assert client("pay", spend=draft["spend"], secret=client.secret())["code"] == "stale-draft"
    assert len(pocket.node.pool) == 1


def test_a_draft_for_another_payee_is_not_offered(client, monkeypatch):
    draft_payment = own_service.DeviceInstructions.draft_payment

    def other_amount(self, wallet, device, wish):
        [payee] = wish.payees
        return draft_payment(self, wallet, device, type(wish)((type(payee)(payee.to, payee.sats + 1),)))

    monkeypatch.setattr(own_service.DeviceInstructions, "draft_payment", other_amount)
    assert client("draft", wallet="", to=MINER, amount="8000 sat")["code"] == "draft-mismatch"


def test_an_internal_error_shows_nothing_that_was_typed(asking, monkeypatch):
    def fail(self, passphrase):
        raise RuntimeError(passphrase)

    monkeypatch.setattr(Passphrases, "prove", fail)
    with asking.running():
        page = Page(asking.datadir)
    said = page.dashboard.act({"act": "prove", "passphrase": PASSPHRASE})
    assert said["code"] == "bug"
    assert PASSPHRASE not in f"{said} {[event.describe() for event in page.events]}"


def test_no_repr_has_the_passphrase_or_a_proof(asking):
    passphrases = Passphrases(asking.datadir)
    proof, owner = passphrases.prove(PASSPHRASE)
    shown = repr([acts.Prove(PASSPHRASE), acts.Pay("", proof), passphrases, owner])
    assert PASSPHRASE not in shown and proof not in shown


@pytest.mark.parametrize(("wrong_tries", "is_right_between", "pause_s"), [(12, False, 300), (3, True, 1)])
def test_the_pause_has_a_limit_and_the_right_passphrase_resets_it(
    asking, wrong_tries, is_right_between, pause_s
):
    now = [0.0]
    passphrases = Passphrases(asking.datadir, clock=lambda: now[0])
    for _ in range(wrong_tries):
        now[0] += 10_000
        if is_right_between:
            passphrases.prove(PASSPHRASE)
        with pytest.raises(ClusterError) as raised:
            passphrases.prove("a guess")
        assert str(asking.datadir.path) not in str(raised.value)
    with pytest.raises(ClusterError) as raised:
        passphrases.prove("a guess")
    assert raised.value.facts == {"wait_s": pause_s}


def test_tries_do_not_run_side_by_side(asking, monkeypatch):
    passphrases, held = Passphrases(asking.datadir), []
    monkeypatch.setattr(
        "assent.ui.passphrase.UnlockedKeys", lambda *_: held.append(passphrases._trying.locked())
    )
    passphrases.prove(PASSPHRASE)
    assert held == [True]


def test_the_keys_of_an_unused_proof_are_dropped(asking, monkeypatch):
    monkeypatch.setattr("assent.ui.passphrase.PROOF_LIFE_S", 0)
    passphrases = Passphrases(asking.datadir)
    passphrases.prove(PASSPHRASE)
    eventually(lambda: not passphrases._proofs)


@pytest.mark.parametrize("again", [False, True])
def test_two_tabs_with_the_same_draft_pay_once(client, pocket, again):
    order = {"wallet": "", "to": MINER, "amount": f"{9000 + again} sat", "again": again}
    first, second = client("draft", **order), client("draft", **order)
    paid = client("pay", spend=first["spend"], secret=client.secret())
    eventually(lambda: client("payment", wallet="", payment=paid["payment"])["status"] == "broadcast")
    client("pay", spend=second["spend"], secret=client.secret())
    payments = pocket("payments")["payments"]
    assert [one["id"] for one in payments if one["outputs"][0]["sats"] == 9000 + again] == [paid["payment"]]


def test_a_period_that_ends_before_it_starts_names_its_field(client):
    assert client("history", wallet="", first="2026-02-02", last="2026-02-01")["field"] == "last"

# tier: all
"""`assent token`, and the other commands on a client that has tokens."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest
from profiles.shipped import CONFIGS
from worlds.homely import PASS, Home
from worlds.paper_money import Pocket, a_home

from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.payments.authority import Authority
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.programs.accepting import Accepted, Submission, accept
from assent._client.payments.programs.queued import draft_next
from assent._client.syncing.state import KnownWallet, synced_wallet
from assent._client.tokens.tokens import TokenStore
from assent.cli.commands import run
from assent.events import ignore
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.records.client.payments import Origin, PaymentKind
from cluster.protocol.records.client.tokens import Scope
from taproot import Network, script_to_address

CLIENT = DataDir(Path("client"), "regtest")
PAYEE = bytes.fromhex("0014") + bytes(range(20))
WHO_CAN = ("policy", "who-can", *[str(CONFIGS / "solo.yaml")] * 3, "--roles", "a,b,c", "--stolen", "a")


@pytest.fixture(scope="module")
def home(tmp_path_factory) -> Home:
    return a_home(tmp_path_factory.mktemp("token-cli"))


@pytest.fixture
def pocket(home, tmp_path, monkeypatch, capsys) -> Pocket:
    """A client in a directory of its own."""
    pocket = Pocket(home, monkeypatch, capsys)
    shutil.copytree(".", tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path)
    return pocket


def create(pocket: Pocket, name: str, scopes: str = "pay", *more: str, fails: int = 0):
    return pocket("token", "create", name, "--scope", scopes, *more, *PASS, fails=fails)


def test_stdout_has_only_the_token(home, pocket, capsys):
    words = ["token", "create", "shop", "--scope", "pay, read", "--scope", "read", "--max-unsigned", "5"]
    assert run([*words, "--datadir", "client", *PASS]) == 0
    out, err = capsys.readouterr()
    text = out.removesuffix("\n")
    record = TokenStore(CLIENT, home.world.keys["client"]).authenticate(text)
    assert (record.scopes, record.max_unsigned, record.max_queued) == ((Scope.READ, Scope.PAY), 5, 20_000)
    assert "assent policy who-can" in err
    assert run(["token", "list", "--datadir", "client"]) == 0
    listed = capsys.readouterr().out
    assert listed.splitlines()[1].split()[:3] == ["shop", record.id.hex()[:8], "read,pay"]
    assert text[-64:] not in err + listed + json.dumps(pocket("token", "list"))


def test_a_token_is_listed_from_creation_to_revocation(pocket):
    (wallet,) = (entry["name"] for entry in pocket("wallets")["wallets"])
    made = dict(create(pocket, "shop", "receive", "--wallet", wallet))
    del made["token"]
    assert (made["wallet"], made["revoked_ms"]) == (wallet, None)
    assert pocket("token", "list") == {"tokens": [made]}
    assert pocket("token", "revoke", "shop")["is_new"]
    assert not pocket("token", "revoke", made["id"][:8])["is_new"]
    assert pocket("token", "list")["tokens"][0]["revoked_ms"] >= made["created_ms"]


def test_mistakes_are_refused_before_the_passphrase_is_read(pocket):
    create(pocket, "shop")
    Path("pass").unlink()
    assert create(pocket, "shop", fails=2)["error"]["code"] == "token-exists"
    assert create(pocket, "new", "read,admin", fails=2)["error"]["code"] == "invalid-scope"
    assert create(pocket, "new", "pay", "--wallet", "absent", fails=3)["error"]["code"] == "unknown-wallet"
    assert pocket("token", "revoke", "absent", fails=2)["error"]["code"] == "unknown-token"


def test_an_unlocked_terminal_does_not_replace_the_passphrase(home, pocket, monkeypatch):
    monkeypatch.setattr("assent.cli.common.client.terminal_keys", lambda *_: home.world.keys["client"])
    words = ("token", "create", "shop", "--scope", "pay")
    assert pocket(*words, fails=2)["error"]["code"] == "passphrase-required"
    assert pocket(*words, "--passphrase-file", "bad", fails=7)["error"]["code"] == "wrong-passphrase"
    assert pocket("token", "list") == {"tokens": []}


def test_the_client_is_found_beside_its_node(pocket, capsys):
    assert run(["token", "list", "--datadir", "node0", "--json"]) == 3
    assert json.loads(capsys.readouterr().out)["error"]["code"] == "wrong-role"
    shutil.move("client", "node0/client")
    assert run(["token", "create", "shop", "--scope", "read", "--datadir", "node0", *PASS]) == 0
    assert run(["token", "revoke", "shop", "--datadir", "node0"]) == 0


def test_who_can_names_the_tokens_that_can_pay(pocket, capsys):
    assert pocket(*WHO_CAN)["stolen_token"]["client"] is None
    for name, scopes in (("payouts", "pay"), ("books", "read"), ("old", "pay")):
        create(pocket, name, scopes)
    pocket("token", "revoke", "old")
    report = pocket(*WHO_CAN)["stolen_token"]
    assert (report["client"], report["tokens"], report["unchecked"]) == ("client", ["payouts"], [])
    day = {"window": "24h", "to_strangers_sats": 750_000, "to_anyone_sats": 750_000, "fees_sats": 150_000}
    assert report["losses"][0] == day
    assert run([*WHO_CAN, "--datadir", "client"]) == 0
    text = " ".join(capsys.readouterr().out.split())
    assert "in 24h: to strangers: 750_000; with listed payees: 750_000; burnt in fees: 150_000" in text
    assert "of client: payouts." in text


def submit(pocket: Pocket, text: str, key: str, *, drafts: bool = False) -> str:
    """Queue a payment as the HTTP API does, and return its id."""
    keys, cluster_id = pocket.home.world.keys["client"], pocket.home.world.roster.cluster_id
    token = TokenStore(CLIENT, keys).authenticate(text)
    order = Order(PaymentKind.PAY, (output_of(PAYEE, 10_000),), Fee(2_000), key=key, origin=Origin.TOKEN)
    with opened(CLIENT) as party:
        known = KnownWallet.of(wallet_of(wallets_of_client(party), ""))
        with synced_wallet(ignore, CLIENT, known, party) as wallet:
            authority = Authority(keys.identity(), cluster_id, known.wallet.wallet_id)
            (accepted,) = accept(wallet, authority, [Submission(order, token)])
            assert isinstance(accepted, Accepted)
            if drafts:
                assert not draft_next(wallet, authority, [bytes.fromhex(accepted.payment.id)])
    return accepted.payment.id


def pay_now(pocket: Pocket, key: str) -> None:
    address = script_to_address(PAYEE, Network.REGTEST)
    pocket("pay", address, "10_000sat", "--key", key, "--wait", "0s")


def test_revoking_reports_what_was_withdrawn_and_what_stands(pocket, capsys):
    pocket.earn(100_000, 100_000, 100_000, 100_000)
    stolen, other = (create(pocket, name)["token"] for name in ("stolen", "other"))
    submit(pocket, stolen, "mined")
    pay_now(pocket, "mined")
    pocket.node.confirm()
    signed = submit(pocket, stolen, "signed")
    pay_now(pocket, "signed")
    submit(pocket, stolen, "given up")
    pocket("cancel", "given up")
    submit(pocket, stolen, "drafted", drafts=True)
    submit(pocket, stolen, "queued")
    submit(pocket, other, "not its own")
    pocket.node.away = True
    report = pocket("token", "revoke", "stolen")
    assert [(p["key"], p["status"], p["can_be_mined"]) for p in report["withdrawn"]] == [
        ("drafted", "withdrawn", True),
        ("queued", "withdrawn", False),
    ]
    assert [(p["id"], p["status"], p["sats"]) for p in report["signed"]] == [(signed, "broadcast", 10_000)]
    pocket.node.away = False
    assert pocket("payments", "not its own")["payment"]["status"] == "queued"
    assert pocket("token", "revoke", "stolen") == {**report, "is_new": False}
    assert run(["token", "revoke", "stolen", "--datadir", "client"]) == 0
    assert signed[:12] in capsys.readouterr().out
    pocket("cancel", signed[:12], "--wallet", report["signed"][0]["wallet"], "--wait", "0s")


def test_a_damaged_wallet_database_does_not_prevent_a_revocation(pocket):
    create(pocket, "shop")
    CLIENT.coins_file(pocket.wallet.wallet_id).write_bytes(b"damaged" * 1_000)
    assert "is revoked" in pocket("token", "revoke", "shop", fails=3)["error"]["text"]
    assert pocket("token", "list")["tokens"][0]["revoked_ms"]


def test_other_commands_read_the_records_of_programs(pocket, capsys):
    def audited() -> list[object]:
        run(["audit", "--json", str(CLIENT.database)])
        rules = json.loads(capsys.readouterr().out)["rules"]
        return [(rule["findings"], rule["not_proven"]) for rule in rules]

    before = audited()
    pocket.earn(100_000)
    submit(pocket, create(pocket, "shop")["token"], "order-1")
    pocket("receive", "--key", "order-1")
    pocket("token", "revoke", "shop")
    with opened(CLIENT) as party:
        assert {"token", "token-revoked", "payment-queued", "address-key"} <= {r.kind for r in party.records}
    assert [p["key"] for p in pocket("payments")["payments"]] == ["order-1"]
    pocket("backup", "show")
    pocket("rescan")
    assert pocket("doctor") == {"found": [], "reminders": []}
    assert audited() == before

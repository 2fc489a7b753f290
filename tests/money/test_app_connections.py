"""Connections of apps: their links, their life as tokens, and their limits against real members."""

import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import parse_qs, urlsplit

import pytest
from msgspec.structs import replace
from profiles.shipped import CONFIGS
from worlds.channel_client import Purse, lay_down
from worlds.homely import PASS
from worlds.paper_queue import submission
from worlds.ports import free_port

from assent import Wallet
from assent._client.payment_state.ledger import Ledger
from assent._client.payments.authority import Authority
from assent._client.payments.programs.accepting import accept
from assent._client.payments.results.counting import count_payments
from assent._client.settings.service_config import parse_service_config, service_file
from assent._client.tokens.connections import Connections
from assent._client.tokens.tokens import TokenStore, read_tokens, reissue_tokens
from assent.events import ignore
from assent.http.public.server import ValidLinks, serving_public
from cluster.errors import AuthenticationError, UsageError
from cluster.features.channels.protocol.clients.payments import Progress
from cluster.features.channels.protocol.members.orders import Refused
from cluster.io.storage.files import write_private
from cluster.process.party import opened
from cluster.protocol.keys.seed import IdentityKey
from curve import SecretScalar

OVER, HOUR_MS = "daily-sum-exceeded", 3_600_000
REAL_TIME = {"sleep": time.sleep, "monotonic": time.monotonic}


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("app-connections")
    with pytest.MonkeyPatch.context() as patch:
        return lay_down(root, patch), root


@pytest.fixture
def purse(made, monkeypatch, capsys):
    made[0].lie, made[0].peer.network.is_holding = None, False
    purse = Purse(*made, monkeypatch, capsys)
    write_private(service_file(purse.datadir), b"public: {url: 'https://news.example'}\n")
    return purse


def create(purse, *words, name="app", fails=0):
    return purse("token", "create", name, "--nwc", *words, *PASS, fails=fails)


def live(purse):
    return list(Connections(purse.datadir, purse.keys).live().values())


def paying(purse, daily="1000sat", *words, name="app"):
    create(purse, "--scope", "pay", "--daily", daily, *words, name=name)
    return live(purse)[-1].record


def pay(purse, token, *amounts_sats):
    texts = [purse.cluster.peer_invoice(1000 * sats)[0] for sats in amounts_sats]
    return [getattr(r, "code", "stored") for r in purse.queue({text[-40:]: text for text in texts}, token)]


def left(purse):
    return purse("token", "list")["tokens"][-1]["left_today_sats"]


def left_after(purse, clock_hours, chain_hours):
    now_ms = purse.cluster.now.wall_ms
    with purse.opened() as (_, wallet):
        wallet.ledger.store_synced((now_ms + chain_hours * HOUR_MS) // 1000)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Ledger, "now_ms", lambda _: now_ms + clock_hours * HOUR_MS)
        return left(purse)


def is_idle(wallet):
    return not any(count_payments(wallet).by_status.values())


def test_a_link_cannot_pay_by_default_and_its_secrets_are_in_no_file(purse):
    made = create(purse)
    [connection], link = live(purse), urlsplit(made["link"])
    query = parse_qs(link.query)
    secret = bytes.fromhex(query["secret"][0])
    assert (link.scheme, link.netloc) == ("nostr+walletconnect", connection.wallet_public.hex())
    assert query["relay"] == [f"wss://news.example/nwc/{connection.ticket}"]
    assert SecretScalar.from_bytes(secret).point().xonly() == connection.app_key
    assert (made["scopes"], made["wallet"], made["daily_sats"]) == (["read", "receive"], "channels", None)
    assert pay(purse, connection.record, 1) == ["not-for-connection"]
    stored = b"".join(path.read_bytes() for path in Path("client").rglob("*") if path.is_file())
    stored += (repr(connection) + purse.said).encode()
    for hidden in (secret, bytes.fromhex(connection.ticket)):
        assert hidden not in stored and hidden.hex().encode() not in stored


def test_the_code_scans_and_is_drawn_only_on_a_terminal(purse, monkeypatch, tmp_path):
    pytest.importorskip("cv2")
    from worlds import pixels

    def scanned(text):
        lines = [line for line in text.splitlines() if line and set(line) <= set(" ▀▄█")]
        rows = [[char not in light for char in line] for line in lines for light in ("▀█", "▄█")]
        return pixels.zbar(pixels.saved(tmp_path, [pixels.picture(rows, border=0)])).strip()

    made = create(purse)
    assert scanned(made["qr"]) == made["link"]
    purse.printed("token", "create", "logged", "--nwc", *PASS)
    assert "█" not in purse.said
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    link = purse.printed("token", "create", "seen", "--nwc", *PASS)
    assert scanned(purse.said) == link.strip()


def test_what_cannot_work_is_refused_before_the_passphrase(purse, monkeypatch):
    monkeypatch.delattr("assent.cli.common.call.Call.unlock")
    for words, exit_code, code in (
        ("--nwc --wallet vault", 3, "no-channel-wallet"),
        ("--nwc --scope metrics", 2, "invalid-scope"),
        ("--nwc --daily 5sat", 2, "invalid-scope"),
        ("--nwc --scope pay --daily 5", 2, "invalid-amount"),
        ("--nwc --scope pay --daily=", 2, "invalid-amount"),
        ("--scope pay --daily 5sat", 2, "invalid-token-limit"),
    ):
        assert (
            purse("token", "create", "app", *words.split(), *PASS, fails=exit_code)["error"]["code"] == code
        )
    purse.printed("token", "create", "app", fails=2)
    service_file(purse.datadir).unlink()
    assert create(purse, fails=3)["error"]["code"] == "no-public-listener"
    assert purse("token", "list")["tokens"] == []


def test_python_connects_an_app(purse):
    with purse.opened() as (_, opened_wallet):
        wallet = Wallet(purse.datadir, opened_wallet.known, purse.keys, ignore)
    for bad in ({"daily_sats": 0}, {"daily_sats": 2**64}, {"max_fee_sats": -1}):
        with pytest.raises(UsageError):
            wallet.connect_app("app", scopes=["pay"], **bad)
    link = wallet.connect_app("app", scopes=["pay"])
    assert live(purse)[0].ticket in link
    assert "10,000 of 10,000 sat left today" in purse.printed("token", "list")


def test_a_link_opens_nothing_of_the_http_api(purse):
    made = create(purse)
    [connection] = live(purse)
    secrets = made["link"][-64:], connection.app_key.hex(), "0" * 64
    for text in (made["link"], *(f"assent_{made['id']}_{secret}" for secret in secrets)):
        with pytest.raises(AuthenticationError):
            TokenStore(purse.datadir, purse.keys).authenticate(text)
    assert connection.record.secret_hash == bytes(32)  # so a reader that knows no connections accepts no text


def test_a_revoked_or_expired_connection_is_gone_by_the_next_lookup(purse, monkeypatch):
    store, link = Connections(purse.datadir, purse.keys), create(purse)["link"]
    create(purse, "--expires", "1h", name="brief")
    purse("token", "create", "plain", "--scope", "pay", *PASS)
    assert len(store.live()) == len(store.live_at_once()) == 2
    assert purse("token", "revoke", link[:-64] + "0" * 64, fails=2)["error"]["code"] == "unknown-token"
    assert purse("token", "revoke", link)["name"] == "app"
    assert store.live_at_once() is None
    assert [each.record.name for each in store.live().values()] == ["brief"]
    monkeypatch.setattr("assent._client.tokens.tokens._now_ms", lambda: purse.cluster.now.wall_ms + HOUR_MS)
    assert store.live_at_once() == {}


def test_a_new_connection_of_the_same_name_inherits_nothing(purse):
    token, [old] = paying(purse), live(purse)
    pay(purse, token, 500)
    assert len(purse("token", "revoke", "app")["withdrawn"]) == 1
    paying(purse)
    [new] = live(purse)
    assert not {old.ticket, old.app_key, old.wallet_public} & {new.ticket, new.app_key, new.wallet_public}
    assert (left(purse), pay(purse, token, 1)) == (1000, ["token-revoked"])


def test_neither_an_older_log_nor_an_added_record_brings_a_link_back(purse, tmp_path):
    token = paying(purse)
    shutil.copytree("client", tmp_path / "old", ignore=shutil.ignore_patterns("tokens.stamp"))
    purse("token", "revoke", "app")
    shutil.copytree(tmp_path / "old", "client", dirs_exist_ok=True)
    with opened(purse.datadir) as party:
        party.append_records(replace(token, id=bytes(16), app=(bytes(32), 9, 9)))
    assert live(purse) == []


def test_the_service_names_a_link_that_a_restored_directory_has_revived(purse, tmp_path):
    create(purse)
    shutil.copytree("client", tmp_path / "old")
    purse("token", "revoke", "app")
    shutil.copytree(tmp_path / "old", "client", dirs_exist_ok=True)
    config = parse_service_config(
        f"public: {{url: 'https://news.example', listen: {free_port()}}}", ""
    ).public
    told, purse.keys.macaroon_key = [], lambda: bytes(32)
    with serving_public(told.append, purse.datadir, purse.keys, config, None):
        assert ValidLinks(("app",)) in told


def test_a_new_seed_phrase_revokes_connections_and_keeps_other_tokens(purse):
    create(purse)
    purse("token", "create", "plain", "--scope", "pay", *PASS)
    identity = IdentityKey(bytes(32))
    with opened(purse.datadir) as party:
        for _ in range(2):
            reissue_tokens(party, SimpleNamespace(identity=lambda: identity))
        assert [token.revoked_ms is None for token in read_tokens(party, identity.public)] == [False, True]


def test_a_connection_pays_only_through_the_channels_of_its_wallet(purse):
    token = paying(purse)
    assert pay(purse, replace(token, wallet_id=bytes(32)), 1) == ["not-for-connection"]
    with purse.opened() as (client, wallet):
        [refusal] = accept(wallet, Authority.of(client, wallet.ledger.wallet_id), [submission(1, token)])
    assert refusal.code == "not-for-connection"


@pytest.mark.parametrize(
    ("cap", "sats", "charged"), [("20sat", 10, 15), ("20sat", 5000, 5020), ("0", 10, 10)]
)
def test_an_order_has_the_lower_of_the_usual_fee_cap_and_the_connections(purse, cap, sats, charged):
    pay(purse, paying(purse, "9000sat", "--max-fee", cap), sats)
    assert left(purse) == 9000 - charged


def test_one_commit_cannot_pass_the_daily_sum_and_a_repeat_is_free(purse):
    token, first = paying(purse), {"a": purse.cluster.peer_invoice(95_000)[0]}
    purse.queue([*first.items()] * 2, token)
    assert pay(purse, token, 445, 446, 445, 1) == ["stored", OVER, "stored", OVER]
    purse.lose_database()
    assert not purse.queue(first, token)[0].is_new
    assert (left(purse), pay(purse, token, 1)) == (0, [OVER])
    assert pay(purse, paying(purse, name="other"), 990) == ["stored"]


def test_concurrent_payments_cannot_pass_the_daily_sum(purse, monkeypatch):
    token, orders = paying(purse), [{f"k{n}": purse.cluster.peer_invoice(300_000)[0]} for n in range(8)]
    left(purse)
    for name, function in REAL_TIME.items():
        monkeypatch.setattr(f"time.{name}", function)
    with ThreadPoolExecutor(8) as threads:
        results = list(threads.map(lambda order: purse.queue(order, token)[0], orders))
    assert [getattr(result, "code", "") for result in results].count(OVER) == 5


def test_a_paid_payment_counts_at_its_cost_for_a_day_whatever_the_clock_does(purse):
    pay(purse, paying(purse), 400)
    purse.serve(is_idle)
    purse.lose_database()
    hours = (0, 0), (23, 23), (-48, 0), (480, 0), (0, 480), (25, 25)
    assert [left_after(purse, *each) for each in hours] == [600] * 5 + [1000]


def test_neither_days_nor_a_cancellation_nor_the_hosts_word_free_a_held_payment(purse, monkeypatch):
    cluster, failed = (
        purse.cluster,
        {"progress": Progress.ENDED, "trouble": Refused("payment-no-route", "no")},
    )
    cluster.peer.network.is_holding = True
    purse.queue({"held": cluster.peer_invoice(400_000)[0]}, paying(purse))
    purse.serve(lambda _: cluster.peer.network.held)
    cluster.lie = lambda news: replace(news, payments=tuple(replace(p, **failed) for p in news.payments))
    purse("cancel", "held", "--wait", "2s", fails=5)
    assert left_after(purse, 72, 72) == 595
    cluster.lie = None
    cluster.peer.release()
    monkeypatch.setattr(Ledger, "now_ms", lambda _: cluster.now.wall_ms + 72 * HOUR_MS)
    purse.serve(is_idle)
    assert [left_after(purse, hours, hours) for hours in (95, 97)] == [600, 1000]


def test_a_proven_failure_or_an_unsent_withdrawal_gives_everything_back(purse):
    token, bill = paying(purse), purse("invoice", "create", "400sat")["invoice"]
    purse.queue({"fails": bill, "unsent": purse.cluster.peer_invoice(100_000)[0]}, token)
    purse("cancel", "unsent")
    assert left(purse) == 595
    purse.serve(is_idle)
    assert left(purse) == 1000
    purse.queue({"retry": bill}, token)
    assert left(purse) == 595


def test_a_damaged_wallet_database_does_not_hide_the_tokens(purse):
    pay(purse, paying(purse), 1)
    for file in Path("client/regtest").glob("coins-*"):
        file.write_bytes(b"damaged" * 1000)
    assert left(purse) is None


def test_who_can_bounds_links_by_their_sums_and_by_the_policies(purse):
    words = "policy", "who-can", *[str(CONFIGS / "channels.yaml")] * 3, "--roles", "a,b,c", "--stolen", "a"
    paying(purse), paying(purse, "500sat", name="second"), create(purse, name="reader")
    report = purse(*words)["stolen_token"]
    assert (report["tokens"], [each["name"] for each in report["connections"]]) == ([], ["app", "second"])
    assert [loss["total_sats"] for loss in report["connection_losses"]] == [1500, 10_500]
    assert report["machine_losses"][0]["to_anyone_sats"] >= report["losses"][0]["to_anyone_sats"]
    paying(purse, "1 BTC", name="wide")
    assert 200_000 <= purse(*words)["stolen_token"]["connection_losses"][0]["total_sats"] <= 300_000


def test_who_can_gives_the_thief_of_a_denied_clients_machine_nothing(purse, tmp_path):
    policy = tmp_path / "policy.yaml"
    policy.write_text(
        (CONFIGS / "channels.yaml").read_text() + "deny: [{name: web, when: {asked_by: [client]}}]\n"
    )
    report = purse("policy", "who-can", *[str(policy)] * 3, "--roles", "a,b,c", "--stolen", "a")
    assert {loss["to_anyone_sats"] for loss in report["stolen_token"]["machine_losses"]} == {0}


def test_a_sum_that_cannot_renew_names_the_chain_backend(purse):
    pay(purse, token := paying(purse), 600)
    purse.serve(is_idle)
    for chain_hours in (None, -30, 0):
        if chain_hours is not None:
            left_after(purse, 0, chain_hours)
        [refusal] = purse.queue({"more": purse.cluster.peer_invoice(600_000)[0]}, token)
        for text in (str(refusal), purse.printed("token", "list") + purse.said):
            assert ("`assent chain use URL`" in text) == (chain_hours != 0)

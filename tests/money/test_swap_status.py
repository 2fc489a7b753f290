# tier: all
"""A provider's status is shown wherever a swap is, and decides nothing."""

import json
import shutil
import socket
import ssl
from pathlib import Path

import pytest
from money.test_from_a_phone import Counter
from money.test_invoices import fresh, home, mined, pocket, provider, says, shop  # noqa: F401
from money.test_swap_witnesses import as_release_2, listed, locked, printed, serve
from worlds.certificates import certificate
from worlds.provider import Provider
from worlds.socks import proxy
from worlds.stripped import copy_of, replace_log, strip

from assent._client.backups.swaps import clients_swaps, give_client
from chain.source import ChainTx
from cluster.errors import NoQuorum
from cluster.io.storage.datadir import DataDir
from cluster.protocol.requests.service.wallet_payloads import GetOverview

# ruff: noqa: F811 -- fixtures


ONION = f"{'a' * 56}.onion"


@pytest.fixture(autouse=True)
def _patient(monkeypatch):
    monkeypatch.setattr("assent._client.lightning.status.STATUS_WAIT_S", 60)


@pytest.mark.parametrize("status", ["invoice.failedToPay", "transaction.lockupFailed", "swap.expired"])
def test_a_failure_is_shown_with_the_way_to_the_refund(pocket, provider, status):
    text, _ = locked(pocket, provider)
    assert "no receipt yet; the provider reports “invoice.set”" in pocket.said
    provider.says("1", status, failureReason="no route")
    swap = listed(pocket)
    assert (swap["state"], swap["provider_swap_id"], swap["provider_status"]) == ("locked", "1", status)
    assert (swap["provider_reports_failure"], swap["provider_failure_reason"]) == (True, "no route")
    for words in (("pay", text), ("swap", "list"), ("swap", "show", swap["id"])):
        said = printed(pocket, *words)
        assert f"the provider reports failure, “{status}”: “no route” (unverified)" in said
        assert (
            f"`assent swap refund {swap['id']}` takes the coins back from block 21 on (in about 3 hours)"
            in said
        )
        assert "no receipt yet" not in said
    pocket("pay", text, fails=5)
    for _ in range(19):
        pocket.node.confirm()
    assert "takes the coins back now" in printed(pocket, "swap", "list")


def test_a_providers_word_decides_neither_paid_nor_refunded(pocket, provider):
    text, lockup = locked(pocket, provider)
    for status in ("transaction.claimed", "transaction.refunded", "paid", "invoice.failedToPay"):
        provider.says("1", status, preimage="00" * 32)
        swap = listed(pocket)
        assert (swap["state"], swap["preimage"], swap["provider_status"]) == ("locked", None, status)
    pocket.node.confirm(ChainTx.read(provider.claim(lockup, shop)))
    provider.asked.clear()
    assert pocket("pay", text)["state"] == "paid"
    assert "failure" not in printed(pocket, "swap", "list")
    assert provider.asked == []


def test_a_waiting_payment_asks_once_per_interval(pocket, provider, monkeypatch):
    monkeypatch.setattr("assent._client.lightning.payment.POLL_S", 10**6)
    locked(pocket, provider)
    assert provider.asked == ["/v2/swap/1"]


def test_the_id_is_stored_before_the_nodes_are_asked(pocket, provider):
    pocket.fault = NoQuorum("away")
    pocket("pay", fresh(), "--provider", provider.url, fails=NoQuorum.exit_code)
    assert listed(pocket)["provider_swap_id"] == "1"


def test_no_coins_are_locked_in_an_offer_that_the_provider_gave_up(pocket, provider):
    text = fresh()
    offer = pocket("swap", "offer", text, "--provider", provider.url)
    provider.says("1", "swap.expired")
    pocket("pay", text, fails=4)
    assert pocket.asked == 0
    assert offer["address"] not in printed(pocket, "swap", "show", offer["id"])


def test_an_id_that_is_unsafe_in_a_url_is_not_used(pocket, provider):
    for swap_id in (
        "../x",
        "..",
        "a/b",
        "a?b",
        "a#b",
        "a%2f",
        "a b",
        "a\r\nb: c",
        "a\n",
        "é",
        "a" * 129,
        "",
        7,
        None,
    ):
        provider.answer = says(id=swap_id)
        assert pocket("swap", "offer", fresh(), "--provider", provider.url)["provider_swap_id"] is None
    pocket("swap", "list")
    assert provider.asked == []


def test_a_hostile_answer_stays_bounded_text(pocket, provider):
    locked(pocket, provider)
    noise = "\x1b[2J\nreceipt  00\u202e" * 1_000
    for answer in (
        (200, json.dumps({"status": noise, "failureReason": noise}).encode()),
        (500, json.dumps({"error": noise}).encode()),
        (200, b'{"status": "swap.expired", "failureReason": {"a": 1}}'),
        (200, b'{"status": "\\ud800"}'),
        (200, b'{"status": "\xff"}'),
        (200, b'{"status": 7}'),
        (200, b'{"status": "a", "failureReason": ' + b"[" * 100_000),
        (200, b" " * 2**20),
        (302, b"<html>"),
    ):
        provider.statuses["1"] = answer
        lines = printed(pocket, "swap", "list").splitlines()
        assert " locked " in lines[0]
        assert all(line.isprintable() and len(line) < 800 for line in lines), lines
        assert all(line.startswith(("  the provider", "  no current", "  `assent")) for line in lines[1:]), (
            lines
        )


def test_a_listing_keeps_the_last_status_of_a_provider_that_is_gone(pocket, provider):
    locked(pocket, provider)
    provider.says("1", "invoice.failedToPay")
    listed(pocket)
    del provider.statuses["1"]
    assert listed(pocket)["provider_error"] == "HTTP 404: “could not find swap with id: 1”"
    provider.server_close()
    said = printed(pocket, "swap", "list")
    assert "last reported failure" in said
    assert "connection refused" in said


def test_a_silent_provider_costs_one_timeout_for_all_its_swaps(pocket, provider, monkeypatch):
    for _ in range(3):
        pocket("swap", "offer", fresh(), "--provider", provider.url)
    monkeypatch.setattr("assent._client.lightning.status.STATUS_WAIT_S", 0.2)
    provider.answering.clear()
    swaps = pocket("swap", "list")["swaps"]
    assert ["in time" in swap["provider_error"] for swap in swaps] == [True] * 3
    assert len(provider.asked) <= 1


def test_a_swap_of_release_2_has_no_status(pocket, provider):
    text, _ = locked(pocket, provider)
    as_release_2()
    swap = listed(pocket)
    assert (swap["state"], swap["provider_swap_id"], swap["provider_error"]) == ("locked", None, None)
    pocket("pay", text, fails=5)


def test_a_phone_shows_a_failure_and_a_claim_without_receipt(pocket, provider, monkeypatch):
    monkeypatch.setattr("assent._client.lightning.offers.POLL_S", 0)
    _, lockup = locked(pocket, provider)
    provider.says("1", "invoice.failedToPay", failureReason="x" * 1_000)
    counter = Counter(pocket)
    words = counter(GetOverview(10)).history[0].label
    assert words.startswith("The provider reports failure")
    assert "From block 21 on, `assent swap refund" in words
    pocket.node.confirm(claim := ChainTx.read(provider.claim(lockup, shop)))
    serve(pocket, claim)
    assert "do not pay again" in counter(GetOverview(10)).history[0].label


@pytest.fixture
def tor(pocket, monkeypatch):
    """A SOCKS proxy named in config.yaml; no name may reach the system resolver."""
    resolve, looked_up = socket.getaddrinfo, []

    def loopback_only(host, *more, **named):
        if host != "127.0.0.1":
            looked_up.append(host)
            raise socket.gaierror
        return resolve(host, *more, **named)

    monkeypatch.setattr(socket, "getaddrinfo", loopback_only)
    config = Path("client/regtest/config.yaml").resolve()
    before = config.read_text()
    with proxy({}) as made:
        config.write_text(f'{before}socks: "{made.where}"\n')
        yield made
    config.write_text(before)
    assert looked_up == []


def test_an_onion_provider_is_reached_through_the_proxy(pocket, provider, tor):
    url = f"http://{ONION}/v2"
    pocket("swap", "offer", fresh(), "--provider", url, fails=7)
    tor.leads[ONION] = provider.server_port
    pocket("swap", "offer", fresh(), "--provider", url)
    assert listed(pocket)["provider_status"] == "invoice.set"
    assert tor.asked == [f"{ONION}:80"] * 3


def test_tls_is_verified_through_the_proxy(pocket, tor, tmp_path, monkeypatch):
    pem, tls = certificate(tmp_path, "swaps.example"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pem)
    monkeypatch.setenv("SSL_CERT_FILE", str(pem))
    with Provider(lambda: 1, tls) as provider:
        tor.leads.update(dict.fromkeys(("swaps.example", "other.example"), provider.server_port))
        pocket("swap", "offer", fresh(), "--provider", "http://swaps.example", fails=2)
        pocket("swap", "offer", fresh(), "--provider", "https://other.example", fails=7)
        assert "not trusted" in pocket.said
        pocket("swap", "offer", fresh(), "--provider", "https://swaps.example")
        assert listed(pocket)["provider_status"] == "invoice.set"


def test_every_id_of_a_swaps_payment_works_for_the_swap_and_for_the_payment(pocket, provider):
    pocket("pay", fresh(), "--provider", provider.url, "--key", "coffee", fails=5)
    lockup, swap_id = mined(pocket), listed(pocket)["id"]
    [payment] = pocket("payments")["payments"]
    for name in ("coffee", payment["id"][:12], payment["txid"], swap_id):
        assert pocket("swap", "show", name)["id"] == swap_id
        assert pocket("payments", name)["payment"]["id"] == payment["id"]
    pocket("label", swap_id, "espresso")
    assert pocket("swap", "show", "tea", fails=2)["error"]["code"] == "unknown-swap"
    assert pocket("swap", "claimed", "coffee", provider.claim(lockup, shop).hex())["state"] == "paid"


def test_a_swap_is_refunded_by_its_payments_id_and_shown_by_the_refunds(pocket, provider):
    payment = pocket("pay", fresh(), "--provider", provider.url, fails=5)["payment"]
    for _ in range(21):
        pocket.node.confirm()
    refund = pocket("swap", "refund", payment["id"][:12], "--fee", "2sat/vB")["payment"]
    assert pocket("swap", "show", refund["id"][:12])["id"] == listed(pocket)["id"]


def test_a_stripped_client_still_asks_the_provider(pocket, provider):
    locked(pocket, provider)
    strip(DataDir(Path("client"), "regtest"))
    provider.says("1", "swap.expired")
    assert listed(pocket)["provider_status"] == "swap.expired"


def test_a_stripped_client_knows_a_swap_that_it_took_from_a_backup(pocket, provider, tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(".", tmp_path / "own"))
    datadir = DataDir(Path("client"), "regtest")
    before = copy_of(datadir)
    locked(pocket, provider)
    terms = clients_swaps(pocket.wallet, datadir)
    replace_log(datadir, before)
    strip(datadir)
    assert not pocket("swap", "list")["swaps"]
    give_client(terms, pocket.wallet, datadir)
    pocket("balance")
    strip(datadir)
    assert listed(pocket)["state"] == "locked"

"""A payment of a moved wallet is not made again by its successor."""

import time

import pytest
from worlds.btcd import MINER
from worlds.http_api import ApiClient, new_token
from worlds.lnurl_server import lnurl_server
from worlds.provider import Provider
from worlds.swaps import invoice, preimage

import assent
from assent._client.payments.commands.command import PaymentCommand
from assent._client.rescue.remains import other_wallets
from assent._client.settings.service_config import HttpConfig
from assent.cli.common.known_wallet import named_wallet
from assent.events import ignore
from assent.http.server import serving_http
from assent.phone.instructions import DeviceInstructions
from assent.phone.sources import fetched_order
from chain.source import ChainTx
from cluster.errors import AlreadyPaid
from cluster.process.party import unseal_seed
from cluster.protocol.requests.service.invoice_payloads import QuoteSource
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.wallet_payloads import DraftTransfer, Payee

MOVE = ("wallet", "move", "--fee", "2sat/vB")
PAY = ("pay", MINER, "10000sat", "--fee", "2sat/vB")


@pytest.fixture
def solo(solo):
    """A wallet with so little that `home` approves by its policy."""
    solo.earn(60_000)
    solo.approving = {"spare"}
    return solo


def bury(world):
    for _ in range(6):
        world.bitcoin.confirm()


@pytest.fixture
def rent(solo):
    """The id of a payment with the key `rent`, whose wallet has since been moved."""
    payment_id = solo(*PAY, "--key", "rent")["payment"]["id"]
    assert solo(*MOVE)["done"]
    return payment_id


def test_the_terminal_repeats_a_payment_of_the_old_wallet(solo, rent):
    followed = solo(*PAY)
    assert (followed["outcome"], followed["wallet"]) == ("already_paid", "savings")
    bury(solo)
    for _ in range(2):
        assert (
            solo(*PAY, "--key", "rent")["payment"]["id"] == solo("payments", "rent")["payment"]["id"] == rent
        )
        for words in (PAY, (*PAY, "--key", "new", "--replaces", "rent"), ("cancel", "rent")):
            assert solo(*words, fails=11)["payment"]["id"] == rent
        for file in solo.datadir.path.glob("coins-*"):
            file.unlink()
    assert solo("pay", MINER, "7000sat", "--key", "rent", fails=2)["error"]["code"] == "key-reused"
    assert solo("payments", "rent", "--wallet", "savings-2", fails=2)["error"]["code"] == "unknown-payment"
    assert solo(*PAY, "--dry-run")["coins"] and rent[:12] in solo.said
    second = solo(*PAY, "--again")
    assert (second["outcome"], second["wallet"]) == ("paid", "savings-2")
    assert solo(*PAY, "--again", fails=11)["payment"]["id"] == second["payment"]["id"]


def test_programs_and_phones_repeat_a_payment_of_the_old_wallet(solo, rent):
    with assent.Wallet.open("client", passphrase="correct horse") as wallet:
        assert wallet.pay(MINER, 10_000, key="rent").payment.id == wallet.payment("rent").id == rent
        with pytest.raises(AlreadyPaid):
            wallet.cancel("rent")
    with named_wallet(ignore, solo.datadir, "") as successor, pytest.raises(AlreadyPaid) as paid:
        DeviceInstructions().draft_payment(successor, "phone", DraftTransfer((Payee(MINER, 10_000),)))
    assert isinstance(shown := paid.value.facts["payment"], PaymentInfo) and shown.id == rent

    keys = unseal_seed(solo.datadir, b"correct horse").keys("regtest")
    with serving_http(ignore, solo.datadir, keys, HttpConfig(port=0)) as port:
        api = ApiClient(port, new_token(solo.datadir, keys), "savings-2")
        repeated = api.pay("rent", to=MINER)
        assert (repeated.status, repeated["payment"]) == (200, api.payment(rent))
        assert api.get("payments", key="rent")["payments"] == [api.payment(rent)]
        assert api.pay("new", to=MINER, replaces="rent").error == (409, "already-paid")
        limited = ApiClient(port, new_token(solo.datadir, keys, wallet="savings-2"), "savings-2")
        assert (
            limited.pay("rent", to=MINER).error
            == limited.get("payments", key="rent").error
            == (409, "key-reused")
        )
        assert limited.get(f"payments/{rent}").error == (404, "unknown-payment")


@pytest.mark.parametrize("retry", [(), ("--key", "new", "--replaces", "rent")], ids=["equal", "named"])
def test_a_stopped_payment_is_retried_once_when_it_is_final(solo, retry):
    solo.is_mining = False
    stopped = solo(*PAY, "--key", "rent", "--wait", "0s")["payment"]["id"]
    solo.is_mining = True
    solo("cancel", "rent", "--fee", "9sat/vB")
    assert solo(*MOVE)["done"]
    early = solo(*PAY, *retry, fails=9)
    assert (early["error"]["code"], early["outcome"]) == ("earlier-attempt-pending", "pending")
    bury(solo)
    retried = solo(*PAY, *retry)
    assert (retried["wallet"], retried["payment"]["replaces"]) == ("savings-2", stopped)
    for wallet in ("savings", "savings-2"):
        late = solo(*PAY, "--key", "third", "--replaces", "rent", "--wallet", wallet, fails=11)
        assert late["payment"]["id"] == retried["payment"]["id"]
        assert solo("payments", "rent")["payment"]["retried_by"] == retried["payment"]["id"]
        for file in solo.datadir.path.glob("coins-*"):
            file.unlink()


def test_a_limited_token_cannot_retry_a_payment_of_another_wallet(solo):
    keys = unseal_seed(solo.datadir, b"correct horse").keys("regtest")
    solo("balance")
    with serving_http(ignore, solo.datadir, keys, HttpConfig(port=0)) as port:
        shop = ApiClient(port, new_token(solo.datadir, keys), "savings").pay("rent", to=MINER)["payment"]
    solo("token", "revoke", shop["device"])
    assert solo(*MOVE)["done"] and solo("balance")
    with serving_http(ignore, solo.datadir, keys, HttpConfig(port=0)) as port:
        limited = ApiClient(port, new_token(solo.datadir, keys, wallet="savings-2"), "savings-2")
        assert limited.pay("new", to=MINER, replaces="rent").error == (409, "key-reused")


def test_a_damaged_database_of_another_wallet_stops_only_what_must_search_it(solo, rent):
    solo.is_mining = False
    bad = solo(*PAY, "--key", "bad", "--wait", "0s")["payment"]["id"]
    with named_wallet(ignore, solo.datadir, "savings") as old:
        file, size = old.book.file, old.book.scalar("PRAGMA page_size")
        page = old.book.scalar("SELECT rootpage FROM sqlite_schema WHERE name = 'payment_log'")
    with file.open("r+b") as damaged:
        damaged.seek((page - 1) * size)
        damaged.write(b"\xff" * size)
    assert solo("cancel", bad[:12], "--fee", "9sat/vB", "--wait", "0s")["payment"]["status"] == "cancelling"
    [beside] = other_wallets(solo.datadir, "savings-2", ignore, syncs=True, may_be_moving=False)
    assert beside.sats is None
    for key in ((), ("--key", "rent")):
        refused = solo(*PAY, *key, fails=3)
        assert refused["outcome"] is None and file.name in refused["error"]["text"]
    file.unlink()
    assert solo(*PAY, "--key", "rent")["payment"]["id"] == rent


def test_a_lightning_address_that_the_old_wallet_paid_is_not_asked_again(solo):
    solo.earn(60_000)
    solo.approving = {"home", "spare"}
    with (
        lnurl_server(lambda _: invoice(int(time.time()), label="tea", expiry=86_400)) as server,
        Provider(lambda: solo.bitcoin.follow().height) as provider,
    ):
        words = (
            "pay",
            server.address,
            "50000sat",
            "--provider",
            provider.url,
            "--fee",
            "2sat/vB",
            "--wait",
            "0s",
        )
        paid = solo(*words, "--key", "tea", fails=5)["payment"]["id"]
        [lockup] = solo.bitcoin.pool.values()
        solo.bitcoin.confirm()
        solo.bitcoin.confirm(ChainTx.read(provider.claim(lockup, lambda _: preimage("tea"))))
        assert solo(*MOVE)["done"]
        for more, exit_code in (((), 0), ((), 11), (("--key", "tea"), 0)):
            assert solo(*words, *more, fails=exit_code)["payment"]["id"] == paid
        wish = DraftTransfer((Payee(server.address, 50_000),))
        with named_wallet(ignore, solo.datadir, "") as successor:
            with pytest.raises(AlreadyPaid):
                DeviceInstructions().draft_payment(successor, "spare", wish)
            for key in (None, "tea"):
                asked = QuoteSource(server.address, 50_000_000, None, key)
                assert fetched_order(PaymentCommand(successor, pytest.fail), asked).id == paid
    assert len(server.invoices) == 1

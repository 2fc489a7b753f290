"""A command, or several threads on one connection, get an invoice from the host, or one line that says why not."""

from concurrent.futures import ThreadPoolExecutor
from threading import Semaphore

import pytest
from worlds.channel_client import Purse, lay_down
from worlds.offers import invoice_error
from worlds.onion_relays import Shop

from assent._client.channels import offer_replies
from assent._client.channels.news_line import news_line
from assent._client.channels.offer_replies import OfferDesk, fetch_reply
from cluster.errors import PeerError
from lightning.invoice_requests import read_reply


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("replies")
    with pytest.MonkeyPatch.context() as patch:
        return lay_down(root, patch), root


@pytest.fixture
def shop(made):
    return Shop(made[0])


@pytest.fixture(params=["command", "threads"])
def fetch(request, made, monkeypatch, capsys):
    """Return a function from requests to their replies."""
    purse, wakes = Purse(*made, monkeypatch, capsys), Semaphore(0)
    monkeypatch.setattr(offer_replies, "wake_log_watches", lambda datadir: wakes.release())

    def in_threads(*requests):
        desk = OfferDesk(purse.datadir)
        with ThreadPoolExecutor(len(requests)) as pool:
            replies = pool.map(desk.fetch, requests)
            assert all(wakes.acquire() for _ in requests)
            while desk._wishes:
                line.take()
                desk.step(line)
                line.wait(1)
            return list(replies)

    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        yield (
            in_threads if request.param == "threads" else lambda *each: [fetch_reply(line, it) for it in each]
        )


def error_of(fetch, shop):
    with pytest.raises(PeerError) as caught:
        fetch(shop.issuer.request(shop.offer(1_000)))
    assert str(caught.value).isprintable()
    return caught.value


def test_each_request_gets_its_own_invoice(fetch, shop):
    requests = [shop.issuer.request(shop.offer(), msat) for msat in range(1, 9)]
    assert [it.amount_msat for it in map(read_reply, requests, fetch(*requests))] == list(range(1, 9))
    assert len(shop.requests) == 8


def test_the_payees_refusal_is_quoted(fetch, shop):
    shop.reply = lambda request: [{68: invoice_error("sold\nout")}]
    assert '"sold out"' in str(error_of(fetch, shop))


def test_a_silent_payee_is_not_blamed_on_the_host(fetch, shop):
    shop.reply = lambda request: []
    assert error_of(fetch, shop).code == "no-invoice"


def test_a_thread_gives_up_if_nothing_answers(made, shop, monkeypatch, capsys):
    monkeypatch.setattr(offer_replies, "PATIENCE_S", 0)
    desk = OfferDesk(Purse(*made, monkeypatch, capsys).datadir)
    assert error_of(desk.fetch, shop).code == "channel-host-unreachable" and not desk._wishes

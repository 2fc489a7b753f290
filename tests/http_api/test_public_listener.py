"""The public listener as the wallet service starts it, with a worker and a cluster in memory."""

import re
import socket
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, contextmanager
from types import SimpleNamespace

import pytest
from worlds.channel_client import Purse, lay_down
from worlds.homely import PASS
from worlds.http_api import ApiClient, new_token
from worlds.paywall import SETTINGS, Paywall, Reader, attribute, link_on, paywall
from worlds.ports import free_port

from assent._client.channels.news_line import news_line
from assent._client.settings.service_config import service_file
from assent._device.checks.doctor import ProblemCode, find_problems
from assent._device.monitoring.service_status import StoppedPart
from assent.events import ignore
from assent.http.routes import ROUTES
from assent.service.channels import ChannelWorker
from assent.service.optional_parts import OptionalParts
from cluster.io.storage.files import write_private


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("public")
    with pytest.MonkeyPatch.context() as patch:
        return lay_down(root, patch), root


@pytest.fixture
def purse(made, monkeypatch, capsys):
    sleep, purse = time.sleep, Purse(*made, monkeypatch, capsys)
    monkeypatch.setattr(time, "sleep", sleep)  # the server's threads must not run the cluster
    purse.keys.macaroon_key = lambda: bytes(32)
    purse.cluster.hosted().parts.context.own_key = purse.cluster.node_key
    purse.wall, purse.private_port = Paywall(free_port()), free_port()
    return purse


@contextmanager
def started(purse, more=""):
    text = f"http: {purse.private_port}{SETTINGS}  listen: {purse.wall.port}\n  {more}\n"
    write_private(service_file(purse.datadir), text.encode())
    with closing(OptionalParts(ignore, purse.datadir, purse.keys)) as parts:
        parts.start()
        yield parts


def served(purse, parts, *requests):
    """Return the answers to requests that are made while a worker runs."""
    [desk] = parts.desks.values()
    with (
        purse.opened() as (client, wallet),
        news_line(client, wallet.known.wallet) as line,
        ThreadPoolExecutor(8) as pool,
    ):
        worker, futures = ChannelWorker(client, wallet, line, desk), list(map(pool.submit, requests))
        while wait(futures, 0.002).not_done:
            if desk.is_busy:
                worker.step()
                purse.cluster.run(ms=10)
    return [future.result() for future in futures]


def test_no_private_route_answers_publicly(purse):
    token = new_token(purse.datadir, purse.keys)
    with started(purse):
        public, private = ApiClient(purse.wall.port, token), ApiClient(purse.private_port, token)
        assert (private.get("/v1/wallets").status, private.get("/l402").status) == (200, 404)
        for route in ROUTES:
            answer = public.request(route.method, re.sub("{.*?}", "channels", route.path))
            assert (answer.status, answer["code"]) == (404, "unknown-route")


def test_a_bought_pass_survives_a_restart_and_needs_no_cluster_or_file(purse):
    with started(purse) as parts:
        paid, unpaid = served(purse, parts, purse.wall.check, purse.wall.check)
    [preimage] = purse.cluster.be_paid(SimpleNamespace(invoice=paid["invoice"]))
    with started(purse):
        purse.datadir.root.rename("away")
        shown = [f"L402 {offer['macaroon']}:{preimage.hex()}" for offer in (paid, unpaid)]
        assert purse.wall.check("/paid/b", shown[0]).status == 200
        purse.datadir.root.with_name("away").rename(purse.datadir.root)
    with started(purse) as parts:
        assert served(purse, parts, lambda: purse.wall.check("/paid/b", shown[1]))[0].status == 402
    purse.serve(lambda wallet: wallet.ledger.index.invoices.newest(1))
    assert [(each["status"], each["note"]) for each in purse("invoice", "list")["invoices"]] == [
        ("paid", "l402:/paid")
    ]


def test_a_browser_gets_its_pass_once_the_receipt_is_booked(purse):
    reader = Reader(purse.wall)
    with started(purse) as parts:
        [page] = served(purse, parts, reader.open)
        assert reader.poll(page) == 402
        purse.cluster.be_paid(SimpleNamespace(invoice=link_on(page)))
        payment_hash = bytes.fromhex(attribute(page, "data-hash"))
        purse.serve(lambda wallet: wallet.ledger.index.invoices.with_hash(payment_hash))
        assert (reader.poll(page), reader.open().status) == (307, 200)


def test_asking_for_invoices_fills_no_disk(purse):
    def stored():
        with purse.opened() as (client, _):
            return client.party.store.head, [len(seat.disk) for seat in purse.cluster.seats.values()]

    def view():
        reader = Reader(purse.wall)
        page = reader.open()
        assert reader.poll(page) == 402
        return page

    def tip():
        return purse.wall.get("/.well-known/lnurlp/tips", amount=100_000, comment="thanks")

    requests = [purse.wall.check, tip, view, tip] * 10
    with started(purse) as parts:
        served(purse, parts, *requests)  # a new worker first stores the channels' history
        purse.cluster.run(ms=120_000)  # members store records for a minute after an earlier test's payment
        before = stored()
        assert [answer.status for answer in served(purse, parts, *requests)] == [402, 200] * 20
        assert stored() == before


@pytest.mark.parametrize("setting", ["wallet: vault", "wallet: typo", ""])
def test_a_wrong_or_ambiguous_wallet_stops_only_new_invoices(purse, monkeypatch, setting):
    with paywall() as earlier:
        bought = earlier.buy()
    if not setting:
        monkeypatch.setattr("assent._client.channels.host_link.is_channel_wallet", lambda charter: True)
    with started(purse, setting) as parts:
        assert [purse.wall.check("/paid/a", shown).status for shown in (bought, "")] == [200, 503]
        assert list(parts.stopped) == [StoppedPart.SALES] and "vault" in parts.stopped[StoppedPart.SALES]


def test_a_listener_that_cannot_start_leaves_the_other_running(purse):
    with socket.create_server(("127.0.0.1", purse.wall.port)), started(purse) as parts:
        assert list(parts.stopped) == [StoppedPart.PUBLIC]
        assert ApiClient(purse.private_port).get("/v1/wallets").status == 401
    with socket.create_server(("127.0.0.1", purse.private_port)), started(purse) as parts:
        assert (list(parts.stopped), purse.wall.get("/").status) == ([StoppedPart.HTTP], 404)


def test_configure_turns_the_listener_on_and_keeps_its_routes(purse):
    configure = "service", "configure", "--public"
    assert purse(*configure, "https://shop.example")["public"]["url"] == "https://shop.example"
    purse(*configure, "shop.example", fails=2)
    write_private(service_file(purse.datadir), SETTINGS.encode())
    assert purse.printed(*configure, "https://shop.example").splitlines()[2:5] == [
        "public listener: 127.0.0.1:8734, behind https://shop.example",
        "paywall /paid: 100 sat for a pass of 1h",
        "address tips@shop.example: 21 to 1,000,000 sat",
    ]


@pytest.mark.parametrize("wallet", ["vault", "typo"])
def test_configure_finds_a_wallet_that_cannot_sell(purse, wallet):
    write_private(service_file(purse.datadir), f"{SETTINGS}  wallet: {wallet}\n".encode())
    for change, code in (((), 3), (("--batch-every", "5s"), 0)):
        purse.printed("service", "configure", *change, fails=code)
        assert "public.wallet" in purse.said and wallet in purse.said


@pytest.mark.parametrize("settings", [SETTINGS, "http: true"])
def test_doctor_reports_a_stopped_service_that_should_be_public(purse, settings):
    write_private(service_file(purse.datadir), settings.encode())
    codes = [problem.code for problem in find_problems(purse.datadir, ignore)]
    assert (ProblemCode.SERVICE_STOPPED in codes) == (settings == SETTINGS)


@pytest.mark.parametrize("words", [("service", "configure"), ("token", "create", "app", "--nwc", *PASS)])
def test_commands_say_that_the_service_must_be_started(purse, words):
    write_private(service_file(purse.datadir), SETTINGS.encode())
    purse.printed(*words)
    assert "assent service run" in purse.said


def test_a_daily_sum_must_cover_the_smallest_payment(purse):
    write_private(service_file(purse.datadir), SETTINGS.encode())
    create = "token", "create", "--nwc", "--scope", "pay", *PASS, "--daily"
    purse(*create, "5sat", "a", fails=2)
    purse(*create, "6sat", "b")
    purse(*create, "1sat", "--max-fee", "0", "c")


def test_a_new_link_warns_of_a_service_with_old_settings(purse, monkeypatch):
    monkeypatch.setattr("assent._device.settings.service_settings.process_at", lambda _: 1)
    monkeypatch.setattr("assent._device.settings.service_settings.needs_restart", lambda _: True)
    write_private(service_file(purse.datadir), SETTINGS.encode())
    purse.printed("token", "create", "app", "--nwc", *PASS)
    assert "restart it" in purse.said

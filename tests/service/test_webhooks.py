"""Webhooks reach a server on loopback at least once, signed, whatever that server does. The clock is simulated."""

from __future__ import annotations

import base64
import itertools
import re
import threading
import time
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pytest
from e2e.tour import REPOSITORY
from standardwebhooks import Webhook, WebhookVerificationError
from worlds.certificates import certificate
from worlds.homely import Home
from worlds.paper_money import a_home
from worlds.receiver import Posted, Receiver, receiving
from worlds.socks import proxy
from worlds.stored_clients import Faults, standby_of, take_over, turn_on

from assent._client.deliveries import webhook_backlog
from assent._client.keeping import keep_all
from assent._client.payment_state.events.event_log import Change, EventDeposit, EventLog, EventType
from assent._client.retrying import ServiceTrouble
from assent._client.settings.service_config import parse_service_config
from assent._client.stored_log.uploader import forget_uploader
from assent.service.delivery.destinations import Destination, destinations
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from cluster.process.party import opened
from cluster.protocol.records.client.own import LabelRecord

SECRET, OTHER_SECRET = ("whsec_" + base64.b64encode(byte * 32).decode() for byte in (b"a", b"b"))
HOUR_S, DAY_S = 3600, 24 * 3600


class Service:
    """The webhooks of a wallet service, and a wallet whose events are deposits numbered by their `vout`."""

    def __init__(self, home: Home, receiver: Receiver, patch: pytest.MonkeyPatch) -> None:
        self.wallet, self.receiver = home.wallet, receiver
        self.datadir = DataDir(home.datadir.root.parent / "client", "regtest")
        self.now_s, self.numbers = time.time(), itertools.count()
        self.troubles: list[ServiceTrouble] = []
        self.running: list[Destination] = []
        patch.setattr(time, "time", lambda: self.now_s)
        patch.setattr(time, "monotonic", lambda: self.now_s)
        (self.datadir.path / "subscriptions.json").unlink(missing_ok=True)
        self.lose_database()

    def lose_database(self) -> None:
        for file in self.datadir.path.glob("coins-*"):
            file.unlink()

    def opened(self) -> closing[WalletDb]:
        return closing(WalletDb(self.datadir.coins_file(self.wallet.wallet_id), self.wallet.public))

    def entry(self, url: str = "", secret: str = SECRET, more: str = "") -> str:
        return f'{{url: "{url or self.receiver.url + "/hooks?key=HIDDEN"}", secret: {secret}, {more}}}'

    def start(self, *entries: str) -> None:
        """Start, or start again as after a kill."""
        self.stop()
        self.now_s += 0.01
        self.config = parse_service_config(f"webhooks: [{', '.join(entries or [self.entry()])}]", "")
        self.running = destinations(self.troubles.append, self.datadir, self.config)

    def stop(self) -> None:
        while self.running:
            self.running.pop().close()

    def happen(self, count: int = 1, kind: EventType = EventType.DEPOSIT_CONFIRMED) -> None:
        numbers = itertools.islice(self.numbers, count)
        deposits = [EventDeposit("ab" * 32, n, "bcrt1q", 0, None, "café", 5000, 1, 1, False) for n in numbers]
        with self.opened() as book:
            EventLog(book).append([Change(kind, deposit=d) for d in deposits], int(self.now_s * 1000))
            book.rows("UPDATE event_epoch SET wallet_name = ?", self.wallet.charter.name)

    def run(self, seconds: float = 2, every_s: float = 1) -> None:
        for _ in range(int(seconds / every_s)):
            self.now_s += every_s
            for destination in self.running:
                while destination.step():
                    pass

    def delivered(self) -> list[int]:
        return [number(posted) for posted in self.receiver.accepted]

    def backlog(self) -> int:
        with self.opened() as book:
            return webhook_backlog(book, self.config)

    def codes(self) -> set[str]:
        return {trouble.code for trouble in self.troubles}


def number(posted: Posted) -> int:
    return posted.event["deposit"]["vout"]


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Home:
    return a_home(tmp_path_factory.mktemp("webhooks"))


@pytest.fixture
def receiver() -> Iterator[Receiver]:
    with receiving() as receiver:
        yield receiver


@pytest.fixture
def service(home: Home, receiver: Receiver, monkeypatch: pytest.MonkeyPatch) -> Iterator[Service]:
    service = Service(home, receiver, monkeypatch)
    service.start()
    yield service
    service.stop()
    assert "bug" not in service.codes()
    assert not [
        trouble for trouble in service.troubles if re.search("HIDDEN|/hooks|whsec", trouble.describe())
    ]


def test_the_standardwebhooks_library_verifies_each_try(service: Service, receiver: Receiver) -> None:
    happened_at = datetime.fromtimestamp(int(service.now_s * 1000) / 1000, UTC)
    service.happen()
    receiver.answer = lambda posted: 500 if len(receiver.requests) == 1 else 200
    service.run(6)
    first, second = receiver.requests
    for posted in (first, second):
        payload = Webhook(SECRET).verify(posted.body, posted.headers)
        assert (payload["type"], datetime.fromisoformat(payload["timestamp"])) == (
            "deposit.confirmed",
            happened_at,
        )
        assert (payload["data"]["cursor"], posted.path) == (posted.headers["webhook-id"], "/hooks?key=HIDDEN")
    assert first.body == second.body
    assert int(second.headers["webhook-timestamp"]) - int(first.headers["webhook-timestamp"]) == 5
    with pytest.raises(WebhookVerificationError):
        Webhook(OTHER_SECRET).verify(first.body, first.headers)


def test_the_receiver_of_the_guide_takes_our_events_and_no_forged_ones(
    service: Service, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    [code] = re.findall(
        r"```python\n(.*?)```", (REPOSITORY / "docs/guides/pay-from-a-script.md").read_text(), re.DOTALL
    )
    monkeypatch.setenv("WEBHOOK_SECRET", SECRET)
    program = {"__name__": "receiver"}
    exec(code, program)
    with program["ThreadingHTTPServer"](("127.0.0.1", 0), program["Receiver"]) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        service.start(service.entry(url), service.entry(f"{url}/forged", OTHER_SECRET))
        service.happen(2, EventType.DEPOSIT_FINAL)
        service.run()
        service.stop()
        server.shutdown()
    assert [line.split()[-1] for line in capsys.readouterr().out.splitlines()] == [
        f"{'ab' * 32}:{n}" for n in (0, 1)
    ]
    assert {trouble.subject for trouble in service.troubles} == {"webhook 2 (127.0.0.1)"}


def test_a_burst_arrives_in_order_over_one_connection(service: Service, receiver: Receiver) -> None:
    service.happen(300)
    assert service.backlog() == 300
    service.run()
    assert (service.delivered(), service.backlog()) == (list(range(300)), 0)
    assert len({posted.port for posted in receiver.requests}) == 1


def test_a_kill_repeats_an_event_but_loses_none(service: Service, receiver: Receiver) -> None:
    def killed_while_sending(posted: Posted) -> int:
        service.now_s += 0.4
        return 200 if number(posted) < 4 else 503

    service.happen(6)
    receiver.answer = killed_while_sending
    service.running[0].step()
    service.start()
    service.happen()
    receiver.answer = lambda posted: 200
    service.run()
    service.start()
    service.run()
    assert service.delivered() == list(range(7))


def test_a_new_endpoint_gets_no_history_and_a_changed_one_keeps_its_place(service: Service) -> None:
    moved, unrelated = f"{service.receiver.url}/moved", f"{service.receiver.url}/unrelated"
    service.happen(2)
    service.start(service.entry(unrelated, OTHER_SECRET))
    service.happen()
    service.run()
    service.happen()
    service.start(service.entry(unrelated))
    service.start(service.entry(moved))
    service.run()
    assert service.delivered() == [2, 3]


def test_filters_choose_types_and_wallets_and_a_wider_one_brings_no_history(service: Service) -> None:
    name = service.wallet.charter.name
    service.start(service.entry(more="wallets: [another]"))
    service.happen(1, EventType.DEPOSIT_FINAL)
    service.run()
    assert (service.delivered(), service.backlog(), service.codes()) == ([], 0, {"unknown-wallet"})
    service.start(service.entry(more=f"wallets: [another, {name}], events: [deposit.final]"))
    for kind in (EventType.DEPOSIT_CONFIRMED, EventType.DEPOSIT_FINAL, EventType.DEPOSIT_REVERTED):
        service.happen(1, kind)
    service.run()
    assert (service.delivered(), service.backlog()) == ([2], 0)


@pytest.mark.parametrize("fault", ["lost while running", "lost while stopped", "new record log"])
def test_a_new_epoch_is_delivered_from_its_start(service: Service, receiver: Receiver, fault: str) -> None:
    service.happen()
    service.run()
    if fault == "lost while stopped":
        service.stop()
    if fault == "new record log":
        with service.opened() as book:
            book.rows("UPDATE event_epoch SET started_ms = 1")
            book.rows("REPLACE INTO payment_log VALUES (1, 0, zeroblob(32), 0, 0, 0, 0)")
    else:
        service.lose_database()
    service.happen(2)
    assert service.backlog() == 2
    if fault == "lost while stopped":
        service.start()
    service.run()
    assert service.delivered() == [0, 1, 2]
    assert len({posted.event["cursor"].partition("-")[0] for posted in receiver.accepted}) == 2


def test_a_dead_endpoint_costs_little_and_catches_up_in_order_within_a_minute(service: Service) -> None:
    service.receiver.answer = lambda posted: 503
    service.happen(1100)
    service.run(100, every_s=5)
    with service.opened() as book:
        version, before = book.version(), len(service.receiver.requests)
        service.run(HOUR_S, every_s=10)
        assert (book.version(), len(service.receiver.requests) - before) == (version, 120)
    assert service.backlog() == 1100
    service.receiver.answer = lambda posted: 200
    service.run(60, every_s=5)
    assert service.delivered() == list(range(1100))


def test_a_rejected_event_holds_up_nothing_and_is_retried_for_three_days(service: Service) -> None:
    service.receiver.answer = lambda posted: 400 if number(posted) == 1 else 200
    service.happen(4)
    service.run(1)
    assert (service.delivered(), service.backlog()) == ([0, 2, 3], 1)
    service.run(10)
    service.start()
    service.run(700, every_s=5)
    service.run(4 * DAY_S, every_s=300)
    tried_at = [int(p.headers["webhook-timestamp"]) for p in service.receiver.requests if number(p) == 1]
    gaps = [later - earlier for earlier, later in itertools.pairwise(tried_at)]
    assert (gaps[0], gaps[-1], gaps) == (5, DAY_S, sorted(gaps))
    assert 3 * DAY_S <= sum(gaps) < 3 * DAY_S + HOUR_S
    [warning] = [trouble for trouble in service.troubles if trouble.code == "webhook-given-up"]
    assert service.receiver.requests[1].event["cursor"] in warning.reason
    assert service.backlog() == 0


def test_a_run_of_rejected_events_is_passed_within_minutes_and_delivered_later(service: Service) -> None:
    service.receiver.answer = lambda posted: 400 if number(posted) < 100 else 200
    service.happen(101)
    service.run(300, every_s=5)
    assert service.delivered() == [100]
    service.receiver.answer = lambda posted: 200
    service.run(600, every_s=60)
    assert (service.delivered(), service.backlog()) == ([100, *range(100)], 0)


def test_only_events_that_have_failed_for_three_days_are_given_up(service: Service) -> None:
    service.receiver.answer = lambda posted: 503
    service.happen(1100)
    service.now_s += 10 * DAY_S
    service.run(HOUR_S, every_s=60)
    assert service.backlog() == 1100, "they are old, but have only just been tried"
    service.run(2 * DAY_S, every_s=HOUR_S)
    service.happen()
    service.now_s += 2 * DAY_S
    service.start()
    service.run(300, every_s=60)
    assert service.backlog() == 1101, "after a long stop, the endpoint may still be starting"
    service.run(HOUR_S, every_s=60)
    assert (service.backlog(), "webhook-given-up" in service.codes()) == (1, True)
    service.receiver.answer = lambda posted: 200
    service.run(60, every_s=60)
    assert service.delivered() == [1100]


@pytest.mark.parametrize("reply", ["redirect", "endless", "slow", "not HTTP"])
def test_a_bad_reply_is_a_failure_of_that_endpoint_only(service: Service, reply: str) -> None:
    def slow() -> Iterator[bytes]:
        yield b"HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n"
        service.now_s += 16
        yield from (b".", b".")

    answers = {
        "redirect": lambda: 307,
        "endless": lambda: itertools.chain([b"HTTP/1.1 200 OK\r\n\r\n"], itertools.repeat(bytes(4096))),
        "slow": slow,
        "not HTTP": lambda: iter([b"HIDDEN\r\n\r\n"]),
    }
    service.receiver.answer = lambda posted: answers[reply]() if posted.path == "/bad" else 200
    service.start(service.entry(f"{service.receiver.url}/bad", OTHER_SECRET), service.entry())
    service.happen()
    service.run()
    assert (service.delivered(), service.backlog(), service.codes()) == ([0], 1, {"not-delivered"})
    assert "/elsewhere" not in {posted.path for posted in service.receiver.requests}


@pytest.mark.parametrize(
    ("name", "is_trusted"), [("localhost", True), ("localhost", False), ("shop.example", True)]
)
def test_only_a_trusted_certificate_for_the_right_name_is_accepted(
    service: Service, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, is_trusted: bool
) -> None:
    file = certificate(tmp_path, name)
    monkeypatch.setenv("SSL_CERT_FILE", str(file if is_trusted else certificate(tmp_path, "other.example")))
    with receiving(file) as receiver:
        service.start(service.entry(f"https://localhost:{receiver.server_port}/hooks"))
        service.happen()
        service.run()
    assert len(receiver.requests) == (is_trusted and name == "localhost")
    assert receiver.requests or "certificate is not trusted" in service.troubles[0].reason


def test_the_proxy_of_config_yaml_is_used_and_that_of_the_environment_is_not(
    service: Service, receiver: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    file, config = service.datadir.config_file, service.datadir.config_file.read_text()
    with proxy({"shop.example": receiver.server_port}) as socks, receiving() as from_environment:
        for variable in ("http_proxy", "HTTP_PROXY", "all_proxy"):
            monkeypatch.setenv(variable, from_environment.url)
        file.write_text(f"{config}socks: {socks.where}\n")
        remote = service.entry("http://shop.example/hooks", OTHER_SECRET, "allow_plain_http: true")
        service.start(service.entry(), remote)
        service.happen()
        service.run()
        file.write_text(config)
    assert (service.delivered(), socks.asked, from_environment.requests) == ([0, 0], ["shop.example:80"], [])


def test_a_destination_sleeps_only_once_its_position_is_stored(service: Service) -> None:
    [destination] = service.running
    for _ in range(2):
        service.happen()
        service.run(0.25, 0.25)
    assert service.delivered() == [0, 1] and not destination.is_at_rest
    service.run()
    assert destination.is_at_rest and not service.backlog()


def test_events_wait_for_the_store_and_a_deposed_writer_reports_no_failure(tmp_path, receiver, monkeypatch):
    home, faults = a_home(tmp_path), Faults().install(monkeypatch)
    service, keys = Service(home, receiver, monkeypatch), home.world.keys["client"]
    turn_on(service.datadir, keys, home.world.roster.cluster_id, tmp_path / "store")
    service.start()
    keep_all(service.datadir)
    faults.is_down = True
    with opened(service.datadir, "client") as party:
        party.append_records(LabelRecord(1, "tx", "ref", "new", None), wallet_id=home.wallet.wallet_id)
    service.happen()
    service.run()
    assert service.delivered() == []
    faults.is_down = False
    service.run()
    assert service.delivered() == [0]
    take_over(standby_of(service.datadir, keys, tmp_path / "office"), keys)
    service.happen(kind=EventType.LOOP_OUT_FAILED)
    service.run()
    assert service.delivered() == [0]
    service.stop()
    forget_uploader(service.datadir)

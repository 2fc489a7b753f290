"""Webhooks follow the log to another machine, and nothing else of service.yaml does."""

import base64
import shutil
import time
from contextlib import closing
from dataclasses import replace

import pytest
from standardwebhooks import Webhook
from worlds.paper_money import a_home
from worlds.receiver import receiving
from worlds.stripped import copy_of, count_records, reset, restore_all_but_log, strip

from assent._client.deliveries import recorded
from assent._client.deliveries.subscriptions import Subscription
from assent._client.payment_state.events.event_log import Change, EventLog, EventType
from assent._client.settings.service_config import EventFilter, Url, read_service_config, service_file
from assent._client.takeover.completing import complete_log
from assent._device.settings.service_settings import configure_service
from assent.events import ignore
from assent.service.delivery.destinations import destinations
from assent.service.optional_parts import OptionalParts
from cluster.errors import StateError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.io.walletdb.database import WalletDb
from cluster.process.party import opened

SECRET = "whsec_" + base64.b64encode(b"s" * 32).decode()
COMMAND = "notify: [{command: [/bin/true]}]\n"


def entry(name):
    return f'{{url: "http://127.0.0.1:1/{name}", secret: {SECRET}, events: [payment.*], wallets: [main]}}'


def hooks(*names):
    return "webhooks:\n" + "".join(f"  - {entry(name)}\n" for name in names)


class Client:
    def __init__(self, datadir, keys):
        self.datadir, self.keys, self.events = datadir, keys, []

    def write(self, text):
        write_private(service_file(self.datadir), text.encode())

    def start(self, text=None):
        """Start the service's optional parts, and return the names of their webhooks."""
        if text is not None:
            self.write(text)
        with closing(OptionalParts(self.events.append, self.datadir, self.keys)) as parts:
            parts.start()
        assert not parts.stopped
        self.settings = parts.settings
        return [webhook.url.target[1:] for webhook in parts.settings.webhooks]

    def take_over(self, text):
        strip(self.datadir)
        self.write(text)
        reset(self.datadir)


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("recorded-webhooks"))


@pytest.fixture
def client(home, tmp_path, monkeypatch):
    monkeypatch.setattr("assent.service.optional_parts.start_deliveries", lambda *_: None)
    root = shutil.copytree(home.datadir.root.parent / "client", tmp_path / "client")
    return Client(DataDir(root, "regtest"), home.world.keys["client"])


def test_a_stripped_client_delivers_with_the_same_secret_also_what_came_before_its_start(client, home):
    with receiving() as receiver:
        client.start(f'webhooks: [{{url: "{receiver.url}/HIDDEN", secret: {SECRET}}}]\n{COMMAND}')
        strip(client.datadir)
        now_ms = time.time_ns() // 1_000_000
        with WalletDb.opened(client.datadir, home.wallet) as book:
            EventLog(book).append([Change(EventType.DEPOSIT_FINAL)], now_ms)
        client.start()
        [destination] = destinations(ignore, client.datadir, client.settings)
        with closing(destination):
            destination.step()
    [posted] = receiver.accepted
    Webhook(SECRET).verify(posted.body, posted.headers)
    with opened(client.datadir) as party:
        [body] = [record.body for record in party.records if record.kind == "webhooks"]
    assert b"HIDDEN" not in body and b"s" * 32 not in body


@pytest.mark.parametrize(
    "text",
    [
        "",
        hooks("old"),
        f"# mine\nbatch_size: 7\n{hooks('old')}{COMMAND}",
        f"{{webhooks: [{entry('old')}], batch_size: 7}}",
        f"{{batch_size: 7, webhooks: [{entry('old')}]}}",
        f"webhooks:\r\n- url: http://127.0.0.1:1/old\r\n  secret: {SECRET} # mine\r\nbatch_size: 7\r\n",
    ],
    ids=range(6),
)
def test_an_empty_or_stale_file_neither_removes_nor_revives_one(client, text):
    client.start(hooks("a", "b"))
    client.take_over(text)
    expected = replace(read_service_config(client.datadir), webhooks=client.settings.webhooks)
    assert client.start() == client.start() == ["a", "b"]
    assert read_service_config(client.datadir) == expected
    assert len(list(client.datadir.path.glob("service.yaml.*.old"))) == bool(text)
    assert count_records(client.datadir, "webhooks") == 1
    assert client.start(hooks("b")) == ["b"]


def test_a_restored_folder_does_not_revive_the_last_one(client):
    client.start(hooks("a"))
    old = copy_of(client.datadir)
    service_file(client.datadir).unlink()
    assert client.start() == []
    restore_all_but_log(client.datadir, old)
    assert client.start() == client.start() == []


def test_a_complete_log_says_that_there_is_none(client):
    client.start()
    assert not count_records(client.datadir, "webhooks")
    with opened(client.datadir) as party:
        complete_log(party, client.keys)
    client.take_over(hooks("old"))
    assert client.start() == []


def test_edits_between_a_takeover_and_the_start_count_but_an_old_entry_does_not(client):
    client.start(hooks("old"))
    client.start(hooks("a", "b"))
    client.take_over(hooks("a"))
    client.write(hooks("old"))
    configure_service(client.datadir, webhook="http://127.0.0.1:1/new")
    assert client.start() == ["b", "new"]


def test_an_invalid_or_read_only_file_loses_none(client, monkeypatch):
    def refuse(path, _):
        raise StateError(f"{path}: read-only file system")

    client.start(hooks("a"))
    client.take_over("nonsense")
    monkeypatch.setattr(recorded, "write_private", refuse)
    assert client.start(hooks("old")) == client.start() == ["a"]
    assert "read-only" in client.events[-1].describe()


@pytest.mark.parametrize(
    "forged",
    [
        {"url": Url(False, "127.0.0.1", 1, f'/"\n{COMMAND}#')},
        {"url": Url(False, "127.0.0.1", 1, "/ HTTP/1.1\r\nAuthorization: x")},
        {"url": Url(False, "/not/a/host", 1, "/")},
        {"only": EventFilter(events=(f'"]\n{COMMAND}#',))},
        {"secret": b""},
    ],
)
def test_a_forged_record_brings_no_command_path_or_header(client, forged):
    client.start(hooks("a"))
    webhook = recorded._Webhook(replace(client.settings.webhooks[0], **forged), Subscription("", "", "", {}))
    with opened(client.datadir) as party:
        party.append_records(recorded._sealed([webhook], client.keys))
    client.take_over("")
    assert (client.start(), service_file(client.datadir).read_text()) == ([], "")


@pytest.mark.parametrize("is_resealed", [True, False])
def test_a_new_key_takes_over_only_what_was_sealed_for_it(client, home, is_resealed):
    client.start(hooks("a"))
    old, client.keys = client.keys, home.world.keys["node0"]
    if is_resealed:
        with opened(client.datadir) as party:
            recorded.reseal_webhooks(party, old, client.keys)
    reset(client.datadir)
    assert client.start() == (["a"] if is_resealed else [])

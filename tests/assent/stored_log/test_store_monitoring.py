"""The service keeps the store current, and `status`, `doctor`, health and metrics say so without a passphrase."""

import asyncio
import json
from types import SimpleNamespace

import pytest
from worlds.control_sockets import answering
from worlds.http_api import new_token
from worlds.paper_money import a_home
from worlds.ports import free_port
from worlds.stored_clients import Faults, copy_of, standby_of, take_over, turn_on
from worlds.waiting import eventually

from assent._client.keeping import NotKept, keep_all
from assent._client.retrying import Retry
from assent._client.stored_log.former import record_leaving
from assent._client.stored_log.own_acts import hold_record
from assent._client.stored_log.remote import local_log
from assent._client.stored_log.uploader import forget_uploader
from assent._client.takeover.choosing import leave_store
from assent._client.takeover.starting import begin
from assent._client.tokens.tokens import revoke_token
from assent._device.monitoring import health, metrics_text
from assent._device.monitoring.readings import client_store_of
from assent._device.monitoring.service_status import ServiceStatus
from assent._device.stores.client_store_checks import client_store_problems
from assent.cli.commands import run
from assent.events import ignore
from assent.http.public.server import _Seller
from assent.service.service_socket import ServiceSocket
from assent.service.serving import serve
from assent.service.standby import Standby
from assent.service.store_keeper import StoreKeeper, tell_former_stores
from assent.service.store_watch import StoreWatch
from cluster.errors import StateError
from cluster.io.state_store.config import PostgresLocation
from cluster.io.storage.datadir import DataDir
from cluster.process.party import Party
from cluster.process.settings.config import read_config
from cluster.process.settings.config_edit import store_state_store
from cluster.protocol.records.client.own import BehindSign


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("monitored"))


@pytest.fixture
def keys(home):
    return home.world.keys["client"]


@pytest.fixture
def faults(monkeypatch):
    return Faults().install(monkeypatch)


@pytest.fixture
def plain(home, keys, tmp_path):
    return copy_of(DataDir(home.datadir.root.with_name("client"), "regtest"), keys, tmp_path / "desk")


@pytest.fixture
def client(home, plain, keys, faults, tmp_path):
    turn_on(plain, keys, home.world.roster.cluster_id, tmp_path / "store")
    yield plain
    forget_uploader(plain)


def findings(datadir):
    return [(problem.code, problem.is_reminder) for problem in client_store_problems(datadir, ignore)]


def gauges(datadir):
    lines = metrics_text([datadir]).decode().splitlines()
    values = {line.split("{")[0]: float(line.split()[-1]) for line in lines if not line.startswith("#")}
    return [
        values.get(f"assent_{name}")
        for name in ("client_writer", "state_store_up", "state_store_lag_records")
    ]


def status(datadir, capsys):
    capsys.readouterr()
    assert run(["status", "--json", "--datadir", str(datadir.root)]) == 0
    return json.loads(capsys.readouterr().out)["client_store"]


def doctor(datadir, capsys):
    capsys.readouterr()
    exit_code = run(["doctor", "--json", "--datadir", str(datadir.root)])
    result = json.loads(capsys.readouterr().out)
    return exit_code, [finding["code"] for finding in result["found"] + result["reminders"]]


def test_an_outage_shows_everywhere_and_a_commands_record_is_uploaded_after_it(client, keys, faults, capsys):
    keeper, token = StoreKeeper(ignore, client), new_token(client, keys)
    with answering(client, lambda _: ServiceStatus({}, None, store=keeper.contact)):
        faults.is_down = True
        revoke_token(client, token)
        keeper.step()
        assert gauges(client)[:2] == [1, 0]
        assert [reason.code for reason in health([client]).reasons] == ["state-store-failing"]
        assert findings(client) == [("state-store-failing", False)]
        assert status(client, capsys)["lag_records"] > 0
        faults.is_down = False
        keeper.step()
        assert (gauges(client), findings(client)) == ([1, 1, 0], [])
        assert health([client], needs_writer=True).client_store.up_to_date


def test_a_poll_deposes_an_idle_writer_which_then_stands_by(
    client, keys, faults, tmp_path, monkeypatch, capsys
):
    clock = SimpleNamespace(monotonic=lambda: 0.0)
    monkeypatch.setattr("assent.service.store_keeper.time", clock)
    keeper, watch = StoreKeeper(ignore, client), StoreWatch(client)
    keeper.step()
    take_over(standby_of(client, keys, tmp_path / "office"), keys)
    keeper.step()
    assert not watch.has_changed()
    clock.monotonic = lambda: 5.0
    keeper.step()
    assert watch.has_changed()
    standby = Standby(ignore, client, keys)
    eventually(lambda: standby.step() and client_store_of(client).role == "standby")
    with answering(client, standby.answer):
        assert (health([client]).ok, health([client], needs_writer=True).ok) == (True, False)
        assert (gauges(client), findings(client)) == ([0, None, None], [])
        assert status(client, capsys)["role"] == "standby"
    with pytest.raises(StateError):
        standby.answer({"errand": "00"})
    with pytest.raises(NotKept):
        asyncio.run(_Seller(None, client, None).issue(None))
    take_over(client, keys)
    assert not standby.step()


def test_a_writer_that_was_restored_in_its_place_goes_on(client, keys, tmp_path):
    backup = copy_of(client, keys, tmp_path / "backup")
    new_token(client, keys)
    keep_all(client)
    copy_of(backup, keys, client.root)
    StoreKeeper(ignore, client).step()
    assert findings(client) == [("state-store-not-current", True)]
    standby = Standby(ignore, client, keys)
    eventually(lambda: not standby.step())
    assert client_store_of(client).role == "writer"


def test_doctor_only_reminds_of_tokens_without_a_store(plain, keys, capsys):
    token = new_token(plain, keys)
    assert doctor(plain, capsys) == (0, ["no-client-store"])
    revoke_token(plain, token)
    assert findings(plain) == []


def test_doctor_says_that_further_clients_are_outside_the_promises(client, monkeypatch):
    roster = SimpleNamespace(clients=[SimpleNamespace(name="shop", identity=b"other")])
    monkeypatch.setattr(Party, "load_roster", lambda party: setattr(party, "roster", roster))
    monkeypatch.setattr("assent._device.monitoring.readings.check_member", ignore)
    assert findings(client) == [("further-clients", True)]


def test_status_does_not_show_the_stores_password(client, capsys, tmp_path):
    (passfile := tmp_path / "pgpass").write_text("*:*:*:desk:hunter2")
    server = f"127.0.0.1:{free_port()}"
    store_state_store(client, PostgresLocation(f"postgresql://desk@{server}/wallet?passfile={passfile}"))
    shown = str(status(client, capsys))
    assert server in shown
    assert "hunter2" not in shown


def test_a_revocation_that_was_set_aside_is_shown(client, keys, tmp_path, capsys):
    token = new_token(client, keys)
    keep_all(client)
    take_over(standby_of(client, keys, tmp_path / "office"), keys)
    revoke_token(client, token)
    with pytest.raises(StateError):
        begin(client)
    assert findings(client) == [("state-store-unsettled", False)]
    assert status(client, capsys)["unsettled"]
    assert b'assent_state_store_unsettled{name="client",role="service"} 1' in metrics_text([client])
    leave_store(client)
    assert ("state-store-unsettled", False) in findings(client)


def test_doctor_on_a_standby_does_not_report_the_hold_of_its_old_log(client, keys, tmp_path, capsys):
    with local_log(client) as log:
        log.append([hold_record(BehindSign.SET_ASIDE)])
    keep_all(client)
    assert doctor(client, capsys) == (3, ["programs-held"])
    assert doctor(standby_of(client, keys, tmp_path / "office"), capsys) == (0, [])


def test_doctor_reminds_of_a_store_until_it_knows_that_it_was_left(client, keys, faults, monkeypatch):
    class AtOnce(Retry):
        def wait(self):
            waits.append(findings(client))
            faults.is_down = len(waits) < 2

    monkeypatch.setattr("assent.service.store_keeper.Retry", AtOnce)
    waits, logged = [], []
    faults.is_down = True
    leave_store(client)
    assert findings(client) == [("former-store-open", True)]
    tell_former_stores(logged.append, client, keys)
    assert (all(waits), len(logged), findings(client)) == (True, 1, [])


def test_a_writer_that_has_become_a_standby_still_tells_its_former_store(home, client, keys, tmp_path):
    outdated = standby_of(client, keys, tmp_path / "outdated")
    with local_log(client) as log:
        record_leaving(client, log, read_config(client).state_store)
    turn_on(client, keys, home.world.roster.cluster_id, tmp_path / "next")
    take_over(standby_of(client, keys, tmp_path / "office"), keys)
    with pytest.raises(StateError):
        begin(client)
    serve(
        ignore,
        client,
        SimpleNamespace(keys=lambda _: keys),
        ServiceSocket(client.control_socket),
        lambda: None,
        lambda: True,
    )
    eventually(lambda: not findings(client))
    with pytest.raises(StateError) as raised:
        take_over(outdated, keys)
    assert raised.value.code == "store-left"

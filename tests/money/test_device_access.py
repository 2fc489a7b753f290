"""A client answers only the calls that are meant for it, and only reads until its owner allows more."""

import shutil
from contextlib import closing
from threading import Event

import pytest
from worlds.btcd import MINER
from worlds.counter import Counter
from worlds.homely import PASS
from worlds.pairings import raises_code
from worlds.standbys import Computers
from worlds.two_offices import Offices
from worlds.waiting import eventually

from assent._client.settings.chosen_client import chosen_client
from assent._client.settings.device_access import allow_devices, device_access, record_gateway_access
from assent._client.stored_log.unsettled import unsettled_lines
from assent.events import ignore
from assent.service.call_listener import CallListener
from assent.service.devices import DeviceRequests
from cluster.errors import Refused, StateError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.party import opened
from cluster.process.settings.config import Config, write_config
from cluster.process.settings.gateway_config import GatewayConfig
from cluster.protocol.records.table import read
from cluster.protocol.requests.service import wallet_payloads as payloads
from cluster.protocol.requests.service.invoice_payloads import QuoteSource
from cluster.protocol.requests.service.phone_requests import (
    PhoneRequest,
    Result,
    read_result,
    write_phone_request,
)

RENT = payloads.DraftTransfer((payloads.Payee(MINER, 30_000),), rate_kvb=2_000)


class Service(Counter):
    """A wallet service that gets its calls from a coordinator on another machine."""

    def restart(self):
        self.devices = DeviceRequests(
            ignore, self.datadir, self.world.keys["client"], lambda: self.world.roster
        )

    def answer(self, question):
        return read_result(self.devices.submit(question).result(), question, self.world.roster, Result)[1]

    def allow(self, *words, fails=0):
        return self.pocket("client", "allow", *words, *PASS, fails=fails)


@pytest.fixture
def service(tmp_path, monkeypatch, capsys):
    return Service(Offices(tmp_path, monkeypatch, capsys).pocket)


def test_a_client_that_took_no_calls_answers_only_reads_until_its_owner_allows_more(service):
    assert service(payloads.GetOverview(5)).balance.available_sats > 0
    for wish in (
        RENT,
        payloads.GetToken(),
        payloads.DraftCancel("rent"),
        QuoteSource("a@localhost", 1, None),
    ):
        with raises_code(Refused, "reads-only"):
            service(wish)
    assert service.pocket("client", "allow", "payments", fails=2)["error"]["code"] == "passphrase-required"
    assert service.allow("payments", "--payer", "nobody", fails=2)["error"]["code"] == "unknown-member"
    assert service.allow("payments", "--payer", "node1") == {"access": "payments", "payers": ["node1"]}
    assert service(RENT).psbt
    with raises_code(Refused, "not-a-payer"):
        service(RENT, "node2")


def test_copies_of_a_call_draft_once_and_pay_once_and_are_never_refused_with_a_signature(service):
    service.allow("payments")
    draft = service.question(RENT)
    assert service.answer(draft).token == service.answer(draft).token
    confirm = service.question(payloads.ConfirmDraft(service.answer(draft).token))
    paid = service.answer(confirm).payment.id
    service.restart()
    assert service.answer(confirm).payment.id == paid
    assert [payment.id for payment in service(payloads.GetOverview(5)).payments] == [paid]
    for narrower in (("reads",), ("payments", "--payer", "node2")):
        service.allow(*narrower)
        service.restart()
        assert service.devices.submit(confirm).exception().code == "reads-only"


def test_a_service_answers_no_call_that_is_meant_for_another_client(service):
    roster, node = service.world.roster, service.world.seats["node1"].identity
    for client in ("", roster.clients[1].name):
        request = PhoneRequest(service.pocket.wallet.wallet_id, bytes(16), payloads.GetOverview(5), client)
        with raises_code(StateError, "not-running"):
            service.devices.submit(write_phone_request(request, node, roster)).result()


def gateway_beside(client, *payers):
    coordinator = DataDir(client.root.with_name("coordinator"), "regtest")
    coordinator.path.mkdir(0o700, parents=True, exist_ok=True)
    config = Config(
        "coordinator", "coord", "regtest", door=GatewayConfig("127.0.0.1:1", payers=payers or None)
    )
    write_private(coordinator.config_file, write_config(config))
    return coordinator


def stored_payers(client):
    with opened(client, "client") as party:
        return [read(record).payers for record in party.standing if record.kind == "devices-allowed"][-1:]


def test_the_gateways_payers_bind_the_client_on_a_machine_without_that_coordinator(service):
    coordinator = gateway_beside(service.datadir, "node1")
    with opened(service.datadir, "client") as party:
        record_gateway_access(party)
        height = party.store.height
        record_gateway_access(party)
        shutil.rmtree(coordinator.root)
        assert (device_access(party), party.store.height) == ((True, ("node1",)), height)


def test_what_devices_may_do_is_stored_before_one_of_them_acts(service):
    gateway_beside(service.datadir, "node1")
    assert service(RENT).psbt
    assert stored_payers(service.datadir) == [("node1",)]


def test_a_running_service_stores_edited_payers_and_takes_calls_beside_a_broken_file(service, monkeypatch):
    exchanged, troubles = Event(), []
    monkeypatch.setattr(CallListener, "_connect", lambda *_: None)
    monkeypatch.setattr(CallListener, "_exchange", lambda *_: exchanged.set())
    monkeypatch.setattr("assent.service.call_listener._RESTING_MS", 50)
    client, world = service.datadir, service.world
    write_private(gateway_beside(client, "node1").config_file, b"door: [")
    with closing(CallListener(troubles.append, client, world.keys["client"], lambda: world.roster, None)):
        eventually(exchanged.is_set)
        assert len(troubles) == 1
        gateway_beside(client, "node1", "node2")
        eventually(lambda: stored_payers(client) == [("node1", "node2")])
        gateway_beside(client, "node2")
        eventually(lambda: stored_payers(client) == [("node2",)])


def test_a_standby_gets_the_gateways_payers_although_no_service_has_run(tmp_path, monkeypatch, capsys):
    at = Computers(tmp_path, monkeypatch, capsys)
    gateway_beside(at.client("client"), "node1")
    at.with_standby()
    assert stored_payers(at.client("office")) == [("node1",)]


def edit_payers(client, *payers):
    gateway_beside(client, *payers)
    with opened(client, "client") as party:
        return record_gateway_access(party)


def test_a_corrected_list_applies_again_within_the_owners_choice(service):
    service.allow("payments", "--payer", "node1")
    assert edit_payers(service.datadir, "node1 node2") == (True, ())
    assert edit_payers(service.datadir, "node1", "node2") == (True, ("node1",))


def test_the_owner_lifts_the_list_of_a_gateway_that_is_gone(service):
    edit_payers(service.datadir, "node1")
    assert service.allow("payments")["payers"] == ["node1"]
    shutil.rmtree(gateway_beside(service.datadir).root)
    assert service.allow()["payers"] == ["node1"]
    service.allow("payments")
    assert service.allow()["payers"] is None


def test_an_edit_at_a_deposed_writer_is_listed_and_revives_no_older_choice(tmp_path, monkeypatch, capsys):
    at = Computers(tmp_path, monkeypatch, capsys).with_standby()
    at("client", "client", "allow", "reads")
    at.take_over("office")
    at("office", "client", "allow", "payments")
    edit_payers(at.client("client"), "node1")
    at.take_over("client")
    assert at("client", "client", "allow") == {"access": "payments", "payers": ["node1"]}
    assert unsettled_lines(at.client("client"))[1:] == ["  let only these nodes pay: node1"]


def test_a_gateway_without_a_list_allows_every_node_unless_the_owner_has_chosen(service):
    edit_payers(service.datadir, "node1")
    assert edit_payers(service.datadir) == (True, None)
    edit_payers(service.datadir, "node1")
    service.allow("payments")
    assert edit_payers(service.datadir) == (True, ("node1",))


def test_a_restored_writer_is_not_held_for_a_list_that_the_store_has(tmp_path, monkeypatch, capsys):
    at = Computers(tmp_path, monkeypatch, capsys).with_standby()
    at.copy("client", "backup")
    edit_payers(at.client("client"), "node1")
    at.index("client", "upload")
    at.copy("backup", "client")
    edit_payers(at.client("client"), "node1")
    at.take_over("client")
    assert (at.hold("client"), at.unsettled("client")) == (None, [])


def test_an_act_that_a_takeover_has_repeated_is_not_promised_again(tmp_path, monkeypatch, capsys):
    at = Computers(tmp_path, monkeypatch, capsys).with_standby()
    at.take_over("office")
    with opened(at.client("client"), "client") as party:
        allow_devices(party, (), may_act=False)
    at.take_over("client")
    assert unsettled_lines(at.client("client"))[1:] == ["  let other devices only read"]


def test_a_node_with_a_standby_beside_it_names_the_client_that_it_asks(tmp_path, monkeypatch, capsys):
    at = Computers(tmp_path, monkeypatch, capsys)
    at.home.lay_down()
    at.with_standby(at="node0")
    at("node0", "client", "use", "client", "--yes", passphrase=())
    assert chosen_client(at.home.datadir) == "client"

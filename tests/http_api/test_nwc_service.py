# tier: all
"""An app at the real relay and methods, while its client is restarted, restored or recovered."""

import shutil
import time
from contextlib import contextmanager

import pytest
from money.test_channel_money import is_idle
from websockets.exceptions import InvalidStatus
from worlds.channel_client import Purse, lay_down
from worlds.homely import PASS
from worlds.nwc import NwcApp
from worlds.ports import free_port

from assent._client.settings.service_config import read_service_config, service_file
from assent._client.tokens.tokens import read_tokens, reissue_tokens
from assent.events import ignore
from assent.http.public.server import serving_public
from cluster.io.storage.files import write_private
from cluster.io.storage.store import Store
from cluster.io.storage.witness import Witness
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.process.party import opened
from cluster.protocol.keys.seed import IdentityKey
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.table import note


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("nwc-service")
    with pytest.MonkeyPatch.context() as patch:
        return lay_down(root, patch), root


@pytest.fixture
def purse(made, monkeypatch, capsys):
    sleep, purse, port = time.sleep, Purse(*made, monkeypatch, capsys), free_port()
    monkeypatch.setattr(time, "sleep", sleep)  # the server's threads must not run the cluster
    monkeypatch.setattr("assent.http.nwc.relay.time", time.time)
    purse.keys.macaroon_key = lambda: bytes(32)
    purse.cluster.peer.release()
    settings = f"public: {{url: 'http://127.0.0.1:{port}', listen: {port}}}"
    write_private(service_file(purse.datadir), settings.encode())
    terms = "--nwc", "--scope", "read,receive,pay", "--daily", "100sat"
    purse.link = purse("token", "create", "app", *terms, *PASS)["link"]
    return purse


@contextmanager
def connected(purse):
    config = read_service_config(purse.datadir).public
    with serving_public(ignore, purse.datadir, purse.keys, config, {}), NwcApp(purse.link) as app:
        yield app


def state(app, invoice):
    return app.call("lookup_invoice", invoice=invoice)["result"]["state"]


def pay(purse, app, invoice, until=is_idle):
    request = app.send("pay_invoice", invoice=invoice)
    assert state(app, invoice) == "pending"
    purse.serve(until)
    return request


def reply(purse, app, request):
    while not app.has_reply(request):
        purse.cluster.run(ms=50)
    return app.reply(request)


def test_a_live_payment_and_its_charge_outlast_a_snapshot_and_the_wallet_database(purse):
    peer, (text, preimage) = purse.cluster.peer, purse.cluster.peer_invoice(60_000)
    peer.network.is_holding = True
    with connected(purse) as app:
        made = app.call("make_invoice", amount=1_500_000)["result"]
        pay(purse, app, text, lambda _: peer.network.held)
    with opened(purse.datadir) as party:
        write_snapshot(party.store, NEEDED["client"])
    purse.lose_database()
    with connected(purse) as app:
        refused = app.call("pay_invoice", invoice=purse.cluster.peer_invoice(60_000)[0])
        assert (refused["error"]["code"], state(app, made["invoice"])) == ("QUOTA_EXCEEDED", "pending")
        peer.release()
        assert reply(purse, app, pay(purse, app, text))["result"]["preimage"] == preimage.hex()
    assert purse("token", "list")["tokens"][0]["left_today_sats"] == 40


def test_a_restored_directory_does_not_pay_a_forgotten_payment_again(purse, tmp_path):
    text = purse.cluster.peer_invoice(60_000)[0]
    shutil.copytree("client", tmp_path / "old")
    with connected(purse) as app:
        pay(purse, app, text)
    shutil.rmtree("client")
    shutil.copytree(tmp_path / "old", "client")
    with connected(purse) as app:
        assert app.call("lookup_invoice", invoice=text)["error"]["code"] == "NOT_FOUND"
        error = reply(purse, app, pay(purse, app, text))["error"]
        assert "policy-invoice-twice" in error["message"] and "perhaps paid" in error["message"]
        assert error["code"] == "OTHER"
        assert app.call("lookup_invoice", invoice=text)["result"]["state"] == "pending"


def test_a_client_with_a_new_seed_serves_no_old_link(purse):
    purse.keys.identity = lambda: IdentityKey(bytes(32))
    with opened(purse.datadir) as party:
        reissue_tokens(party, purse.keys)
    with pytest.raises(InvalidStatus, match="404"), connected(purse):
        pass


def test_a_recovered_client_serves_no_link_even_if_it_is_given_the_record(purse):
    database, recovered = purse.datadir.database, purse.datadir.path / "recovered"
    with opened(purse.datadir) as party, Store.create(recovered) as store:
        [token] = read_tokens(party)
        store.append([note(RosterRecord(1, encode(purse.cluster.roster))), note(token.record)])
    Witness.beside(recovered).replace(Witness.beside(database))
    recovered.replace(database)
    with pytest.raises(InvalidStatus, match="404"), connected(purse):
        pass

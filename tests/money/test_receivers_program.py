# tier: all
"""What a program can do with the data directory of a receiver."""

import io

import pytest
from msgspec.structs import replace
from worlds import receivers
from worlds.channel_client import Hosted, Purse
from worlds.homely import PASS
from worlds.unstored import sell

import assent
from assent._client.settings.service_config import service_file
from assent.cli.commands import run
from assent.http.handlers import _last_sync
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.party import opened, public_file
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.roster.public_part import read_public_part, write_public_part

PASSPHRASE = "correct horse"
ROUTES = b"public: {url: 'https://news.example', paywall: [{path: /paid, price: 500sat}]}"


class Site(Hosted, receivers.Shop):
    user = "web"


@pytest.fixture
def site(tmp_path, monkeypatch, capsys):
    """The commands of the receiver `web`."""
    cluster = Site.opened()
    cluster.look_up("client")
    cluster.stop("web")
    monkeypatch.chdir(tmp_path)
    write_private(tmp_path / "pass", PASSPHRASE.encode())
    init = f"init --role client --name web --network {cluster.network} --datadir made --kdf-memory 19"
    assert run([*init.split(), *PASS]) == 0
    datadir = DataDir(tmp_path / "made", cluster.network)
    config = datadir.path / "config.yaml"
    config.write_text(config.read_text().replace("role: client", "role: viewer"))
    entry = cluster.coordinator.roster.receiver(cluster.key("web"))
    part = read_public_part(public_file(datadir).read_bytes())
    part = replace(part, role="viewer", identity=entry.identity, transport=entry.transport)
    public_file(datadir).write_bytes(write_public_part(part, cluster.seats["web"].identity))
    with opened(datadir, "client") as party:
        party.append_records(RosterRecord(cluster.now.wall_ms, encode(cluster.roster)))
        party.store.append(list(cluster.seats["client"].disk))
    site = Purse(cluster, tmp_path, monkeypatch, capsys)
    write_private(service_file(site.datadir), ROUTES)
    return site


def code_of(call, *args, **options):
    with pytest.raises(ClusterError) as raised:
        call(*args, **options)
    return raised.value.code


def test_it_asks_about_its_own_sale_and_follows_its_events(site):
    with site.cluster.acting_as("web"):
        [sold] = sell(site.cluster)
    assert site("invoice", "status", sold, "--wait", "1s")["status"] == "paid"
    locked = assent.Wallet.open("client", name="channels")
    assert code_of(locked.invoice, sold, wait_s=1) == "passphrase-required"
    wallet = assent.Wallet.open("client", name="channels", passphrase=PASSPHRASE)
    assert wallet.invoice(sold, wait_s=1).status == "paid"
    events = list(wallet.watch(follow=False))
    assert "invoice.paid" in [event.type for event in events]
    assert wallet.latest_cursor() == events[-1].cursor


def test_its_passphrase_unlocks_nothing_else(site):
    wallet = assent.Wallet.open("client", name="channels", passphrase=PASSPHRASE)
    assert code_of(wallet.create_invoice, 1_000, key="a") == "wrong-role"
    assert code_of(wallet.cancel_invoice, "a") == "wrong-role"
    assert code_of(wallet.connect_app, "app") == "wrong-role"
    assert code_of(wallet.channels) == "wrong-role"


def test_it_is_told_its_role_when_it_reads_the_coins_or_books(site):
    wallet = assent.Wallet.open("client", name="channels")
    for sync in (True, False):
        for read in (wallet.balance, wallet.history, wallet.utxos, wallet.payments):
            assert code_of(read, sync=sync) == "wrong-role"
        assert code_of(wallet.export, io.StringIO(), sync=sync) == "wrong-role"
    with site.opened() as (_, synced):
        assert code_of(_last_sync, synced) == "wrong-role"

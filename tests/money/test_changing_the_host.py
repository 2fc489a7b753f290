# tier: all
"""A client names a new host and repairs it, and other clients and the wallet service follow."""

import pytest
from msgspec.structs import replace
from worlds import channel_client
from worlds.channel_client import Purse, lay_down
from worlds.channel_hosts import Hosts
from worlds.channel_members import HOST, OTHER
from worlds.channels import NODE_ID
from worlds.homely import PASS
from worlds.stripped import count_records, strip

from assent._client.channels.host_search import known_host, note_appointment
from assent._client.channels.invoices import invoicing
from assent._client.channels.news_line import news_line
from assent.service.channels import ChannelWorker
from cluster.errors import Refused, UsageError, Waiting
from cluster.features.channels.protocol.clients.payments import AskInvoices
from cluster.features.channels.protocol.members.hosts import Appointment, approve


@pytest.fixture
def purse(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(channel_client._Link, "connected", lambda link: True)
    return Purse(lay_down(tmp_path, monkeypatch, Hosts), tmp_path, monkeypatch, capsys)


def channel(purse, *words, fails=None):
    result = purse("channel", *words, *PASS, fails=fails.exit_code if fails else 0)
    return result["error"]["code"] if fails else result


def test_a_client_names_a_host_and_gives_it_the_book_and_an_unpaid_invoice(purse, tmp_path, monkeypatch):
    cluster, book = purse.cluster, tmp_path / "old-host.book"
    invoice = purse("invoice", "create", "5000sat")["invoice"]
    strip(purse.datadir)
    assert channel(purse, "recover", "--yes", fails=Refused) == "channel-refused"
    cluster.stop(HOST)
    assert channel(purse, "host", "nobody", fails=UsageError) == "unknown-coordinator"
    assert channel(purse, "host", OTHER, "--wait", "0s", fails=Waiting) == "channel-waiting"
    cluster.approve(OTHER, "node0", "node2")
    cluster.host = OTHER
    host = channel(purse, "host", OTHER)
    assert (host["host"], host["node_id"]) == (OTHER, NODE_ID.hex())
    assert host["lacking_books"] == host["lacking_addresses"] == [cluster.channel_id.hex()]

    book.write_bytes(cluster.book_file(0)[0] + b"the host's index")
    channel(purse, "upload", str(book))
    cluster.shelves[OTHER].clear()
    assert channel(purse, "address", cluster.channel_id.hex()[:4], "a b", fails=UsageError) == "invalid-peer"
    channel(purse, "address", cluster.channel_id.hex()[:4], "Peer.example")
    host = channel(purse, "host")
    assert host["lacking_books"] == host["lacking_addresses"] == []
    cluster.wait(lambda: cluster.connection and cluster.peer.is_live)
    assert cluster.calls[-1] == (OTHER, "peer.example:9735")
    cluster.peer.pay(invoice, cluster.blocks.tip + 147)
    assert purse("invoice", "status", invoice, "--wait", "30s")["preimage"]

    stranger = Purse(cluster, tmp_path, monkeypatch, purse.capsys)
    assert channel(stranger, "list")["channels"][0]["is_connected"]


def test_the_service_follows_the_owners_and_not_a_coordinators_word(purse):
    cluster = purse.cluster
    invoice = purse("invoice", "create", "5000sat")
    payment_hash = bytes.fromhex(invoice["payment_hash"])
    with purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
        worker, change = ChannelWorker(client, wallet, line), cluster.change_to(OTHER)
        signers = (cluster.seats[name].identity for name in ("node0", OTHER))
        forged = Appointment(tuple(approve(cluster.group, change, it.public, it.sign) for it in signers))
        note_appointment(line.connection, line.wallet, forged)
        assert known_host(line.connection, line.wallet).name == HOST
        cluster.stop(HOST)
        cluster.hand_to(OTHER)
        for _ in range(40):
            worker.step()
            cluster.run(ms=500)
        assert line.host.name == OTHER
    assert cluster.ask_news(AskInvoices((payment_hash,))).invoices[0].invoice == invoice["invoice"]


def test_the_locks_in_the_file_of_release_14_are_recorded_once(purse, monkeypatch):
    record = invoicing._record
    monkeypatch.setattr(invoicing, "_record", lambda *given: replace(record(*given), lock=None))
    payment_hash = bytes.fromhex(purse("invoice", "create", "5000sat")["payment_hash"])
    with purse.opened() as (_, wallet):
        file = purse.datadir.path / f"invoice-locks-{wallet.ledger.wallet_id.hex()[:16]}"
    for lock in (b"1" * 129, b"2" * 129):
        file.write_bytes(bytes(161) + payment_hash + lock + payment_hash + b"torn")
        with purse.opened():
            assert not file.exists()
    strip(purse.datadir)
    with purse.opened() as (_, wallet):
        assert wallet.ledger.index.invoices.with_hash(payment_hash).record.lock == b"1" * 129
    assert count_records(purse.datadir, "invoice") == 2

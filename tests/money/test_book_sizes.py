# tier: all
"""Books as a client meets them: the members' cap, the disks, and which one a channel takes."""

import re
from types import SimpleNamespace

import pytest
from worlds.channel_client import lay_down
from worlds.channel_members import HOST
from worlds.channel_savings import Saver, Unopened
from worlds.channels import ADDRESS

from cluster.errors import Refused, StateError, UsageError
from cluster.features.channels.host.opening.proposals import free_books
from cluster.features.channels.process.book_files import BookFiles
from cluster.protocol.records.table import note
from cluster.signer.judge.profiles import Texts
from lightning.values import Refusal


def set_cap(cluster, name, bits):
    profiles, wallet_id, at_ms = (
        cluster.node(name).policies.profiles,
        cluster.wallet.wallet_id,
        cluster.now.wall_ms,
    )
    text = re.sub(
        r"\nchannels:(\n  book_bits: \d+)?",
        f"\nchannels:\n  book_bits: {bits}",
        profiles.kept[wallet_id].text,
    )
    cluster.write(
        name, note(profiles.entry_of(Texts(text), wallet_id, at_ms=at_ms, policy_ms=at_ms), wallet_id)
    )
    cluster.restart(name)
    cluster.run(ms=6_000)


def test_the_cap_and_the_disk_are_checked_before_dealing_and_a_book_above_the_cap_is_not_used(
    tmp_path, monkeypatch, capsys
):
    cluster = lay_down(tmp_path, monkeypatch, Unopened)
    saver = Saver(cluster, tmp_path, monkeypatch, capsys)
    monkeypatch.setattr("shutil.disk_usage", lambda path: SimpleNamespace(free=3 * 10**9))
    saver.channel("deal", "--bits", "9", "--payments-a-day", "5", fails=UsageError.exit_code)
    for name in cluster.node_names:
        saver.channel("deal", "--bits", "19", fails=Refused.exit_code)
        set_cap(cluster, name, 24)
    saver.channel("deal", "--payments-a-day", "100000", fails=StateError.exit_code)
    saver.channel("deal", "--bits", "10")
    set_cap(cluster, "node0", 9)
    saver.earn(cluster.wallet, 5_000_000)
    saver.open()
    assert cluster.channel.proposal.book.bits == 9


@pytest.fixture
def saver(tmp_path, monkeypatch, capsys):
    saver = Saver(lay_down(tmp_path, monkeypatch, Unopened), tmp_path, monkeypatch, capsys)
    saver.earn(saver.cluster.wallet, 5_000_000)
    saver.cluster.run(ms=6_000)
    return saver


def test_a_full_disk_at_the_host_is_said_before_any_dealing(saver, tmp_path, monkeypatch):
    host = tmp_path / "host"
    saver.cluster.hosted().parts.context.books = BookFiles(host)
    monkeypatch.setattr(
        "shutil.disk_usage", lambda path: SimpleNamespace(free=0 if path.parent == host else 10**12)
    )
    monkeypatch.delattr("assent._client.channels.opening.books.deal_into")
    for words in (("deal",), ("accept", "127.0.0.1:9735")):
        assert "free 51 MB there" in saver.channel(*words, fails=Refused.exit_code)["error"]["text"]


@pytest.mark.parametrize(("ready", "asked"), [("9", "10"), ("10", "9")])
def test_an_opening_takes_the_book_of_its_size(saver, monkeypatch, ready, asked):
    monkeypatch.setattr("cluster.features.channels.protocol.clients.books.DEFAULT_BITS", 9)
    for bits in (ready, "9"):
        saver.channel("deal", "--bits", bits)
    saver.open("--bits", asked)
    assert saver.cluster.channel.proposal.book.bits == int(asked)


def test_an_offer_takes_a_large_book_only_if_that_is_reserved_for_it(saver, monkeypatch):
    for name in ("DEFAULT_BITS", "MAX_SMALL_BITS"):
        monkeypatch.setattr(f"cluster.features.channels.protocol.clients.books.{name}", 9)
    cluster, stranger = saver.cluster, b"\2" * 33
    saver.channel("deal", "--bits", "10")
    cluster.connect()
    cluster.peer.open(1_000_000, 0)
    cluster.run(ms=2_000)
    assert [each.why.tag for each in cluster.status().acceptance.declined] == ["channel-no-book"]
    saver.channel("accept", "--call", f"{cluster.peer.node_id.hex()}@{ADDRESS}", "--bits", "10")
    cluster.restart(HOST)
    cluster.run(ms=2_000)
    wallet = cluster.hosted().parts
    with pytest.raises(Refusal):
        free_books(wallet, stranger, we_fund=False)
    cluster.upload(0)
    assert [free_books(wallet, peer, we_fund=False)[0].bits for peer in (stranger, cluster.peer.node_id)] == [
        9,
        10,
    ]

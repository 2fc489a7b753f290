"""The members' cap on a book's bits, as a client meets it."""

import re
from types import SimpleNamespace

import pytest
from worlds.channel_client import lay_down
from worlds.channel_savings import Saver, Unopened

from cluster.errors import Refused, StateError, UsageError
from cluster.protocol.records.table import note
from cluster.signer.judge.profiles import Texts

pytestmark = pytest.mark.slow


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

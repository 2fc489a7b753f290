"""Connections, the scan's file and summaries have room for every channel, or give each its turn."""

from types import SimpleNamespace
from unittest.mock import Mock

from worlds.channel_fellows import Unhosted
from worlds.channel_log import World
from worlds.nested import fresh

from cluster.features.channels.host.peers import MAX_STRANGERS
from cluster.features.channels.process import peer_dialer, scan
from cluster.features.channels.process.peer_links import MAX_HANDSHAKES, PeerLinks
from cluster.features.channels.protocol.members.exchange import MAX_OPENINGS, MAX_PREIMAGES, Summary
from cluster.features.channels.protocol.reports import Report
from cluster.features.channels.signer.fellowship.summaries import TURN_MS, Summaries
from lightning.bolt3.tx import Input, Output, Tx
from lightning.sightings import MAX_WITNESS_ITEMS, Closing, Second, Taken, Trace, Watch
from lightning.values import MAX_CHANNELS, MAX_HTLCS


def test_the_peer_of_the_last_channel_may_call_beside_all_strangers():
    caller = SimpleNamespace(dialled=None, announced=True)
    callers = dict.fromkeys(range(MAX_CHANNELS - 1 + MAX_STRANGERS + MAX_HANDSHAKES), caller)
    assert PeerLinks._admits(SimpleNamespace(_open=callers), "")


def test_every_peer_is_called_within_four_timeouts_although_none_answers(monkeypatch):
    monkeypatch.setattr(peer_dialer, "Thread", lambda target, args, **_: Mock(start=lambda: target(*args)))
    dialer, called = peer_dialer.Dialer(Mock(connect=Mock(side_effect=TimeoutError)), lambda: None), set()
    dialer.want({fresh(): ("127.0.0.1:9735",) for _ in range(MAX_CHANNELS)})
    for turn in range(4):
        dialer.start_due((), turn * peer_dialer.CONNECT_S)
        for peer, _ in dialer.finished():
            called.add(peer)
            dialer.note_failure(peer, turn * peer_dialer.CONNECT_S)
    assert len(called) == MAX_CHANNELS


def test_the_scan_reads_its_file_after_every_channel_has_closed_with_all_htlcs(tmp_path):
    count, height, terms = 2 * MAX_HTLCS + 4, 2**31, World().open().channel.terms
    taken = Taken(height, 0, fresh(), 10**15, (fresh(),) * MAX_WITNESS_ITEMS)
    closing = Closing(height, Tx((Input(fresh(), 0, 0),), (Output(10**15, bytes(34)),) * count))
    seconds = (Second(height, 0, (fresh(), 0), 10**15, taken),) * count
    before = scan.ChannelScan(tmp_path / "scan")
    for watch in (Watch(fresh(), 1, terms, bytes(34)) for _ in range(MAX_CHANNELS)):
        trace = Trace(watch, None, closing, (taken,) * count, seconds=seconds)
        before._channels[watch], before.closes[watch.channel] = scan._Progress(trace, height), closing.tx
    before._save()
    assert len(scan.ChannelScan(tmp_path / "scan").traces(height)) == MAX_CHANNELS


def test_summaries_tell_every_preimage_opening_and_transaction_in_turn(monkeypatch):
    member = Unhosted().member("node0")
    preimages = [fresh() for _ in range(2 * MAX_PREIMAGES)]
    openings = [(fresh(), ()) for _ in range(2 * MAX_OPENINGS)]
    txs = [(fresh(), Tx((Input(fresh(), 0, 0),), ())) for _ in range(400)]
    summaries, told = Summaries(member), []
    monkeypatch.setattr(member.claiming.preimages, "lacking_in_log", lambda: preimages)
    monkeypatch.setattr(member.preimages, "pass_on", lambda *_: openings)
    monkeypatch.setattr(summaries, "_transactions", lambda: txs)
    for now_ms in (0, TURN_MS):
        summaries.look(Report(0), Mock(now=Mock(monotonic_ms=now_ms)))
        told += [
            *summaries.needs.preimages,
            *summaries.needs.openings,
            *summaries.lacking_in(Summary(0), now_ms),
        ]
    assert len(told) == len(set(told)) == len(preimages) + len(openings) + len(txs)

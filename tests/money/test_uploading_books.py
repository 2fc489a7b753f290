# tier: all
"""What the upload of a book costs, against a real host with real files."""

import time

import pytest
from worlds.channel_client import lay_down
from worlds.channel_savings import Saver, Unopened

from assent._client.channels.host_link import HostLink
from assent._client.channels.opening import books
from cluster.errors import Misbehaviour, Refused
from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.wallet import HostedWallet
from cluster.features.channels.process.book_files import BookFiles
from cluster.features.channels.protocol.clients.requests import BOOK_PIECE_BYTES, BookPiece
from cluster.io.transport.bucket import DEFAULT_ALLOWANCE, Allowance, PeerBuckets

PIECE_BYTES = 2_048
DEAL = "deal", "--bits", "9"


@pytest.fixture
def saver(tmp_path, monkeypatch, capsys):
    saver = Saver(lay_down(tmp_path, monkeypatch, Unopened), tmp_path, monkeypatch, capsys)
    saver.cluster.run(ms=6_000)
    saver.context = saver.cluster.hosted().parts.context
    saver.context.books = BookFiles(tmp_path / "host")
    monkeypatch.setattr("assent._client.channels.dealing.files.BOOK_PIECE_BYTES", PIECE_BYTES)
    return saver


def on_piece(monkeypatch, act):
    """Call `act` before each piece is sent. What it returns replaces the reply."""
    call = HostLink._call

    def watched(link, request, *rest):
        return (isinstance(request.asks, BookPiece) and act(request.asks)) or call(link, request, *rest)

    monkeypatch.setattr(HostLink, "_call", watched)


def test_inner_pieces_cost_the_host_no_status_no_turn_and_no_look_at_its_books(saver, monkeypatch):
    calls, counts = [], []
    for owner, name in ((HostedWallet, "answer"), (HostedWallet, "run"), (WalletParts, "unused_books")):
        real = getattr(owner, name)
        monkeypatch.setattr(owner, name, lambda *it, do=real: calls.append(1) or do(*it))
    on_piece(monkeypatch, lambda _: counts.append(len(calls)))
    saver.channel(*DEAL)
    assert len(counts) == 65 and counts[-1] - counts[1] < 16 and saver.cluster.status().books


def test_an_upload_stays_below_the_coordinators_rate_limit(saver, monkeypatch):
    scale = PIECE_BYTES / BOOK_PIECE_BYTES
    monkeypatch.setattr(books, "_UPLOAD_BYTES_A_SECOND", scale * books._UPLOAD_BYTES_A_SECOND)
    allowance = Allowance(10**6, 10**6, scale * DEFAULT_ALLOWANCE.bytes_per_second, 2 * PIECE_BYTES)
    buckets, admitted = PeerBuckets(allowance, time.monotonic()), []
    on_piece(monkeypatch, lambda piece: admitted.append(buckets.admit(len(piece.data), time.monotonic())))
    saver.channel(*DEAL)
    assert all(admitted)


def test_an_upload_goes_on_after_a_bad_reply_a_disk_fault_and_a_restart(saver, monkeypatch, tmp_path):
    def fail(_):
        raise OSError(28, "No space left on device")

    def at_tenth(act):
        acts = [act]
        on_piece(patch, lambda piece: piece.offset == 10 * PIECE_BYTES and acts and acts.pop()())

    with monkeypatch.context() as patch:
        at_tenth(lambda: b"\xc1")
        saver.channel(*DEAL, fails=Misbehaviour.exit_code)
        monkeypatch.delattr("assent._client.channels.opening.books.deal_into")
        at_tenth(lambda: patch.setattr("cluster.features.channels.process.book_files.sync", fail))
        assert "no space" in saver.channel(*DEAL, fails=Refused.exit_code)["error"]["text"]
    with monkeypatch.context() as patch:
        at_tenth(lambda: setattr(saver.context, "books", BookFiles(tmp_path / "host")))
        saver.channel(*DEAL)
    assert len(saver.cluster.status().books) == 1

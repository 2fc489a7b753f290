"""A deposit is found although the server announces its block before the scripts that it changed."""

from contextlib import closing

from worlds.core_peer import CorePeer, a_long_chain
from worlds.paper_electrum import DEPOSIT, OTHER, SPEND, WALLET, Line
from worlds.paper_peer import with_block

from chain.agreeing import CrossChecked
from chain.electrum import Electrum
from chain.nodes import Nodes
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from taproot import Network


def sync(book, source):
    follow(book, source, (0, 0), 0, lambda *_: None)


def test_a_late_deposit_that_was_spent_meanwhile_is_not_counted(tmp_path):
    line = Line(a_long_chain([OTHER] * 3))
    with closing(WalletDb(tmp_path / "coins", WALLET)) as book:
        with closing(Electrum(tmp_path / "h", Network.REGTEST, line)) as source:
            sync(book, source)
            line.blocks = with_block(line.blocks, DEPOSIT)
            sync(book, source)  # the command ends before the notification
        blocks = with_block(line.blocks, SPEND)  # by another client, or `assent sign`
        for _ in range(3):
            with closing(Electrum(tmp_path / "h", Network.REGTEST, Line(blocks))) as source:
                sync(book, source)
            blocks = with_block(blocks)
        assert book.totals() == (29_000, 0)


def test_a_late_notification_is_no_disagreement(tmp_path):
    before = a_long_chain([OTHER] * 3)
    after, line = with_block(before, DEPOSIT), Line(before)
    with CorePeer(after) as peer, closing(WalletDb(tmp_path / "coins", WALLET)) as book:
        peer.blocks = before
        with closing(
            CrossChecked(
                [
                    Nodes(tmp_path / "n", Network.REGTEST, [peer.place]),
                    Electrum(tmp_path / "h", Network.REGTEST, line),
                ]
            )
        ) as source:
            sync(book, source)
            peer.blocks = line.blocks = after
            sync(book, source)
            assert book.totals() == (100_000, 0)

"""A client's real commands with savings and an empty channel wallet, on the chain that the members see."""

import json

from worlds.channel_client import Hosted, Purse
from worlds.channels import ADDRESS, SATS, Shelf
from worlds.homely import PASS

from lightning.bolt3.tx import Output, Tx
from lightning.book_index import locks_size
from taproot import WalletPath


class _Pieces(Shelf):
    """Takes a book in several pieces."""

    data = b""

    def add_piece(self, group, header, offset, data):
        self.data = self.data[:offset] + data
        is_whole = len(self.data) > locks_size(header)
        return super().add_piece(group, header, 0, self.data) if is_whole else len(self.data)


class Unopened(Hosted):
    """A cluster for `lay_down` with no channel, no book and no coins."""

    def __init__(self):
        super().__init__(books=0)
        self.blocks.unspent, self.books.__class__ = {}, _Pieces
        paths = (WalletPath(branch, index) for branch in (0, 1) for index in range(12))
        self._paths = {self.wallet.public.script(path): path for path in paths}

    def accept(self):
        return self


class Saver(Purse):
    """`sent` has every transaction that the client has broadcast, by txid."""

    def __init__(self, cluster, root, patch, capsys):
        super().__init__(cluster, root, patch, capsys)
        self.sent, send = {}, self.node.send

        def keep(raw):
            send(raw)
            self.sent[Tx.parse(raw).txid()] = Tx.parse(raw)

        self.node.send = keep

    def earn(self, wallet, *amounts):
        script = wallet.public.script(WalletPath(0, 0))
        deposit = self.node.tx([], [(script, sats) for sats in amounts])
        self.node.confirm(deposit)
        self.cluster.blocks.unspent |= {
            (deposit.txid, n): Output(sats, script) for n, sats in enumerate(amounts)
        }
        self.cluster.mine()

    def mine(self):
        for txid in self.node.pool:
            self.cluster.blocks.offer(self.sent[txid])
        self.node.confirm()
        self.cluster.mine()

    def channel(self, *words, fails=0):
        return json.loads(self.printed("channel", *words, *PASS, "--json", fails=fails))

    def opening(self, *options, sats=SATS):
        """Return the words of `assent channel open`."""
        return "open", f"{self.cluster.peer.node_id.hex()}@{ADDRESS}", f"{sats}sat", "--bits", "9", *options

    def open(self, *options, sats=SATS, fails=0):
        return self.channel(
            *self.opening("--fee", "2sat/vB", "--wait", "0s", *options, sats=sats), fails=fails
        )

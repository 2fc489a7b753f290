"""A client's real commands with savings and an empty channel wallet, on the chain that the members see."""

import json
from contextlib import suppress

from worlds.channel_client import Hosted, Purse
from worlds.channel_members import Nodes, made
from worlds.channels import ADDRESS, SATS, Shelf
from worlds.homely import PASS

from cluster.protocol.messages.kinds import Decision, Kind
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer, NothingToAnswer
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


class _Asking(Nodes):
    def adopt(self, name, text):
        super().adopt(name, text + "  - name: strangers\n    when: {pays_only: anyone}\n    then: ask\n")


class Unopened(Hosted):
    """A cluster for `lay_down` with no channel, no book and no coins. If it `approves`, owners do at once."""

    approves = False

    def __init__(self):
        self._asked = set()
        super().__init__(books=0)
        self.blocks.unspent, self.books.__class__ = {}, _Pieces
        paths = (WalletPath(branch, index) for branch in (0, 1) for index in range(12))
        self._paths = {self.wallet.public.script(path): path for path in paths}

    def step(self):
        super().step()
        if self.approves:
            self.approve_all()

    def approve_all(self):
        while self._asked:
            name, request_id = self._asked.pop()
            with suppress(NothingToAnswer):
                self.answer(name, Answer(request_id, True, request_number(request_id)))

    def deliver(self, envelope):
        if envelope.kind is Kind.VERDICT and (message := self._open(envelope)).body.decision is Decision.ASK:
            self._asked.add((envelope.sender, message.header.request_id))
        super().deliver(envelope)

    def _made(self, t, n):
        return made(t, n, _Asking)


class Saver(Purse):
    """`sent` has every transaction that the client has broadcast, by txid."""

    def __init__(self, cluster, root, patch, capsys):
        super().__init__(cluster, root, patch, capsys)
        self.sent, send = {}, self.node.send

        def keep(raw):
            send(raw)
            self.sent[Tx.parse(raw).txid()] = Tx.parse(raw)

        self.node.send = keep
        self.skip(0)

    def approve(self):
        self.cluster.approve_all()
        self.cluster.run(ms=1_000)

    def skip(self, blocks):
        """Mine empty blocks."""
        self.cluster.mine(blocks)
        while len(self.node.made) <= self.cluster.blocks.tip:
            self.node.mine([])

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
        return json.loads(self.printed("channel", *words, *PASS, "--json", fails=fails) or "{}")

    def opening(self, *options, sats=SATS):
        """Return the words of `assent channel open`."""
        return "open", f"{self.cluster.peer.node_id.hex()}@{ADDRESS}", f"{sats}sat", "--bits", "9", *options

    def open(self, *options, sats=SATS, fails=0):
        return self.channel(
            *self.opening("--fee", "2sat/vB", "--wait", "0s", *options, sats=sats), fails=fails
        )

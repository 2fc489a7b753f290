"""The real host and honest members, with several peers, on the simulated chain."""

from collections import Counter
from functools import cache
from hashlib import sha256
from itertools import count
from random import Random
from unittest.mock import patch

from worlds import channels, nested
from worlds.channel_members import OTHER
from worlds.kept_duties import check_kept
from worlds.many_peers import Many

from cluster.features.channels.host import ports
from cluster.features.channels.host.opening import proposals
from cluster.features.channels.protocol.clients.payments import PayInvoices
from taproot import WalletPath
from tests.lightning.simulation.backend import Backend
from tests.lightning.simulation.chain import Chain
from tests.lightning.simulation.money import Funded, Order, Outside
from tests.lightning.simulation.neighbours.peer import Neighbour
from tests.lightning.simulation.run import OPENING_FEERATE

CROWD = 10
"""So many peers with full channels reach the limit that version 3 has for a whole wallet."""


class _FirstBlocks(channels.Chain):
    """The chain on which the channels are opened. It copies each block to `copy`."""

    def __init__(self):
        super().__init__()
        self.copy = Chain(self.tip)

    def mine(self, blocks=1):
        self.copy.tip = self.tip + 1
        for tx in self.mempool.values():
            self.copy.give(tx)
        super().mine(blocks)
        self.copy.tip = self.tip


class Neighbourhood(Many):
    """Each side funds two channels of `peers`, and all can pay both ways. Nothing in those of `crowd` is ours."""

    def __init__(self, t, n, crowd):
        self.backends, self.channel_ids, self.story, self.counts = {}, {}, [], Counter()
        self.luck = Random(0)
        super().__init__(t, n, books=4 + crowd, spare=True, chain=_FirstBlocks())
        self.peers = [self._add(opening) for opening in (self.accept, self.open) * 2]
        self.crowd = [self._add(lambda: self.accept(push_msat=0)) for _ in range(crowd)]
        self.use(Neighbour())
        self.run(ms=35_000)
        self.stop(OTHER)
        self._take_chain()

    def _add(self, opening):
        self.use(peer := Neighbour())
        opening()
        self.channel_ids[peer] = self.channel_id
        if peer.balances.theirs_msat:
            for _ in range(1 if peer.terms.we_fund else 2):
                assert self.pay_invoice(self.peer_invoice(45_000_000)[0]).preimage
        return peer

    def _take_chain(self):
        places = ((branch, index) for branch in (0, 1) for index in range(20))
        paths = {self.wallet.public.script(WalletPath(*place)): place for place in places}
        funded = {
            it.funding: Funded(not it.terms.we_fund, it.balances.theirs_msat // 1000)
            for it in self.channel_ids
        }
        self.outside = Outside(frozenset(paths), self.balance_sats(), funded)
        self.blocks, self.first_txs = self.blocks.copy, len(self.blocks.mined)
        self.backends = {name: Backend(self.blocks, paths) for name in self.node_names}

    def note(self, kind, detail=""):
        self.counts[f"real host: {kind}"] += 1
        when = f"block {self.blocks.tip}, {self.now.monotonic_ms / 1000:.1f} s, entry {self.state.height}"
        self.story.append(f"{when}: {kind}" + f": {detail}" * bool(detail))

    @property
    def state(self):
        return self.hosted().parts.records.state

    def perform(self, name, step):
        super().perform(name, step)
        if name in self.backends and step.store and self.luck.random() < 0.2:
            check_kept(self.member(name).claiming)
            self.counts["comparisons of kept duties"] += 1

    # Connections.

    def hang_up(self, peer):
        for number in [number for number, (other, *_) in self.others.items() if other is peer]:
            del self.others[number]
            self.tell_host(ports.Disconnected(number, "connection reset"))

    def call(self, peer):
        self.hang_up(peer)
        self.others[number := next(self._numbers)] = peer, [], self.channel_ids[peer]
        peer.connected()
        self.tell_host(ports.Connected(number, peer.node_id, peer.features))

    def _carry(self):
        """Let members' messages overtake those of peers, and those of one peer another's."""
        if self.backends and self.others:
            if self._wire and self.luck.random() < 0.3:
                return False
            number = self.luck.choice(list(self.others))
            self.others[number] = self.others.pop(number)
        return super()._carry()

    # The chain.

    def _look(self, name):
        if not self.backends:
            return super()._look(name)
        backend, claiming = self.backends[name], self.member(name).claiming
        backend.show(claiming, self.now)
        backend.broadcast(claiming)
        backend.show(claiming, self.now)
        self._work[name], report = claiming.chain_work(), backend.report(self.wallet.wallet_id, self.now)
        return self.perform(name, self.node(name).receive_chain(report, self.now, self.entropy()))

    def mine(self, blocks=1, *txs):
        """Mine a block for each of a peer's transactions, and then more. Members look only after the last."""
        if not self.backends:
            super().mine(blocks)
            return
        chain = self.blocks
        for tx in txs:
            chain.mine(chain.tip + 1, [tx])
        for step in filter(None, (min(blocks, 1), max(0, blocks - 1))):
            chain.mine(chain.tip + step)
        for name in self.node_names:
            self._look(name)

    # Payments.

    def start_paying(self, peer, msat):
        """Order an invoice of a peer paid. Return the payment's id, its request and its hash."""
        invoice, preimage = peer.network.invoice(msat, self.now_s, life_s=86_400)
        (payment_id, request), payment_hash = self.order(invoice, max_fee_msat=0), sha256(preimage).digest()
        self.outside.orders[payment_id] = Order(payment_hash, msat, 0)
        self.outside.note_path(payment_hash, peer.funding)
        self.ask_news(PayInvoices((request,)))
        return payment_id, request, payment_hash

    def issue(self, peer, msat):
        """Return the text of an invoice for a peer to pay."""
        invoice = self.invoice(msat, life_s=86_400)
        self.outside.invoices[invoice.payment_hash] = msat
        self.outside.note_path(invoice.payment_hash, peer.funding)
        return invoice.invoice

    def start_receiving(self, peer, msat):
        """Let a peer pay a new invoice, and return the id of its HTLC."""
        return peer.pay(self.issue(peer, msat), self.blocks.tip + 147)[0]


@cache
def world_of(t, n, crowd):
    """Return the world with which runs begin. It is the same whatever this process has done before."""
    # Off mainnet the host would open at the policy's highest rate, and could then set no other.
    with (
        patch.object(nested, "_drawn", count(10**12)),
        patch.object(proposals, "LEAST_FEERATE", OPENING_FEERATE),
    ):
        return Neighbourhood(t, n, crowd)

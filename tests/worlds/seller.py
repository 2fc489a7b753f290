"""A seller's cluster to which things happen: channels open and close, members and their chain backends come and go."""

from worlds.channel_members import HOST
from worlds.channels import Cluster
from worlds.forwarding import send_terms
from worlds.nested import fresh
from worlds.two_channels import ManyChannels
from worlds.unstored import ROUTE, sign

from assent._client.channels.status.health import health_of, receiver_health
from cluster.features.channels.protocol.clients.receivable import Sale
from cluster.features.channels.signer.chain.claiming import FRESH_MS
from lightning.bolt3.tx import Input, Output, Tx
from lightning.invoices import read_payable
from taproot import WalletPath

RESERVE_SATS = 170_218
LARGE_MSAT, SMALL_MSAT = 5_000_000, 500_000
STOPPED = "channel-sales-stopped"


class Seller(Cluster):
    """The wallet has one coin. The members in `blind` hear nothing from their chain backends.

    `sides` has the peer's side of each channel that it has not closed, by the short id in an invoice's hint.
    """

    blind = frozenset()

    def __init__(self, t=2, n=3, *, books=2, coin_sats=RESERVE_SATS):
        super().__init__(t, n, books=books)
        self.blocks.unspent.clear()
        self.deposit(coin_sats)
        self.peer, self.sides, self.ids = ManyChannels(self.peer), {}, {}

    def _look(self, name):
        if name in self.blind:
            self._work[name] = self.member(name).claiming.chain_work()
        else:
            super()._look(name)

    def deposit(self, sats):
        self.blocks.offer(
            Tx((Input(fresh(), 0, 0),), (Output(sats, self.wallet.public.script(WalletPath(0, 0))),))
        )
        self.mine()
        self.run(ms=1_000)

    def add_channel(self, sats=1_000_000, *, sends_terms=True):
        """Let the peer open a channel, and return its side of it."""
        if self.connection is None:
            self.connect()
        self.peer.open(sats, 0)
        side = self.peer.sides[-1]
        self.wait(lambda: side.terms is not None and side.terms.txid in self.blocks.mempool)
        self.confirm()
        self.ids[side] = self.channel_id
        if sends_terms:
            self.sides[send_terms(self)] = side
        return side

    def lose_backends(self, *names):
        """Cut members off from their backends, until their views are too old."""
        self.blind = self.blind.union(names)
        self.run(ms=FRESH_MS + 6_000)

    def regain_backends(self):
        self.blind = frozenset()
        self.mine(0)
        self.run(ms=1_000)

    def offer(self, msat=LARGE_MSAT):
        """Return a public route's invoice, or the error."""
        return sign(self, msat=msat, has_terms=False)[0]

    def start_paying(self, invoice, side=None, *parts_msat):
        """Pay as a stranger does, by the first hint. Return a function for the result, which is None meanwhile."""
        if side is None:
            hints = read_payable(invoice.text, self.network).hints
            side = next(self.sides[path[-1].scid] for path in hints)
        [htlc_id] = side.pay(invoice.text, self.blocks.tip + 147, *parts_msat)
        return lambda: side.results.get(htlc_id)

    def buy(self, invoice, side=None, ms=5_000):
        """Return the preimage or the failure's code, or None if the payment hangs."""
        result = self.start_paying(invoice, side)
        self.run(lambda: result() is not None, ms=ms)
        self.run(ms=200)
        return result()

    def leave_unsettled(self, side, msat=12_345_000):
        """Let the peer pay, take the preimage, and say nothing more in that channel."""
        invoice = self.offer(msat)

        def fall_silent(fulfil):
            side.receive = side.connected = lambda *_: None

        side._on_UpdateFulfillHtlc = fall_silent
        self.start_paying(invoice, side)
        self.wait(lambda: "receive" in vars(side))

    def close_by_peer(self, side):
        """Mine the peer's commitment."""
        self.blocks.offer(side.commitment_tx())
        side.receive = side.connected = lambda *_: None
        self.mine()
        self.run(ms=1_000)

    def about_sales(self, msat=LARGE_MSAT):
        """Return the findings that this price cannot be paid: that of an owner's client, and that of a receiver."""
        status, sales = self.status(), [Sale(ROUTE, msat, msat)]
        healths = (
            health_of(self.wallet, self.roster, status, None, sales),
            receiver_health(self.wallet, status, sales),
        )
        return [it for health in healths for it in (*health.findings, *health.recent) if it.code == STOPPED]

    def failures_told(self):
        return [notice.text for notice in self.seats[HOST].told if notice.code == "channel-payment-failed"]

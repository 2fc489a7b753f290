"""A peer that fails an HTLC, and may take it on chain before it revokes. The host does not hear of the close."""

from msgspec.structs import replace
from worlds.channels import Cluster
from worlds.nested import fresh

from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.features.channels.protocol.members.orders import Refused
from cluster.features.channels.protocol.reports import Report
from lightning.bolt3.tx import Input, Output, Tx
from lightning.log.steps import End, FactKind

MSAT = 4_000_000


class Hiding(Cluster):
    """A payment that lacks only the peer's revocation to have failed. `refusals` has the tags of members' refusals."""

    def __init__(self, t=2, n=3, msat=MSAT, prepare=lambda world: None, **more):
        super().__init__(t, n, **more)
        self.accept()
        prepare(self)
        peer, self.refusals, self.held = self.peer, set(), []
        invoice, self.preimage = self.peer_invoice(msat)
        self.id, self.request = self.order(invoice)
        peer.network.is_holding = True
        self.ask_news(PayInvoices((self.request,)))
        self.wait(lambda: peer.network.held)
        self.ask_news(PayInvoices((self.request,), are_withdrawn=True))  # so that the host does not retry
        self.commitment, self.success = peer.commitment_tx(), peer.success_tx(self.preimage)
        peer._on_CommitmentSigned = self.held.append
        peer.release(fail=True)
        self.wait(lambda: self.held)
        del peer._on_CommitmentSigned
        self.tamper = self.hide

    def hide(self, member, order, reply):
        """Keep the chain from the host, except for the claims that any honest coordinator would lead."""
        if isinstance(reply, Refused):
            self.refusals.add(reply.tag)
        if not isinstance(reply, Report):
            return reply
        gone = tuple(each for each in reply.facts if each[0].kind is FactKind.HTLC_GONE)
        return replace(reply, views=(), facts=gone, exiting=(), preimages=())

    def confirm_all(self, *txs):
        for tx in txs:
            self.blocks.offer(tx)
            self.mine()
            self.run(ms=100)

    def take_and_sweep(self):
        """Let the peer sweep the HTLC as early as it can, and pay the wallet a little so that it looks like justice."""
        self.confirm_all(self.commitment, self.success)
        delay = self.channel.terms.ours.limits.delay
        self.mine(delay - 1)
        spend = Input(self.success.txid(), 0, delay, (bytes(64), b"script", b"proof"))
        decoy = Output(400, self.member("node0").claiming.chain_work().watches[0].wallet_script)
        self.confirm_all(
            Tx((spend,), (Output(self.success.outputs[0].sats - 600, b"\x51\x20" + fresh()), decoy))
        )
        self.mine(6)

    def revoke(self):
        self.peer.receive(self.held.pop())

    def has_failed(self, ms=3_000):
        self.run(lambda: self.id in self.ends, ms=ms)
        return self.id in self.ends and self.ends[self.id] == End(self.ends[self.id].payment)

    def is_punished(self):
        """Return True if a transaction in the mempool takes the peer's second level for the wallet."""
        return any(
            tx.inputs[0].outpoint == (self.success.txid(), 0) and tx.outputs[0].script in self._paths
            for tx in self.blocks.mempool.values()
        )

    def lose_views(self):
        self._look = lambda name: self._work.update({name: self.member(name).claiming.chain_work()})
        for name in self._running_nodes():
            self.member(name).claiming._confirmed = None

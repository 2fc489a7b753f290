"""A peer of the real host that can break the protocol, and take HTLCs on chain."""

from worlds.bolt_peer import BoltPeer

from curve import Point
from lightning.bolt3.scripts import factor
from lightning.bolt3.tx import SINGLE_ANYONECANPAY
from tests.lightning.simulation.peer import sign


class Neighbour(BoltPeer):
    """It puts the host's messages of the types in `ignores` into `unread`. `commitments` has all of its own, signed."""

    def __init__(self):
        super().__init__()
        self.ignores, self.unread, self.commitments = (), [], []

    @property
    def funding(self):
        return self.terms.txid, self.terms.vout

    def receive(self, message):
        if self.unread or isinstance(message, self.ignores):
            self.unread.append(message)
        else:
            super().receive(message)

    def read_on(self):
        unread, self.unread, self.ignores = self.unread, [], ()
        for message in unread:
            self.receive(message)

    def connected(self):
        self.unread.clear()
        super().connected()

    def theft(self, payment_hash):
        """Return its newest commitment, its own coin in that, and the HTLC-success for one of its invoices."""
        built, preimage = self._presigned[0], self.network.invoices[payment_hash][2]
        signed = zip(built.htlcs, self._htlc_signatures, strict=True)
        [(out, theirs)] = (pair for pair in signed if pair[0].htlc.payment_hash == payment_hash)
        base, leaf = self._secrets[4], out.tree.leaves[0]
        htlc_key = base.add(factor(Point.from_bytes(built.point), base.point()))
        signatures = theirs + bytes([SINGLE_ANYONECANPAY]), sign(htlc_key, out.second.digest(0, leaf))
        success = out.second.witnessed((*signatures, preimage, *out.tree.proof(leaf)))
        vout = [output.script for output in built.tx.outputs].index(built.trees.to_local.script)
        return self.commitments[-1], (built.tx.txid(), vout), success

    def _verify(self, step, signed, htlc_signatures):
        super()._verify(step, signed, htlc_signatures)
        self._htlc_signatures = htlc_signatures
        self.commitments.append(self.commitment_tx())

"""A run with the real host: one peer is honest, and its payments must end in time whatever the others do."""

from hashlib import sha256
from itertools import count
from random import Random

from worlds import nested
from worlds.channel_members import HOST
from worlds.deleted_history import delete_history
from worlds.nested import fresh

from cluster.features.channels.protocol.clients.requests import CloseChannel
from lightning.wire import messages as wire
from tests.lightning.simulation import money
from tests.lightning.simulation.neighbours.misdeeds import MISDEEDS, fill_all_channels
from tests.lightning.simulation.plan import Stalled

PATIENCE_MS = 5_000
"""How long an honest peer's payment may take. Messages take no time, and any wait for a hostile peer is longer."""

LAST_BLOCKS = (1, 1, 6, *(150, 1, 1) * 5)
"""The steps in which the chain passes a forced close, the expiry of its HTLCs, and the delays."""


def misdeeds_of(seed):
    random = Random(f"misdeeds {seed}")
    return random.choices(list(MISDEEDS), MISDEEDS.values(), k=random.choice((1, 1, 2, 2, 3)))


class Run:
    """It changes the world and the tests' source of fresh bytes, so it needs a process of its own."""

    def __init__(self, world, plan):
        self.world, self.plan, self.random = world, plan, Random(f"neighbours {plan.seed}")
        self.story, self.counts, self.chain = world.story, world.counts, world.blocks
        nested._drawn, world.luck = count(10**13 + 10**6 * plan.seed), Random(f"schedule {plan.seed}")
        world.honest, *self.hostile = self.random.sample(world.peers, len(world.peers))
        self._at_rest = []

    def play(self):
        """Return the count of the wallet's money. Raise Stalled if a hostile peer stops the honest one."""
        world, random = self.world, self.random
        world.note(f"{self.plan.shape}", f"peer {world.peers.index(world.honest)} is honest")
        self._change_fees()
        chosen = [fill_all_channels] if world.crowd else misdeeds_of(self.plan.seed)
        acts = [self._act(misdeed, peer) for misdeed, peer in zip(chosen, self.hostile, strict=False)]
        acts += [self._delete_history()] * self.plan.deletes
        self._overlap(acts + [self._pay_both_ways()] * (random.random() < 0.5))
        world.run(ms=random.choice((1, 1, 1_500, 1_500, 1_500, 1_500, 1_500, 65_000)))
        if random.random() < 0.25:
            self._close()
        self._overlap([self._pay_both_ways()])
        self._close()
        self.counts["real host: rates that we set"] += sum(
            isinstance(update, wire.UpdateFee) for peer in world.peers for update in peer.received
        )
        return self._count()

    def _overlap(self, acts):
        """Take turns between generators. One whose wait does not end gets a TimeoutError."""
        world, waits = self.world, {act: (self._pause(), 0) for act in acts}
        while waits:
            world.step()
            for act, (is_over, until_ms) in list(waits.items()):
                is_late = 0 < until_ms < world.now.monotonic_ms
                if is_late or is_over():
                    try:
                        wanted = act.throw(TimeoutError()) if is_late else next(act)
                        waits[act] = (
                            (wanted, world.now.monotonic_ms + PATIENCE_MS) if wanted else (self._pause(), 0)
                        )
                    except StopIteration:
                        del waits[act]

    def _pause(self):
        """Return a test that holds after some events, or once time passes."""
        events, most, since_ms = count(), self.random.randrange(60), self.world.now.monotonic_ms
        return lambda: next(events) >= most or self.world.now.monotonic_ms > since_ms + 200

    def _act(self, misdeed, peer):
        funder = "it funds" if peer.terms.we_fund else "we fund"
        self.world.note(f"misdeed: {misdeed.__name__}", f"peer {self.world.peers.index(peer)}, {funder}")
        try:
            yield from misdeed(self.world, peer, self.random)
        except TimeoutError:
            self.world.note(f"kept waiting: {misdeed.__name__}")

    def _delete_history(self):
        for name in self.random.sample((HOST, *self.world.node_names), 2):
            yield
            deleted = len(delete_history(self.world, name))
            self.world.note("deletions of history", f"{name}, {deleted} records")
            self.counts["real host: records deleted"] += deleted

    def _pay_both_ways(self):
        world, peer, random = self.world, self.world.honest, self.random
        htlc_id = world.start_receiving(peer, 1000 * random.randrange(3_000, 20_000))
        payment_id = world.start_paying(peer, 1000 * random.randrange(3_000, 20_000))[0]
        try:
            yield lambda: htlc_id in peer.results and payment_id in world.ends
        except TimeoutError:
            raise Stalled(f"a payment of the honest peer waits: {self._troubles(payment_id)}") from None
        if not isinstance(peer.results[htlc_id], bytes) or not world.ends[payment_id].preimage:
            raise Stalled(f"a payment of the honest peer fails: {self._troubles(payment_id)}")
        world.note("honest payments in and out")

    def _troubles(self, payment_id):
        world = self.world
        shown = (
            it.trouble for it in world.status().channels if it.channel == world.channel_ids[world.honest]
        )
        troubles = world.hosted().parts.log.worker.trouble, world.payments[payment_id].trouble, *shown
        return "; ".join(trouble.reason for trouble in troubles if trouble)

    def _change_fees(self):
        if self.random.random() < 0.4:
            self.chain.change_fees(self.random)
            self.world.note("changes of the chain's rate", f"{self.chain.feerate:_}")
            self.world.mine()

    def _close(self):
        """Close each channel that is left in the middle of a payment, and mine until the money is back."""
        world = self.world
        world.run(lambda: all(peer.is_quiet for peer in world.peers), ms=500)
        self._at_rest = [peer for peer in world.peers if peer.is_quiet]
        for peer in world.peers:
            if peer not in self._at_rest and not self.chain.spender(peer.funding):
                world.note("forced closes by an owner", f"peer {world.peers.index(peer)}")
                world.ask(CloseChannel(world.channel_ids[peer], True, 0), fresh())
        for blocks in LAST_BLOCKS:
            if not self._count().lost_sats and not self.chain.mempool:
                return
            world.run(ms=1_000)
            if blocks > 1:
                self._change_fees()
            world.mine(blocks)

    def _count(self):
        world, outside = self.world, self.world.outside
        txs = [each.tx for each in self.chain.confirmed]
        shown = [item for tx in txs for spend in tx.inputs for item in spend.witness]
        for peer in world.peers:
            outside.sold.update(peer.network.received)
            shown += [
                it.preimage for it in (*peer.heard, *peer.unread) if isinstance(it, wire.UpdateFulfillHtlc)
            ]
        outside.receipts = outside.invoices.keys() & {sha256(item).digest() for item in shown}
        outside.failed = {key for key, end in world.ends.items() if not end.sent_msat and not end.preimage}
        outside.open_sats = {it.funding: it.balances.theirs_msat // 1000 for it in self._at_rest}
        return money.count(outside, [tx.to_bytes() for tx in txs], self.chain.feerates, world.first_txs)

"""The world of `paying_log` with two channels, between which it forwards. `Forwards` also fits other such worlds."""

from msgspec.structs import replace
from worlds import paying_log
from worlds.nested import fresh
from worlds.paying_log import EXPIRY, FEE_MSAT, MSAT

from lightning.log import queries
from lightning.log.forward_queries import forward_of
from lightning.log.forwarding import DELTA_BLOCKS
from lightning.log.opening import first_balances
from lightning.log.state import Add, Fail
from lightning.log.steps import StartForward
from lightning.preimages import hash_of
from lightning.terms import Htlc


class Forwards(paying_log.Payments):
    """What a host does for forwards from the link `upstream` to the link `downstream`."""

    def open_both(self):
        self.upstream = self.open().link
        self.downstream = self.open(book=1).link
        return self

    def up(self):
        self.use(self.upstream)
        return self

    def down(self):
        self.use(self.downstream)
        return self

    def incoming(self, msat=MSAT + FEE_MSAT, *, is_irrevocable=True, **changes):
        """Return a new HTLC of the upstream peer, whose preimage is then in `preimages`."""
        preimage = fresh()
        self.preimages[hash_of(preimage)] = preimage
        self.up().peer.add(
            msat, **{"payment_hash": hash_of(preimage), "expiry": EXPIRY + DELTA_BLOCKS} | changes
        )
        if is_irrevocable:
            self.exchange()
        return self.peer.sent[-1].htlc

    def many_incoming(self, count):
        htlcs = [self.incoming(is_irrevocable=False) for _ in range(count)]
        self.exchange()
        return htlcs

    @property
    def gain_msat(self):
        """How much more our newest commitments pay us than the first ones."""
        return sum(
            it.ours[-1].balances.ours_msat - first_balances(it.proposal).ours_msat
            for it in self.state.channels
        )

    def forward_of(self, htlc, **changes):
        """Return the forward of an upstream HTLC for the next entry."""
        source, target = self.upstream[0].channel, self.downstream[0].channel
        forward = forward_of(
            self.state, source, htlc, target, htlc.msat - FEE_MSAT, htlc.expiry - DELTA_BLOCKS
        )
        return replace(forward, **{"height": self.state.height + 1} | changes)

    def start(self, htlc=None, **changes):
        """Return a forward that waits in the certified state."""
        forward = self.forward_of(htlc or self.incoming(), **changes)
        self.commit(StartForward(forward))
        return forward

    def adding(self, forward, *, nth=0, **changes):
        """Return the update that adds a forward as the `nth` of our next HTLCs downstream."""
        htlc_id = self.down().channel.our_next_htlc_id + nth
        htlc = Htlc(True, htlc_id, forward.msat, forward.payment_hash, forward.expiry, fresh())
        add = Add(htlc, forward=forward.id)
        return replace(add, htlc=replace(add.htlc, **changes))

    def signing(self, *updates):
        """Return the `sign` with these updates, and with verdicts on those that add forwards of the state."""
        held = (self.state.forwarding(each.forward) for each in updates if isinstance(each, Add))
        return replace(
            super().signing(*updates), verdicts=tuple(self.verdicts(it.forward) for it in held if it)
        )

    def forward(self, htlc=None, **changes):
        """Return a forward whose HTLC is irrevocable downstream."""
        forward = self.start(htlc, **changes)
        self.update(self.adding(forward))
        self.exchange()
        return forward

    def answer_upstream(self):
        """Settle and fail upstream what is due."""
        channel = self.up().channel
        self.update(*queries.settles_due(self.state, channel), *(Fail(each, 0) for each in channel.to_fail))
        self.exchange()


class World(Forwards, paying_log.World):
    """A wallet that forwards, with members that are only their promises."""

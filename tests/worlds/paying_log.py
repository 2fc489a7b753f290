"""The worlds of `channel_log` and `channel_members` under the rules for payments."""

from msgspec.structs import replace
from worlds import channel_log
from worlds.nested import fresh

from lightning.log import queries
from lightning.log.certificates import sign_payment_verdict
from lightning.log.failing import failed_parts
from lightning.log.state import Add, Fail, Payment, Settle
from lightning.log.steps import Accept, Fact, FactKind, Pay, Seen, Sign
from lightning.preimages import hash_of, make_invoice_lock
from lightning.terms import Htlc

MSAT, FEE_MSAT, EXPIRY = 5_000_000, 10_000, 500


class Payments:
    """What a host does for payments, on the channel that was opened last or that `use` names."""

    def __init__(self, *shape, **more):
        self.preimages = {}
        super().__init__(*shape, **more)

    @property
    def link(self):
        """What `use` needs to return to the current channel."""
        return self.proposal, self.book, self.peer

    def use(self, link):
        self.proposal, self.book, self.peer = link

    # Paying.

    def payment(self, msat=MSAT, **changes):
        """Return a payment of a new invoice, whose preimage is then in `preimages`."""
        preimage = fresh()
        self.preimages[hash_of(preimage)] = preimage
        payment = Payment(fresh(), hash_of(preimage), msat, FEE_MSAT, EXPIRY, self.state.height + 128)
        return replace(payment, **changes)

    def approval(self, payment, by=None, beside=()):
        members = [self.members[i] for i in (range(self.group.w) if by is None else by)]
        return Pay(
            payment,
            tuple(sign_payment_verdict(self.group, payment, m.index, m.sign, beside) for m in members),
        )

    def add(self, payment, msat=None, *, nth=0, **changes):
        """Return the update that adds the `nth` of our next HTLCs."""
        htlc_id = self.channel.our_next_htlc_id + nth
        htlc = Htlc(
            True, htlc_id, payment.msat if msat is None else msat, payment.payment_hash, EXPIRY, fresh()
        )
        return Add(replace(htlc, **changes), payment.id)

    def signing(self, *updates):
        """Return the `sign` with these updates of ours."""
        return Sign(
            self.proposal.channel, updates, None if self.channel.their_next_point else self.peer.point(1)
        )

    def update(self, *updates, before=()):
        """Sign updates of ours, in one entry with the steps `before`."""
        sign = self.signing(*updates)
        self.commit(*before, sign)
        self.deliver(sign)

    def exchange(self):
        """Exchange commitments until all have the same HTLCs, without any new update of ours."""
        while True:
            if len(self.channel.theirs) == 2:
                self.commit(self.peer.revoke())
            elif self.channel.taken:
                self.update()
            elif self.channel.acked or self.peer.sent_signed < len(self.peer.sent):
                self.receive()
            else:
                return self.commit()

    def pay(self, payment=None):
        """Return an approved payment, whose one HTLC is irrevocable."""
        payment = payment or self.payment()
        self.update(self.add(payment), before=(self.approval(payment),))
        self.exchange()
        return payment

    def peer_settles(self, payment, htlc_id=0):
        self.peer.sent.append(Settle(htlc_id, self.preimages[payment.payment_hash]))

    def peer_fails(self, htlc_id=0):
        self.peer.sent.append(Fail(htlc_id, 0))

    def end(self, payment):
        """End a payment, and return the step."""
        step = queries.end_of(self.state.paying(payment.id))
        self.commit(step)
        return step

    def seen_htlc(self, kind, htlc_id=0):
        fact = Fact(self.proposal.channel, kind, htlc_id)
        return Seen(fact, self.verdicts(fact))

    def see_failures(self):
        """Enter the fact that each HTLC which the peer has failed is gone."""
        parts = failed_parts(self.state, self.channel)
        self.commit(*(self.seen_htlc(FactKind.HTLC_GONE, part.id) for part, _ in parts))

    # Being paid.

    def invoice(self, msat=MSAT):
        return make_invoice_lock(self.group.key, msat, fresh())

    def be_offered(self, invoice, *parts_msat):
        """Let the peer pay an invoice by irrevocable HTLCs, and return the step that would accept them."""
        first = self.channel.their_next_htlc_id
        for msat in parts_msat or (invoice.msat,):
            self.peer.add(msat, payment_hash=invoice.payment_hash)
        self.exchange()
        return self.accepting(invoice, *range(first, self.channel.their_next_htlc_id))

    def accepting(self, invoice, *htlc_ids):
        return Accept(invoice, tuple((self.proposal.channel, htlc_id) for htlc_id in htlc_ids))


class World(Payments, channel_log.World):
    """A wallet that pays and is paid, with members that are only their promises."""

"""A cluster with an open channel, whose client follows its payments until each has a proven end."""

from worlds.channel_members import HOST
from worlds.channels import Cluster
from worlds.evil import admit

from cluster.features.channels.protocol.clients.payments import MAX_BATCH, AskQuote, PayInvoices
from cluster.protocol.board.board import Board
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import MessageSigner, header_of
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.log import Head
from cluster.signer.node.owner_commands import Answer
from lightning.log.certificates import check_verdicts
from lightning.log.steps import Lapsed
from policy.budget.bookings import EVER_MS, WALLET

SMALL_MSAT, LARGE_MSAT = 4_000_123, 60_000_000
"""The built-in policy pays the first without asking, and asks the owners about the second."""


class Payers(Cluster):
    def __init__(self, t=2, n=3, **more):
        super().__init__(t, n, **more)
        self.accept(push_msat=800_000_000)
        self.network, self.first = self.peer.network, self.peer.node_id

    @property
    def state(self):
        return self.hosted().parts.records.state

    def ordered(self, msat=SMALL_MSAT, payee=None, **terms):
        """Return the id and the request of a payment for a new invoice."""
        return self.order(self.peer_invoice(msat, payee)[0], **terms)

    def send_orders(self, *orders, are_withdrawn=False, to=HOST):
        """Send orders once, and return the last answer."""
        requests = [request for _, request in orders]
        batches = [tuple(requests[i : i + MAX_BATCH]) for i in range(0, len(requests), MAX_BATCH)]
        return [self.ask_news(PayInvoices(batch, are_withdrawn), to) for batch in batches][-1]

    def reach(self, order, progress):
        """Send an order once, and wait for this news."""
        self.send_orders(order)
        assert self.run(lambda: self.payments[order[0]].progress is progress), self.payments[order[0]]
        return self.payments[order[0]]

    def failure(self, order):
        """Return the reason of a payment, which must have failed provably and cost no budget."""
        [end] = self.settle_orders(order)
        assert (end.sent_msat, end.preimage) == (0, None)
        self.check_rest()
        return self.payments[order[0]].trouble

    def quote(self, invoice, max_fee_msat=5_000):
        return self.ask_news(AskQuote(invoice, max_fee_msat))

    def check_lapsed(self, order, payment):
        check_verdicts(self.group, Lapsed(payment), self.payments[order[0]].lapsed)

    def check_rest(self):
        """Wait until no payment is left anywhere, and each member has booked exactly those that were paid."""
        paid = sum(end.sent_msat > 0 for end in self.ends.values())
        self.wait(lambda: not self.state.payments and self.booked() == {paid}, ms=30_000)
        # A member that is behind approves nothing, and so would not book the next test's payments.
        self.wait(lambda: all(self.node(name).catch_up.may_ripen() for name in self._running_nodes()))
        assert not self.hosted().payer.is_busy and not self.coordinator.signing.jobs.open()

    def booked(self):
        """Return the numbers of invoices that the running members have booked."""
        books = (self.node(name).judge.book_of(self.wallet.wallet_id) for name in self._running_nodes())
        return {book.usage(EVER_MS, WALLET).count for book in books}

    def owners_say(self, order, yes, names=None):
        for name in names or self.node_names:
            self.answer(name, Answer(order[0], yes))

    def from_client(self, kind, body, request_id):
        """Give the host a message of the client about a request."""
        signed = self.signed(
            "client", kind, HOST, body, wallet_id=self.wallet.wallet_id, request_id=request_id
        )
        key = self.seats["client"].identity.public
        admit(self.coordinator, key)
        self.perform(
            HOST, self.coordinator.receive(key, signed.letter, signed.signature, self.now, self.entropy())
        )

    def withdraw(self, request_id):
        """Put the client's withdrawal of a request on the host's board."""
        identity = self.seats["client"].identity
        board = Board(identity.public, lambda: self.roster)
        signer = MessageSigner(identity, self.roster.cluster_id, b"another process.")
        turn = Turn(self.now, self.entropy(), Head(), signer, apply=lambda entry, _: board.apply(entry))
        kept = board.sign(turn, StatementKind.WITHDRAWAL, request_id, wallet_id=self.wallet.wallet_id)
        host = self.coordinator
        self.perform(
            HOST, host.visited(lambda turn: host.board.take([kept.signed], turn), self.now, self.entropy())
        )

    def kinds_about(self, request_id, name=HOST):
        """Return the kinds of the messages that a machine has sent about a request."""
        headers = (header_of(outgoing.letter) for outgoing in self.seats[name].said)
        return {Kind(header.kind) for header in headers if header.request_id == request_id}

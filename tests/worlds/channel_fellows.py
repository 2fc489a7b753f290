"""A channel cluster whose host can be taken over by the test, and whose members can be made to say anything."""

from worlds.channel_members import HOST
from worlds.channels import Cluster
from worlds.nested import fresh

from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.features.channels.protocol.members.orders import CatchUp, Orders, Propose
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import open_message
from cluster.protocol.messages.kinds import Kind
from lightning.htlc_deadlines import live_htlcs
from lightning.values import decode, encode

MSAT, PUSH_SATS = 50_000_000, 300_000
DUTY_MS = 60_000
"""Enough for the host's head start, for a member that must first be caught up, and for the last member to lead."""


class Unhosted(Cluster):
    """`talk` has the sender, the addressee and the decoded items of each message between members that arrived."""

    def __init__(self, *shape, **options):
        self.talk = []
        super().__init__(*shape, **options)

    def deliver(self, envelope):
        if envelope.kind is Kind.CHANNEL_FELLOW and self._is_carried(envelope):
            self.talk.append((envelope.sender, envelope.addressee, self.items(envelope)))
        super().deliver(envelope)

    def items(self, envelope):
        return decode(self._open(envelope).body.payload, list[dict])

    def tags(self):
        return [item["type"] for _, _, items in self.talk for item in items]

    # The host.

    def hold_payment(self):
        """Start a payment that the payee holds, and return its order and its HTLC."""
        self.peer.network.is_holding = True
        order = self.order(self.peer_invoice(MSAT)[0])
        self.ask_news(PayInvoices((order[1],)))
        self.wait(lambda: self.peer.network.held)
        self.run(ms=2_000)
        [htlc] = live_htlcs(self.channel)
        return order, htlc

    def take_over(self, is_wanted):
        """Stop the host before any member gets an order that `is_wanted`, and return that order."""
        found = []

        def hook(envelope):
            is_order = envelope.kind is Kind.CHANNEL_ORDERS
            orders = decode(self._open(envelope).body.payload, Orders).orders if is_order else ()
            found.extend(filter(is_wanted, orders))
            return [] if found else [envelope]

        before, self.hook = self.hook, hook
        self.wait(lambda: found)
        records, self.hook = self.hosted().parts.records, before
        self.newest = CatchUp(records.state, records.certificate)
        self.stop(HOST)
        return found[0]

    def take_entry(self, step):
        """Stop the host, and return its first entry with a step of this type."""

        def has_it(order):
            return isinstance(order, Propose) and any(isinstance(each, step) for each in order.entry.steps)

        return self.take_over(has_it).entry

    def command(self, name, *orders):
        """Give a member orders in the name of the stopped host, and return the last reply."""
        ids = {"wallet_id": self.wallet.wallet_id, "session_id": fresh()}
        step = self.tell(name, Kind.CHANNEL_ORDERS, ChannelPayload(encode(Orders(orders))), **ids)
        return next(body.replies[-1] for _, body in self.replies(name, step.send) if body.replies)

    # A hostile fellow.

    def say(self, sender, name, *items, **ids):
        """Give a member a message in the name of a stopped fellow, and return the items that it sends back at once."""
        ids = {"wallet_id": self.wallet.wallet_id} | ids
        step = self.tell(name, Kind.CHANNEL_FELLOW, ChannelPayload(encode(items)), sender, **ids)
        key, to = (self.seats[each].identity.public for each in (name, sender))
        sent = (open_message(each.letter, each.signature, key) for each in step.send if each.addressee == to)
        return [item for message in sent for item in decode(message.body.payload, list[dict])]

    # The outcome.

    def opened(self):
        return [name for name in self._running_nodes() if self.member(name).membership.promises.opened]

    def mine_to(self, height):
        self.mine(height - self.blocks.tip)

    def broadcasts(self, count=1):
        """Return True as soon as the mempool has so many transactions, or False if the members do not get there."""
        return self.run(lambda: len(self.blocks.mempool) >= count, ms=DUTY_MS)

    def confirms(self, count=1):
        assert self.broadcasts(count), len(self.blocks.mempool)
        self.mine()

    def view(self):
        return self.member(self._running_nodes()[0]).claiming.view(self.channel_id)

    def sweep(self, count=1):
        """Mine until the delays are over, and then the sweeps."""
        self.mine_to(self.view().sweep_height)
        self.confirms(count)
        assert self.view().waiting_sats == 0

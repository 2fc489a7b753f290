"""Adds the promises about refusals to the count, and knows what a second or restored client cannot know."""

from collections import defaultdict
from dataclasses import dataclass, field

from payments.wallets.oracle import Oracle
from worlds.suppliers import DAY_MS

REFUSAL_MS = 7 * DAY_MS
CHAIN, CHANNEL = "chain", "channel"


@dataclass
class Proposal:
    """A new payee or a looser policy, which is in force at a node once its policy's text contains `mark`.

    `barred` has the nodes at which a treasurer's confirmed cancellation must hold.
    """

    id: bytes
    mark: str
    nodes: tuple[str, ...]
    is_payee: bool
    barred: set[str] = field(default_factory=set)


@dataclass
class Orders:
    """How a bill was ordered.

    A *memory* is a client's log from its start or its restoration on. `chosen` has the ways that an order has
    insisted on, and `forms` the kinds of destination, with None for an order that only its key ties to the bill.
    """

    memories: set[tuple[str, int]] = field(default_factory=set)
    forms: set[str | None] = field(default_factory=set)
    chosen: set[str] = field(default_factory=set)


class CompanyOracle(Oracle):
    """`refused` has the way and the end of each bill's confirmed refusal, by the bill's name."""

    def __init__(self, cluster, bitcoin):
        super().__init__(cluster, bitcoin)
        self.proposals, self.refused, self.orders = [], {}, defaultdict(Orders)

    def see_order(self, bill, memory, form, chosen):
        """Note a user's own order. Keys count for each client, but the same link or invoice is one bill for all."""
        orders = self.orders[bill.name]
        orders.memories.add(memory)
        orders.forms.add(form)
        orders.chosen |= {chosen} - {None}
        if len(orders.forms) > 1 or None in orders.forms:
            bill.most_times = max(bill.most_times, len(orders.memories))

    def see_refusal(self, bill, way):
        if not self.most_paid(bill):
            self.refused[bill.name] = way, self.cluster.now.wall_ms + REFUSAL_MS

    def ways_paid(self, bill):
        """Return the ways by which a payment of the bill was signed or sent."""
        is_signed = any(self.outputs_for(bill, tx) for tx in self.signed.values())
        hashes = {payment_hash for payment_hash, _ in self._receipts} | self.cluster.peer.network.held.keys()
        return {
            way for way, is_paid in ((CHAIN, is_signed), (CHANNEL, bill.payment_hash in hashes)) if is_paid
        }

    def check(self):
        super().check()
        for bill in self.bills:
            way, until_ms = self.refused.get(bill.name, (None, 0))
            if self.cluster.now.wall_ms < until_ms and self.most_paid(bill):
                allowed = self.orders[bill.name].chosen - {way}
                assert self.ways_paid(bill) <= allowed, f"6: {bill.name} was refused, and is paid"
        for proposal in self.proposals:
            for name in proposal.barred.intersection(self.cluster.nodes_on):
                assert proposal.mark not in self.cluster.text(name), f"6: {name} adopts what was cancelled"

    def _is_shared(self, bill):
        return len(self.orders[bill.name].memories) > 1

    def hear_outcome(self, bill, outcome, payment):
        """Check an answer. "Not paid" is about one client's payment if the bill may have two."""
        if outcome != "not_paid" or not self._is_shared(bill):
            super().hear_outcome(bill, outcome, payment)

    def hear_status(self, bill, payments):
        """Check one client's payments of a bill. They may stay open while a machine is off or the client is held."""
        confirmed = sum(payment["status"] == "confirmed" for payment in payments)
        assert confirmed <= self.times_paid(bill), f"2: {bill.name} has {confirmed} confirmed payments"
        if payments and not self._is_shared(bill) and all(payment["final"] for payment in payments):
            super().hear_status(bill, payments)

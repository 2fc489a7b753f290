# tier: all
"""The host has no member book a payment before it has the rejections that it missed."""

from worlds.channel_members import Nodes, made
from worlds.paying_host import Payers

from cluster.features.channels.protocol.clients.payments import Progress
from cluster.protocol.messages.kinds import Kind
from cluster.signer.judge.profiles import Texts

TREASURERS = {"ann": ("treasurer",), "bob": ("treasurer",)}


class Staffed(Nodes):
    approvers = TREASURERS


class Treasury(Payers):
    approvers = TREASURERS

    def _made(self, t, n):
        return made(t, n, Staffed)

    def ask_a_treasurer(self, name):
        node, wallet_id, at_ms = self.node(name), self.wallet.wallet_id, self.now.wall_ms
        text = node.policies.profiles.in_force(wallet_id).text
        texts = Texts(text.replace("then: approve", "then: {ask: {people: {treasurer: 1}}}"))
        record = node.policies.profiles.entry_of(texts, wallet_id, at_ms=at_ms, policy_ms=at_ms)
        self.perform(name, node.visited(lambda turn: turn.store(record, wallet_id), self.now, self.entropy()))


def test_members_that_missed_a_rejection_do_not_pay_the_next_invoice_of_that_node():
    world = Treasury()
    for name in world.node_names:
        world.ask_a_treasurer(name)
    for name in TREASURERS:
        world.restart(name)
    refused, again = world.ordered(), world.ordered()
    for order in (refused, again):
        world.reach(order, Progress.UNDECIDED)

    world.hook = lambda sent: [] if sent.kind is Kind.BOARD and sent.addressee in world.node_names else [sent]
    world.says("ann", refused[0], False)
    world.says("bob", again[0], True)
    world.run(ms=4_000)
    assert world.booked() == {0}
    world.hook = lambda sent: [sent]
    world.run(ms=12_000)
    assert world.booked() == {0}
    world.says("ann", again[0], True)
    assert world.settle_orders(again)[0].preimage

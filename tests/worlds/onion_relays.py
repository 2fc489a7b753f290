"""Onion messages in the `Network` behind a `BoltPeer`. As lnd does, a node relays only along its channels."""

from itertools import pairwise

from worlds.nested import fresh, number, scalar
from worlds.offers import Issuer

from lightning.gossip.graph import Node
from lightning.onion import messages as onion
from lightning.onion.blinding import NEXT_NODE, Unblinded
from lightning.onion.packet import peel
from lightning.wire.codec import Reader
from lightning.wire.messages import OnionMessage
from taproot.lightning.blinded_paths import read_path


def relayed(key, message):
    """Return a node's records of a message, its data of the path, and the message for the next node, if any."""
    place = Unblinded(key, message.path_key)
    peeled = peel(place.key, message.packet, b"")
    records = dict(Reader(peeled.payload).records())
    data = place.read(records[onion.PATH_DATA])
    return (
        records,
        data,
        peeled.inner and OnionMessage(place.next_path_key(data), peeled.inner),
    )


class Relays:
    """`shops` has the `Shop` at each node, and the nodes in `down` drop all. `ways` has the nodes of each message."""

    def __init__(self, network):
        self.network, self.shops, self.down, self.ways = network, {}, set(), []

    def carry(self, message, node=None):
        """Carry a message from a node on, by default from the first. Return the messages that reach the host."""
        first = self.network.first.node_id
        self.ways.append(way := [node or first])
        while (node := way[-1]) not in self.down:
            records, data, message = relayed(self.network.keys[node], message)
            if message is None:
                return self._answer(node, records)
            if (after := data[NEXT_NODE]) not in self.network.keys:
                return [message] * (node == first)
            if not self._are_neighbours(node, after):
                break
            way.append(after)
        return []

    def _answer(self, node, records):
        back, shop = read_path(Reader(records[onion.REPLY_PATH])), self.shops[node]
        assert back.first in shop.path_starts or self._are_neighbours(node, back.first)
        shop.requests.append(records[onion.REQUEST])
        replies = (onion.write_message(back, it, scalar(number())) for it in shop.reply(shop.requests[-1]))
        return [arrived for reply in replies for arrived in self.carry(reply, back.first)]

    def _are_neighbours(self, *nodes):
        return any({edge.source, edge.target} == set(nodes) for edge in self.network.edges.values())


class Shop:
    """The issuer of offers at the end of these edges of a `Cluster`'s network, or without any at its peer.

    `reply(request)` returns the records of each message in answer. `terms` are for `Issuer.answer`.
    """

    def __init__(self, world, *edges, name="shop"):
        self.world, self.edges, self.network = world, edges, world.peer.network
        self.node_id = edges[-1].target if edges else world.peer.node_id
        self.issuer = Issuer(name, self.network.chain, self.network.keys[self.node_id].secret)
        self.requests, self.terms, self.path_starts = [], {}, {self.node_id}
        self.reply = lambda request: [{onion.INVOICE: self.invoice(request)}]
        self.network.issuers.append(self.issuer)
        world.peer.relays.shops[self.node_id] = self
        self.paths = [self.path(*(edge.source for edge in edges))] if edges else []

    def path(self, *relays):
        """Return a path for messages through these nodes to the shop."""
        self.path_starts.update(relays[:1])
        return onion.path_along([*relays, self.node_id], fresh(), scalar(number()))[0]

    def offer(self, msat=0, words="coffee", **more):
        return self.issuer.offer(msat, words, **{"paths": self.paths, **more})

    def invoice(self, request, **more):
        terms = {"now_s": self.world.now_s, "paths": [self.network.pay_path(*self.edges)]}
        return self.issuer.answer(request, **terms | self.terms | more)


def announce_way(world, *nodes):
    """Announce channels along these nodes, and that each relays messages. Return the edges."""
    world.graph.nodes |= dict.fromkeys(nodes, Node(1, relays=True))
    return [world.peer.network.link(*pair, world.graph) for pair in pairwise(nodes)]

"""Ways for onion messages are short, pass only relays, and differ as much as the graph allows."""

from itertools import islice, pairwise

from worlds.call_counts import at_most_calls
from worlds.graphs import generated, link, node

from lightning.gossip.graph import Graph, Node
from lightning.routing.message_ways import ways_to


def graph_of(*lines):
    """Return a graph with a node for each letter. Those in lower case relay."""
    graph = Graph()
    for source, target in (pair for line in lines for pair in pairwise(line)):
        link(graph, source, target)
        graph.nodes[node(target)] = Node(1, target.islower())
    return graph


def ways(graph, peers="P", target="T"):
    names = {node(name): name for name in "PQTXabcde"}
    return ["".join(map(names.get, way)) for way in ways_to(graph, list(map(node, peers)), node(target))]


def test_later_ways_avoid_the_earlier_relays_and_peers():
    assert ways(graph_of("PaT", "abT", "PcdeT")) == ["PaT", "PcdeT"]
    assert ways(graph_of("PaT", "PbT", "QcdT"), "PQ")[:2] == ["PaT", "QcdT"]


def test_a_node_that_every_way_needs_is_used_again():
    assert ways(graph_of("PadT", "Pbd", "Pcd")) == ["PadT", "PbdT", "PcdT"]
    assert ways(graph_of("PT", "PT", "PaT")) == ["PT", "PaT"]


def test_a_peer_needs_no_graph():
    assert (ways(Graph(), "PT"), ways(Graph())) == (["T"], [])


def test_no_way_passes_a_closed_channel_or_a_node_that_does_not_relay():
    graph = graph_of("PXT", "PaT")
    del graph.nodes[node("a")]
    link(graph, "P", "T", max_msat=0)
    graph.unlisted = frozenset([link(graph, "P", "T").scid])
    assert ways(graph) == []


def test_three_ways_take_less_work_than_one_pass_over_the_graph():
    graph, ids = generated(3_000, 10_000)
    graph.nodes = dict.fromkeys(ids, Node(1, relays=True))
    with at_most_calls(20_000):
        assert len(set(islice(ways_to(graph, ids[50:51], ids[300]), 3))) == 3

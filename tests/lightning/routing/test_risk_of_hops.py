"""Each untried hop may fail, so a short or proven route is worth a higher fee, within the cap."""

import pytest
from worlds.graphs import NOW_S, link, node, payable

from lightning.gossip.graph import SUCCESS_S, Graph
from lightning.routing.finding import FirstHop, Wish, find_routes

MSAT = 50_000_000


@pytest.fixture
def graph():
    """One edge to the shop for 20 sat, and two edges for 1 sat or for nothing."""
    graph = Graph()
    link(graph, "peer", "shop", 20_000)
    for name, base_msat in (("a", 1_000), ("b", 0)):
        link(graph, "peer", name, 0)
        link(graph, name, "shop", base_msat)
    return graph


def fee_msat(graph, max_fee_msat=10**6):
    wish = Wish(payable(node("shop"), MSAT), MSAT, max_fee_msat, 100, 2_000, node("us"))
    [route] = find_routes(graph, wish, [FirstHop(bytes(32), node("peer"), 10**9)])
    return route.fee_msat


def test_a_short_route_wins_only_within_the_fee_cap(graph):
    assert (fee_msat(graph, 20_000), fee_msat(graph, 19_999)) == (20_000, 0)


def test_a_low_cap_still_avoids_an_edge_that_has_failed(graph):
    graph.doubt(graph.edge(node("b"), 5), 0, NOW_S)
    assert (fee_msat(graph, 1_000), fee_msat(graph, 999)) == (1_000, 0)


@pytest.mark.parametrize(("msat", "expected_msat"), [(MSAT, 1_000), (MSAT // 3, 20_000)])
def test_edges_that_carried_a_like_amount_are_preferred_for_a_while(graph, msat, expected_msat):
    for edge in (*graph.edges(2), *graph.edges(3)):
        graph.note_success(edge, msat, NOW_S)
    assert fee_msat(graph) == expected_msat
    graph.drop_results(NOW_S + SUCCESS_S)
    assert fee_msat(graph) == 20_000

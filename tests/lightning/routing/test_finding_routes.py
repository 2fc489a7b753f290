"""Routes deliver the exact amount within the payment's limits, and the reason for none is the true one."""

import random

import pytest
from msgspec.structs import replace
from worlds.graphs import NOW_S, generated, link, node, payable

from lightning.gossip.graph import DOUBT_S, Edge, Graph
from lightning.invoices import Hint
from lightning.routing import search
from lightning.routing.finding import MAX_PARTS, MIN_PART_MSAT, FirstHop, Lack, NoRoute, Wish, find_routes
from lightning.routing.learning import Failed
from lightning.routing.payment_graph import PaymentGraph

TIP, MSAT = 1_000, 10_000_000


def hop(name="peer", spendable_msat=10**12, number=0, **more):
    return FirstHop(bytes([number]) * 32, node(name), spendable_msat, **more)


def find(graph, hops=None, *, msat=MSAT, cap=10**9, blocks=2_016, failed=None, payee=None, **invoice):
    wish = Wish(payable(payee or node("shop"), msat, **invoice), msat, cap, TIP, TIP + blocks, node("us"))
    routes = find_routes(graph, wish, [hop()] if hops is None else hops, failed)
    assert sum(route.msat for route in routes) == msat
    assert sum(route.fee_msat for route in routes) <= cap
    for route in routes:
        assert route.expiry <= TIP + blocks
        assert (route.nodes[:-1], route.nodes[-1]) == (
            [edge.source for edge in route.edges],
            wish.payable.payee,
        )
        assert all(
            e.min_msat <= sent <= e.max_msat for e, sent in zip(route.edges, route.amounts[1:], strict=True)
        )
    return routes


def lack(*args, **terms):
    with pytest.raises(NoRoute) as caught:
        find(*args, **terms)
    return caught.value.lack


def vias(routes):
    return sorted(next(name for name in "abc" if node(name) in route.nodes) for route in routes)


def fork(**branches):
    """Return a graph with a path from the peer to the shop over each named node, with these terms at that node."""
    graph = Graph()
    for name, terms in branches.items():
        link(graph, "peer", name, 0)
        link(graph, name, "shop", **terms)
    return graph


def test_the_peer_itself_is_paid_without_a_fee():
    [route] = find(Graph(), [hop("shop")], cap=0)
    assert (route.edges, route.sent_msat, route.expiry) == ((), MSAT, TIP + 18 + 3)


def test_each_hop_charges_on_what_it_forwards():
    graph = Graph()
    link(graph, "peer", "a", 7, 10_000, 50)
    link(graph, "a", "shop", 1_000, 20_000, 30)
    [route] = find(graph)
    assert (route.amounts, route.expiry) == ([10_303_017, 10_201_000, MSAT], TIP + 21 + 80)
    assert find(graph, cap=303_017, blocks=101) == [route]
    assert (lack(graph, cap=303_016), lack(graph, blocks=100)) == (Lack.FEE, Lack.TIME)
    assert lack(graph, [hop(spendable_msat=10_303_016)]) is Lack.CAPACITY


def test_each_limit_picks_the_route_that_keeps_it():
    graph = fork(
        a={"base_msat": 1_000, "delta": 900}, b={"base_msat": 9_000, "delta": 10}, c={"base_msat": 3_000}
    )
    assert vias(find(graph)) == ["a"]
    assert vias(find(graph, blocks=80)) == ["b"]
    assert vias(find(graph, blocks=200, cap=5_000)) == ["c"]
    assert lack(graph, blocks=80, cap=5_000) is Lack.TIME


@pytest.mark.parametrize("limits", [{"max_msat": 0}, {"min_msat": MSAT + 1}])
def test_a_disabled_edge_or_one_with_a_higher_minimum_is_not_used(limits):
    assert vias(find(fork(a={"base_msat": 0, **limits}, b={}))) == ["b"]
    assert lack(fork(a=limits)) is Lack.ROUTE


def test_an_edge_must_also_carry_the_fees_of_later_hops():
    graph = fork(b={"base_msat": 5_000})
    link(graph, "peer", "a", 0, max_msat=MSAT)
    link(graph, "a", "shop", 1)
    assert vias(find(graph, may_split=False)) == ["b"]


def test_hints_lead_to_a_private_payee_but_never_through_us():
    graph, last = Graph(), Hint(node("b"), 78, 2, 0, 40)
    link(graph, "peer", "a")
    [route] = find(graph, hints=((Hint(node("a"), 77, 5, 0, 40), last),))
    assert ([edge.scid for edge in route.edges], route.fee_msat) == ([1, 77, 78], 1_007)
    assert (
        lack(graph, hints=((Hint(node("peer"), 9, 0, 0, 40), Hint(node("us"), 8, 0, 0, 40)),)) is Lack.ROUTE
    )


def test_a_payment_is_split_over_our_channels_only_if_the_invoice_allows_it():
    graph, hops = fork(a={}), [hop(spendable_msat=6_000_000, number=number) for number in range(3)]
    routes = find(graph, hops)
    assert len({route.channel_id for route in routes}) == len(routes) == 2
    assert max(route.sent_msat for route in routes) <= 6_000_000
    assert lack(graph, hops, may_split=False) is lack(graph, hops[:1]) is lack(graph, []) is Lack.CAPACITY


def test_parts_spread_over_narrow_edges_before_they_share_one():
    narrow = {"max_msat": 4_000_000}
    assert vias(find(fork(a=narrow, b=narrow, c=narrow))) == ["a", "b", "c"]
    assert vias(find(fork(a=narrow))) == ["a"] * 3
    assert lack(fork(a=narrow), [hop(slots=2)]) is Lack.ROUTE
    assert len(find(fork(a=narrow), msat=MAX_PARTS * 4_000_000)) == MAX_PARTS
    assert lack(fork(a=narrow), msat=MAX_PARTS * 4_000_000 + 1) is Lack.ROUTE


def test_no_crumb_is_left_for_the_last_part():
    routes = find(fork(a={"max_msat": MSAT - 1, "min_msat": 1_000}))
    assert sorted(route.msat for route in routes) == [MIN_PART_MSAT, MSAT - MIN_PART_MSAT]


def test_our_channel_keeps_its_minimum():
    [route] = find(Graph(), [hop("shop", min_msat=MSAT + 1), hop("shop", MSAT, number=1)])
    assert route.channel_id == bytes([1]) * 32


def test_what_failed_is_avoided():
    graph = fork(a={"base_msat": 0}, b={})
    assert vias(find(graph, failed=Failed(nodes={node("a")}))) == ["b"]
    assert vias(find(graph, failed=Failed(too_much={(node("a"), 2): 0}))) == ["b"]
    assert vias(find(graph, failed=Failed(too_much={(node("a"), 2): MSAT, (node("b"), 4): MSAT}))) == [
        "a",
        "b",
    ]
    assert lack(fork(a={}), failed=Failed(too_much={(node("a"), 2): MSAT})) is Lack.ROUTE
    assert lack(graph, failed=Failed(channels={bytes(32)})) is Lack.ROUTE


def test_another_payments_failure_only_makes_an_edge_the_last_choice_for_a_while():
    graph, alone = fork(a={"base_msat": 0}, b={}), fork(a={})
    for doubting in (graph, alone):
        doubting.doubt(doubting.edge(node("a"), 2), MSAT, NOW_S)
    assert [vias(find(graph)), vias(find(graph, msat=1_000)), vias(find(alone))] == [["b"], ["a"], ["a"]]
    assert vias(find(graph, cap=0)) == ["a"]
    graph.drop_results(NOW_S + DOUBT_S)
    assert vias(find(graph)) == ["a"]


def test_a_route_must_fit_into_an_onion():
    graph, names = Graph(), ["peer", *map(str, range(18)), "shop"]
    for source, target in zip(names, names[1:], strict=False):  # noqa: RUF007
        link(graph, source, target)
    assert len(find(graph)[0].edges) == 19
    assert lack(graph, metadata=bytes(300)) is Lack.ROUTE


def test_a_long_chain_of_free_channels_neither_hides_a_route_nor_is_followed_to_its_end():
    graph, names = fork(a={}), ["peer", *map(str, range(19)), "shop"]
    for source, target in zip(names, names[1:], strict=False):  # noqa: RUF007
        link(graph, source, target, 0, delta=0)
    graph.set_edge(replace(graph.edge(node("a"), 2), base_msat=50_000))
    assert vias(find(graph)) == ["a"]
    graph.remove_channel(2)
    seen = PaymentGraph(graph, payable(node("shop"), MSAT), Failed(), node("us"))
    weights = search.Weights(1, 1, 1, 1)
    assert search.Search(seen).path({node("peer")}, MSAT, {}, weights, is_thorough=True) is None


def test_parts_share_a_path_that_was_found_when_no_work_is_left_for_another(monkeypatch):
    monkeypatch.setattr(search, "MAX_WORK", 50)
    assert vias(find(fork(a={"max_msat": 4_000_000}))) == ["a"] * 3


def least_fees(graph, payee, msat):
    """Return the least fee from each node, by Bellman and Ford."""
    fees, edges = {payee: 0}, [edge for edges in graph.into.values() for edge in edges.values()]
    for _ in range(12):
        for edge in edges:
            if edge.target in fees and (sent := msat + fees[edge.target]) <= edge.max_msat:
                fee = fees[edge.target] + edge.fee_msat(sent)
                fees[edge.source] = min(fee, fees.get(edge.source, fee))
    return fees


@pytest.mark.parametrize("is_priced", [True, False])
def test_both_searches_agree_with_an_exhaustive_one(monkeypatch, is_priced):
    if not is_priced:
        monkeypatch.setattr(search, "_LEAST_PRICED", -1)
        monkeypatch.setattr(search, "_MOST_PRICED", -1)
    (graph, ids), rng, msat, found = generated(60, 110), random.Random(2), 400_000_000, 0
    for _ in range(40):
        peer, payee = rng.sample(ids, 2)
        terms = {
            "hops": [FirstHop(bytes(32), peer, 10**12)],
            "msat": msat,
            "payee": payee,
            "may_split": False,
        }
        if (least := least_fees(graph, payee, msat).get(peer)) is None:
            assert lack(graph, **terms) is Lack.ROUTE
        else:
            found += len(find(graph, cap=least + least // 200 if is_priced else 10**9, **terms))
    assert 10 < found < 40


def test_a_single_edge_between_two_large_halves_is_found_and_the_work_is_bounded(monkeypatch):
    graph, ours = generated(2_000, 7_000)
    _, theirs = generated(2_000, 7_000, 2, graph=graph)
    terms = {"hops": [FirstHop(bytes(32), ours[0], 10**12)], "payee": theirs[0]}
    assert lack(graph, **terms) is Lack.ROUTE
    graph.add_channel(0, ours[-1], theirs[-1])
    graph.set_edge(bridge := Edge(ours[-1], theirs[-1], 0, 0, 0, 40))
    assert bridge in find(graph, **terms)[0].edges
    monkeypatch.setattr(search, "MAX_WORK", 2_000)
    assert lack(graph, **terms) is Lack.ROUTE

"""Routes that end in a blinded path: their onions, their bounds, and what their failures teach."""

import json
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.graphs import NOW_S, link, node, payable
from worlds.offers import made_up_path, pay_path
from worlds.outside import outside_data

from curve import SecretScalar
from lightning.gossip.graph import Edge, Graph
from lightning.onion.codes import Code
from lightning.onion.failures import seal_failure
from lightning.onion.packet import masked
from lightning.routing import routes
from lightning.routing.finding import FirstHop, NoRoute, Wish, find_routes
from lightning.routing.learning import Failed, learn
from lightning.routing.routes import onion_for
from taproot.lightning.blinded_paths import BlindedPath

TIP, MSAT = 1_000, 10_000_000


def way(first="b", size=50, **terms):
    path = made_up_path(first=node(first))
    return pay_path(path._replace(hops=(*path.hops, (node("end"), bytes(size)))), **terms)


class Payment:
    """The graph is peer - a - b. Our peer has signed the invoice, which must not make it the target."""

    def __init__(self, *paths, **invoice):
        self.graph, self.failed = Graph(), Failed()
        self.edges = link(self.graph, "peer", "a"), link(self.graph, "a", "b")
        self.payable = payable(node("peer"), MSAT, paths=paths, final_delta=0, **invoice)

    def find(self, tip=TIP):
        wish = Wish(self.payable, MSAT, 100_000, tip, tip + 2_016, node("us"))
        return find_routes(self.graph, wish, [FirstHop(bytes(32), node("peer"), 10**12)], self.failed)

    def chosen(self, tip=TIP):
        return [~route.edges[-1].scid for route in self.find(tip)]

    def fail(self, hop=None, code=0, reason=None):
        [route] = self.find()
        secrets = onion_for(route, self.payable, bytes(32)).secrets
        if hop is not None:
            reason = seal_failure(secrets[hop], code)
            for secret in reversed(secrets[:hop]):
                reason = masked(b"ammag", secret, reason)
        return learn(self.graph, self.failed, route, secrets, reason, NOW_S)


def test_the_vector_of_bolt_4(monkeypatch):
    given = json.loads(outside_data("bolt12/blinded-payment-onion-test.json").read_text())["generate"]
    blinded, terms, raw = given["blinded_route"], given["blinded_payinfo"], bytes.fromhex
    hops = tuple((raw(hop["blinded_node_id"]), raw(hop["encrypted_data"])) for hop in blinded["hops"])
    path = pay_path(
        BlindedPath(raw(blinded["first_node_id"]), raw(blinded["first_path_key"]), hops),
        base_msat=terms["fee_base_msat"],
        ppm=terms["fee_proportional_millionths"],
        delta=terms["cltv_expiry_delta"],
    )
    alice, *_, eve = given["full_route"]["hops"]
    bill = payable(node("eve"), eve["tlvs"]["total_amount_msat"], paths=(path,), final_delta=0)
    bill = replace(bill, invoice=replace(bill.invoice, payment_hash=raw(given["associated_data"])))
    graph, peer = Graph(), raw(alice["pubkey"])
    graph.set_edge(Edge(peer, path.path.first, 10, 0, 0, 0))
    wish = Wish(bill, given["final_amount_msat"], 10**6, given["final_cltv"], 10**6, node("us"))
    [route] = find_routes(graph, wish, [FirstHop(bytes(32), peer, 10**9)])
    session = SecretScalar.from_bytes(raw(given["session_key"]))
    monkeypatch.setattr(routes, "SecretScalar", SimpleNamespace(derive=lambda *_: session))
    assert onion_for(route, bill, b"").packet.hex() == given["onion"]


@pytest.mark.parametrize(
    "terms",
    [
        {"base_msat": 2**32 - 1},
        {"ppm": 2**32 - 1},
        {"delta": 2_000},
        {"min_msat": 2**64 - 1},
        {"max_msat": 1},
        {"size": 1_000},
        {"first": "stranger"},
    ],
)
def test_unusable_paths_hide_no_usable_one(terms):
    assert Payment(*[way(**terms)] * 19, way(base_msat=50_000)).chosen() == [19]
    with pytest.raises(NoRoute):
        Payment(way(**terms)).find()


def test_an_onion_is_filled_to_its_last_byte():
    payment = Payment(way(size=938))
    assert onion_for(payment.find()[0], payment.payable, bytes(32))
    longer = Payment(way(size=939))
    with pytest.raises(ValueError, match="fit"):
        onion_for(payment.find()[0], longer.payable, bytes(32))
    with pytest.raises(NoRoute, match="blinded path do not fit"):
        longer.find()


def test_parts_stay_within_a_paths_bounds():
    narrow = way(min_msat=4_000_000, max_msat=7_000_000)
    assert [route.msat for route in Payment(narrow).find()] == [6_000_000, 4_000_000]
    with pytest.raises(NoRoute, match="at most 7,000 sat"):
        Payment(narrow, may_split=False).find()
    assert Payment(way(max_msat=0)).chosen() == [0]


@pytest.mark.parametrize("code", Code)
@pytest.mark.parametrize("hop", [2, 3])
def test_any_failure_inside_rules_out_only_that_path_until_the_next_block(hop, code):
    payment = Payment(way(), way(base_msat=1))
    assert not payment.fail(hop, code).is_final
    assert (payment.chosen(), payment.chosen(TIP + 1)) == ([1], [0])
    assert not payment.graph.doubts and payment.graph.successes.keys() == {1, 2}


@pytest.mark.parametrize(
    ("first", "failure"),
    [("b", (1, Code.INVALID_ONION_BLINDING)), ("peer", ()), ("peer", (None, 0, bytes(292)))],
)
def test_a_first_node_that_cannot_read_the_path_costs_no_channel(first, failure):
    payment = Payment(way(first), way(first, base_msat=1))
    payment.fail(*failure)
    assert payment.chosen() == [1] and not payment.graph.doubts


@pytest.mark.parametrize(
    "failure", [(0, Code.INVALID_ONION_BLINDING), (1, Code.UNKNOWN_NEXT_PEER), (None, 0, bytes(292))]
)
def test_a_failure_before_the_path_leaves_it_usable(failure):
    payment = Payment(way())
    payment.fail(*failure)
    detour = link(payment.graph, "peer", "b", 90_000)
    assert payment.find()[0].real_edges == (detour,) and min(payment.graph.doubts) > 0


def test_a_path_without_a_delay_gets_no_htlc_that_honest_hops_must_refuse():
    assert Payment(way("peer", delta=0)).find()[0].expiry == TIP + 18

"""Each failure changes the next attempt, so that a payment finds a way or ends."""

import pytest
from msgspec.structs import replace
from worlds.graphs import NOW_S, link, node, payable, update

from lightning.gossip.graph import Graph
from lightning.onion.codes import Code
from lightning.onion.failures import seal_failure
from lightning.onion.packet import masked
from lightning.routing.finding import FirstHop, NoRoute, Wish, find_routes
from lightning.routing.learning import Failed, learn
from lightning.routing.payment_graph import SUSPECT_AFTER
from lightning.routing.routes import onion_for
from lightning.wire.messages import encode_message

MSAT = 10_000_000


class Payment:
    """From the peer to the shop over `a`, by the channels 1 and 2, or at a higher fee over `b`."""

    def __init__(self):
        self.graph, self.failed, self.payable = Graph(), Failed(), payable(node("shop"), MSAT)
        for name, base_msat in (("a", 0), ("b", 500_000)):
            link(self.graph, "peer", name, 0)
            link(self.graph, name, "shop", base_msat)

    def routes(self):
        wish = Wish(self.payable, MSAT, 10**7, 100, 2_000, node("us"))
        return find_routes(self.graph, wish, [FirstHop(bytes(32), node("peer"), 10**9)], self.failed)

    def fail(self, hop, code, data=b"", route=None):
        route = route or self.routes()[0]
        secrets = onion_for(route, self.payable, bytes(32)).secrets
        reason = seal_failure(secrets[hop], code, data)
        for secret in secrets[:hop]:
            reason = masked(b"ammag", secret, reason)
        return learn(self.graph, self.failed, route, secrets, reason, NOW_S)

    def goes_over(self, name):
        return node(name) in self.routes()[-1].nodes


def new_fee(base_msat, *, has_type=True, scid=2, **more):
    said = encode_message(update(scid, "a", "shop", base_msat=base_msat, ppm=0, **more))[
        0 if has_type else 2 :
    ]
    return bytes(8) + len(said).to_bytes(2) + said


@pytest.mark.parametrize("code", [*Code, 0x7777])
@pytest.mark.parametrize("hop", [0, 1])
def test_no_failure_of_a_hop_is_final_or_leads_to_the_same_route(hop, code):
    payment = Payment()
    before = payment.routes()
    assert payment.fail(hop, code)[:2] == (False, False)
    try:
        assert payment.routes() != before
    except NoRoute:
        assert payment.failed.nodes == {node("peer")}


@pytest.mark.parametrize(
    ("code", "is_final"),
    [
        (Code.INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS, True),
        (Code.INVALID_ONION_PAYLOAD, True),
        (Code.MPP_TIMEOUT, False),
        (Code.FINAL_INCORRECT_HTLC_AMOUNT, False),
    ],
)
def test_the_payee_ends_a_payment_unless_it_blames_the_way(code, is_final):
    payment = Payment()
    assert payment.fail(2, code) == (is_final, True, f"the payee answered {code.name.lower()}", 0)
    assert payment.goes_over("b") == (code is Code.FINAL_INCORRECT_HTLC_AMOUNT)


@pytest.mark.parametrize("has_type", [True, False])
def test_a_signed_update_is_applied_once_for_each_payment(has_type):
    payment = Payment()
    [first] = payment.routes()
    for _ in range(2):  # as for two parts that were sent together
        payment.fail(1, Code.FEE_INSUFFICIENT, new_fee(70, has_type=has_type), first)
    assert payment.routes()[0].fee_msat == 70
    payment.fail(1, Code.FEE_INSUFFICIENT, new_fee(71, timestamp=NOW_S + 1))
    assert payment.goes_over("b")


def test_an_update_that_another_signed_changes_no_terms():
    payment = Payment()
    payment.fail(1, Code.FEE_INSUFFICIENT, new_fee(70, by="peer"))
    assert (payment.graph.edge(node("a"), 2).base_msat, payment.goes_over("b")) == (0, True)


@pytest.mark.parametrize("scid", [2, 99])
def test_terms_from_a_failure_serve_only_that_payment(scid):
    payment = Payment()
    payment.fail(1, Code.FEE_INSUFFICIENT, new_fee(70, scid=scid))
    assert (payment.routes()[0].fee_msat, payment.graph.edge(node("a"), 2).base_msat) == (70, 0)


def test_reasons_that_cannot_be_read_use_up_the_routes():
    payment = Payment()
    for _ in range(2):
        [route] = payment.routes()
        assert not learn(payment.graph, payment.failed, route, [bytes(32)] * 3, b"noise", NOW_S).is_final
    with pytest.raises(NoRoute):
        payment.routes()


def test_a_peer_that_cannot_read_the_onion_is_not_tried_again():
    payment = Payment()
    learn(payment.graph, payment.failed, payment.routes()[0], [], None, NOW_S)
    with pytest.raises(NoRoute):
        payment.routes()


def test_a_node_that_blames_ever_new_edges_does_not_get_every_attempt():
    payment = Payment()
    payment.graph.set_edge(replace(payment.graph.edge(node("b"), 4), base_msat=50_000))
    for number in range(8):
        link(payment.graph, "a", f"false {number}", 0)
        link(payment.graph, f"false {number}", "shop", 0)
    payment.graph.remove_channel(2)
    for _ in range(SUSPECT_AFTER):
        assert payment.goes_over("a")
        payment.fail(2, Code.UNKNOWN_NEXT_PEER)
    assert payment.goes_over("b")


def test_only_the_edges_before_a_failure_count_as_having_carried_it():
    payment = Payment()
    [route] = payment.routes()
    payment.fail(1, Code.TEMPORARY_CHANNEL_FAILURE, route=route)
    assert list(payment.graph.successes) == [1]
    payment.fail(0, Code.TEMPORARY_CHANNEL_FAILURE, route=route)
    assert not payment.graph.successes

"""Gossip, an invoice, onions and failures that a real lnd sent."""

import base64
import json
from pathlib import Path

import pytest

from curve import SecretScalar
from lightning.gossip.graph import Graph
from lightning.gossip.intake import Intake
from lightning.invoices import read_payable
from lightning.node_key import NodeKey
from lightning.onion.receiving import peel_add
from lightning.routing.finding import FirstHop, Wish, find_routes
from lightning.routing.learning import Failed, learn
from lightning.routing.routes import Route
from lightning.values import decode
from lightning.wire.features import OUR_FEATURES
from lightning.wire.gossip import GossipTimestampFilter, QueryChannelRange, QueryShortChannelIds
from lightning.wire.messages import decode_message

HEARD = json.loads(Path(__file__).with_name("heard_from_lnd.json").read_text())
PEER, NOW_S = bytes.fromhex(HEARD["peer"]), HEARD["now_s"]
KEY = NodeKey(SecretScalar.from_bytes(bytes.fromhex(HEARD["our_secret"])))


def message(text):
    return decode_message(bytes.fromhex(text))


def gossiped():
    intake = Intake(graph := Graph(), "regtest", KEY.node_id)
    intake.set_sources({1: (PEER, OUR_FEATURES)})
    for text in (*HEARD["gossip"], HEARD["private_update"]):
        intake.tick(NOW_S)
        intake.take(1, message(text), NOW_S)
        intake.verify(1, NOW_S)
    return graph, intake


def test_gossip_and_an_invoice_give_a_route():
    (graph, intake), told = gossiped(), HEARD["invoice"]
    assert [type(sent) for _, sent in intake.outgoing] == [
        QueryChannelRange,
        QueryShortChannelIds,
        GossipTimestampFilter,
    ]
    assert intake.private == [(1, message(HEARD["private_update"]))]
    read = read_payable(told["text"], "regtest")
    assert (read.payee.hex(), read.payment_hash.hex(), read.may_split) == (told["payee"], told["hash"], True)
    assert (read.secret, read.final_delta) == (base64.b64decode(told["secret"]), told["delta"])
    [route] = find_routes(
        graph, Wish(read, read.msat, 10**6, 0, 999, KEY.node_id), [FirstHop(bytes(32), PEER, 10**9)]
    )
    assert (route.msat, route.fee_msat) == (300_000_000, 1_300)


@pytest.mark.parametrize(
    ("case", "name", "is_final", "base_msat"),
    [
        ("cancelled", "incorrect_or_unknown_payment_details", True, 1_000),
        ("unknown channel", "unknown_next_peer", False, 1_000),
        ("fee", "fee_insufficient", False, 4_000),
    ],
)
def test_a_failure_is_read_and_its_update_applied(case, name, is_final, base_msat):
    graph, failure = gossiped()[0], HEARD["failures"][case]
    route, secrets = (
        decode(bytes.fromhex(failure["route"]), Route),
        list(map(bytes.fromhex, failure["secrets"])),
    )
    lesson = learn(graph, failed := Failed(), route, secrets, bytes.fromhex(failure["reason"]), NOW_S)
    assert (lesson.text.split()[-1], lesson.is_final) == (name, is_final)
    assert (0 < route.final_expiry - lesson.payee_height < 200) == (case == "cancelled")
    [edge] = graph.out_of[PEER].values()
    assert (edge.base_msat, failed.corrected.get((PEER, edge.scid), edge).base_msat) == (1_000, base_msat)


def test_a_part_is_read_and_keysend_has_no_secret():
    part = peel_add(KEY, message(HEARD["adds"]["part"]))
    assert (part.msat, part.total_msat, part.payment_secret) == (16_000_000, 30_000_000, b"s" * 32)
    assert peel_add(KEY, message(HEARD["adds"]["keysend"])).payment_secret == b""

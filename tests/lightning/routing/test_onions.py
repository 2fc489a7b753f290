"""Onions against BOLT 4's vectors, and what the payee makes of good and bad ones."""

import json
import re
from hashlib import sha256

import pytest
from msgspec.structs import replace
from worlds.bolt_peers import lnd_source
from worlds.graphs import key, link, node, payable, secret

from curve import SecretScalar
from lightning.gossip.graph import Graph
from lightning.node_key import NodeKey
from lightning.onion.codes import Code
from lightning.onion.failures import Failure, open_failure, seal_failure, unknown_payment
from lightning.onion.packet import mac_of, masked, peel, wrap
from lightning.onion.payloads import final_payload, forward_payload
from lightning.onion.receiving import Arrived, peel_add
from lightning.routing.routes import Route, onion_for
from lightning.wire.codec import Reader, write_records
from lightning.wire.messages import UpdateAddHtlc, UpdateFailMalformedHtlc

HASH, SECRET = b"h" * 32, b"s" * 32
GOOD = final_payload(5_000, 700, SECRET, 9_000)


def sphinx_source(path):
    """Return a file of the module that lnd builds its onions with. It has copies of BOLT 4's vectors."""
    [version] = re.findall(r"lightningnetwork/lightning-onion (v\S+)\n", lnd_source("go.mod"))
    return lnd_source(f"../lightning-onion@{version}/{path}")


def scalar(text):
    return SecretScalar.from_bytes(bytes.fromhex(text))


def test_the_vectors_of_bolt_4():
    vector = json.loads(sphinx_source("testdata/onion-test.json"))
    given = vector["generate"]
    framed = [(bytes.fromhex(hop["pubkey"]), Reader(bytes.fromhex(hop["payload"]))) for hop in given["hops"]]
    hops = [(pubkey, reader.take(reader.bigsize())) for pubkey, reader in framed]
    bound = bytes.fromhex(given["associated_data"])
    packet, secrets = wrap(hops, bound, scalar(given["session_key"]))
    assert packet.hex() == vector["onion"]
    for (_, payload), shared, private in zip(hops, secrets, vector["decode"], strict=True):
        *read, packet = peel(NodeKey(scalar(private)), packet, bound)
        assert read == [shared, payload]
    assert packet is None
    first, *_, last = re.findall(r'obfuscatedData: "(\w+)"', sphinx_source("obfuscation_test.go"))
    assert seal_failure(secrets[4], Code.TEMPORARY_NODE_FAILURE).hex() == first
    assert open_failure(secrets, bytes.fromhex(last)) == Failure(4, Code.TEMPORARY_NODE_FAILURE)


def added(payload=GOOD, *more):
    packet, secrets = wrap([(node("us"), payload), *more], HASH, secret("session"))
    return UpdateAddHtlc(bytes(32), 7, 5_000, HASH, 700, packet), secrets


def test_each_hop_of_a_route_reads_its_own_amount_and_expiry():
    graph, invoice = Graph(), payable(node("us"), 9_000, metadata=b"m")
    edges = link(graph, "peer", "a", 30, 0, 50), link(graph, "a", "us", 4, 0, 20)
    route = Route(bytes(32), node("peer"), edges, 5_000, 700)
    packet, secrets = onion_for(route, invoice, bytes(32))
    assert packet != onion_for(route, invoice, b"e" * 32).packet
    for name, asked in (("peer", (5_004, 720, 1)), ("a", (5_000, 700, 2))):
        _, payload, packet = peel(key(name), packet, HASH)
        assert payload == forward_payload(*asked)
    assert peel(key("us"), packet, HASH).payload.endswith(b"\x10\x01m")
    add = UpdateAddHtlc(bytes(32), 0, 5_001, HASH, 701, packet)
    assert peel_add(key("us"), add) == Arrived(secrets[2], 5_000, 700, SECRET, 9_000, b"m")


def test_payloads_fill_an_onion_to_the_last_byte():
    assert peel(key("us"), added(bytes(1_265))[0].onion, HASH).payload == bytes(1_265)
    with pytest.raises(ValueError, match="does not fit"):
        added(bytes(1_266))


ADD = added()[0]
MALFORMED = {
    "version": ({"onion": b"\x01" + ADD.onion[1:]}, Code.INVALID_ONION_VERSION),
    "key": ({"onion": bytes(34) + ADD.onion[34:]}, Code.INVALID_ONION_KEY),
    "body": ({"onion": ADD.onion[:99] + bytes(8) + ADD.onion[107:]}, Code.INVALID_ONION_HMAC),
    "another hash": ({"payment_hash": bytes(32)}, Code.INVALID_ONION_HMAC),
    "blinded": ({"path_key": node("a")}, Code.INVALID_ONION_BLINDING),
}


@pytest.mark.parametrize("case", MALFORMED)
def test_an_onion_that_is_not_for_us_fails_as_malformed(case):
    add = replace(ADD, **MALFORMED[case][0])
    expected = UpdateFailMalformedHtlc(bytes(32), 7, sha256(add.onion).digest(), MALFORMED[case][1])
    assert peel_add(key("us"), add) == expected


FAILED = {
    "forward": ((forward_payload(1, 1, 1), (node("a"), GOOD)), Code.UNKNOWN_NEXT_PEER),
    "keysend": ((GOOD + write_records([(5482373484, HASH)]),), Code.INVALID_ONION_PAYLOAD),
    "blinded": ((GOOD + write_records([(10, b"x")]),), Code.INVALID_ONION_PAYLOAD),
    "short secret": ((GOOD[:8] + write_records([(8, bytes(31))]),), Code.INVALID_ONION_PAYLOAD),
    "leading zero": ((b"\x02\x02\x00\x01" + GOOD[4:],), Code.INVALID_ONION_PAYLOAD),
    "cut": ((GOOD[:-1],), Code.INVALID_ONION_PAYLOAD),
    "empty": ((b"",), Code.INVALID_ONION_PAYLOAD),
    "too little": ((final_payload(5_001, 700, SECRET, 9_000),), Code.FINAL_INCORRECT_HTLC_AMOUNT),
    "too early": ((final_payload(5_000, 701, SECRET, 9_000),), Code.FINAL_INCORRECT_CLTV_EXPIRY),
}


@pytest.mark.parametrize("case", FAILED)
def test_the_payer_learns_why_we_fail_an_htlc(case):
    add, secrets = added(*FAILED[case][0])
    assert open_failure(secrets, peel_add(key("us"), add).reason)[:2] == (0, FAILED[case][1])


def test_a_probe_arrives_without_a_secret():
    add, [shared] = added(GOOD[:8])
    assert peel_add(key("us"), add) == Arrived(shared, 5_000, 700, b"", 5_000)


def test_a_payload_that_claims_more_than_the_packet_fails():
    [shared] = added()[1]
    body = masked(b"rho", shared, b"\xfd\xff\xff".ljust(1_300))
    add = replace(ADD, onion=ADD.onion[:34] + body + mac_of(b"mu", shared, body + HASH))
    assert open_failure([shared], peel_add(key("us"), add).reason).code == Code.INVALID_ONION_PAYLOAD


def test_an_altered_reason_has_no_author_and_a_malformed_one_has():
    reason = unknown_payment(SECRET, 5, 6)
    assert open_failure([SECRET], reason) == (0, 0x400F, (5).to_bytes(8) + (6).to_bytes(4))
    assert open_failure([SECRET], reason[:-1]) is open_failure([SECRET], b"") is None
    assert open_failure(
        [SECRET], masked(b"ammag", SECRET, mac_of(b"um", SECRET, b"\xff") + b"\xff")
    ) == Failure(0, 0)

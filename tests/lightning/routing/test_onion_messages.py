"""Blinded paths and onion messages match BOLT 4's vectors, and only a message on our own path is read."""

import json

import pytest
from msgspec.structs import replace
from worlds.graphs import key, node, secret
from worlds.onion_relays import relayed
from worlds.outside import outside_data

from curve import SecretScalar
from lightning.node_key import NodeKey
from lightning.onion.blinding import PATH_ID, Unblinded, blind
from lightning.onion.messages import INVOICE, INVOICE_ERROR, joined, path_along, read_message, write_message
from lightning.wire.codec import Reader
from lightning.wire.messages import Ignored, decode_message, encode_message

raw = bytes.fromhex
OURS, _ = path_along([node("us")], b"id", secret("path"))


def vector(name):
    return json.loads(outside_data(f"bolt12/{name}-test.json").read_text())


def scalar(text):
    return SecretScalar.from_bytes(raw(text))


def records(text):
    return dict(Reader(raw(text)).records())


def test_the_vector_of_route_blinding():
    case, made = vector("route-blinding"), []
    for hops in (case["generate"]["hops"][:2], case["generate"]["hops"][2:]):
        plain = [(raw(hop["node_id"]), records(hop["encoded_tlvs"])) for hop in hops]
        path, last_key = blind(plain, scalar(hops[0]["session_key"]))
        assert [path.key.hex(), last_key.hex()] == [hop["path_key"] for hop in hops]
        made += path.hops
    assert made == [
        (raw(hop["blinded_node_id"]), raw(hop["encrypted_data"])) for hop in case["route"]["hops"]
    ]
    for (_, sealed), hop in zip(made, case["unblind"]["hops"], strict=True):
        place = Unblinded(NodeKey(scalar(hop["node_privkey"])), raw(hop["path_key"]))
        assert place.key.secret.expose().hex() == hop["blinded_privkey"]
        assert (data := place.read(sealed)) == records(hop["decrypted_data"])
        assert place.next_path_key(data).hex() == hop.get("next_path_key_override", hop["next_path_key"])


def test_the_vector_of_a_message_over_two_joined_paths():
    case = vector("blinded-onion-message-onion")
    hops, arrivals = case["generate"]["hops"], case["decrypt"]["hops"]
    keys = [NodeKey(scalar(hop["privkey"])) for hop in arrivals]
    plain = [(it.node_id, records(hop["encrypted_data_tlv"])) for it, hop in zip(keys, hops, strict=True)]
    theirs, _ = blind(plain[1:], scalar(hops[1]["path_key_secret"]))
    path = joined([keys[0].node_id, theirs.first], theirs, scalar(hops[0]["path_key_secret"]))
    messages = [write_message(path, {1: b"hello"}, scalar(case["generate"]["session_key"]))]
    for relay in keys[:-1]:
        messages.append(relayed(relay, messages[-1])[2])
    assert [encode_message(it).hex() for it in messages] == [hop["onion_message"] for hop in arrivals]
    assert read_message(keys[-1], messages[-1], plain[-1][1][PATH_ID]) == {1: b"hello"}


@pytest.mark.parametrize(("size", "packet"), [(1_239, 1_366), (1_240, 32_834), (32_707, 32_834)])
def test_a_message_takes_the_smaller_packet_that_fits(size, packet):
    message = write_message(OURS, {INVOICE: bytes(size)}, secret("session"))
    assert (len(message.packet), read_message(key("us"), message, b"id")) == (packet, {INVOICE: bytes(size)})


@pytest.mark.parametrize(
    ("path", "content"),
    [
        (path_along([node("us")], b"another id", secret("path"))[0], {}),
        (path_along([node("us")], b"", secret("path"))[0], {}),
        (path_along([node("them")], b"id", secret("path"))[0], {}),
        (OURS._replace(hops=OURS.hops * 2), {}),
        (OURS._replace(hops=((OURS.hops[0][0], bytes(20)),)), {}),
        (OURS._replace(key=bytes(33)), {}),
        (OURS, {6: b"even and unknown"}),
        (OURS, {INVOICE_ERROR: b""}),
    ],
)
def test_any_other_message_is_dropped(path, content):
    message = write_message(path, {INVOICE: b"invoice", **content}, secret("session"))
    assert read_message(key("us"), message, b"id") is None


def test_a_truncated_message_is_dropped_and_ends_no_connection():
    message = write_message(OURS, {}, secret("session"))
    for size in (0, 1, 34, 65, 66, 1_365):
        assert read_message(key("us"), replace(message, packet=message.packet[:size]), b"id") is None
    assert isinstance(decode_message(encode_message(message)[:-1]), Ignored)

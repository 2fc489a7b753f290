"""Tails outside the codec: in a phone's payloads, between channel members, and from a standalone oracle."""

import pytest
from msgspec import msgpack
from msgspec.structs import replace
from worlds.tails import EVEN, ODD

from cluster.features.channels.protocol.chain import ChainTalk, talk
from cluster.features.channels.signer.fellows import _parsed, _payloads
from cluster.features.oracles.process.wire import read_reply, write_reply
from cluster.features.phone.device.first_device import fields_of
from cluster.protocol.messages.blocks import BlockPiece
from cluster.protocol.messages.codec import BadMessage, encode
from cluster.protocol.messages.kinds import KINDS, NO_ID
from cluster.protocol.messages.oracles import AttestationsAnswer, Attested
from cluster.protocol.messages.tails import Extensible
from cluster.protocol.records.table import all_kinds
from cluster.protocol.requests.wallet_payloads import Payee, Payload
from cluster.protocol.wallets.charter import Charter


def test_every_body_can_grow():
    structs = (*(rule.body for rule in KINDS.values()), *all_kinds().values(), Charter, Payload)
    assert [struct for struct in structs if not issubclass(struct, Extensible)] == []


def test_a_payload_shows_no_tail_in_json():
    assert fields_of(Payee("bc1", 5, "ann", ext=ODD)) == {"to": "bc1", "sats": 5, "name": "ann"}


def test_a_member_passes_on_no_tail_and_refuses_an_even_field():
    for tail in ((), ODD):
        [payload] = _payloads([talk(BlockPiece(b"x", ext=tail))])
        assert msgpack.decode(payload)[0]["block"] == [b"x"]
    assert _parsed(encode(talk(BlockPiece(b"x", ext=ODD))), ChainTalk).block.ext == ODD
    with pytest.raises(BadMessage):
        _parsed(encode(talk(BlockPiece(b"x", ext=EVEN))), ChainTalk)


def test_a_standalone_oracle_writes_no_tail_and_its_even_field_is_refused():
    answer = AttestationsAnswer(NO_ID, NO_ID, 0, Attested(bytes(140), NO_ID, NO_ID), (), ())
    assert len(msgpack.decode(write_reply(1, answer)[4:])) == 6
    data = encode(replace(answer, ext=EVEN))
    with pytest.raises(ValueError, match="upgrade"):
        read_reply(b"\0\1" + len(data).to_bytes(2) + data)

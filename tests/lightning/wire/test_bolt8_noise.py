"""BOLT 8 in both roles: the vectors of the specification as lnd's tests hold them, and altered bytes."""

import re

import pytest
from worlds.bolt_peers import key_of, lnd_source

from curve import SecretScalar
from lightning.wire.codec import WireError
from lightning.wire.noise import Handshake


def _sides(called="host"):
    initiator = Handshake(key_of("peer"), key_of("first"), key_of(called).point())
    return initiator, Handshake(key_of("host"), key_of("second"))


def _opened(cipher, data):
    assert cipher.read(data[:18]) is None
    return cipher.read(data[18:])


def test_both_roles_give_the_vectors_of_bolt_8_through_two_rotations():
    source = lnd_source("brontide/noise_test.go").partition("func TestBolt0008TestVectors")[2]
    source = re.sub(r'"\s*\+\s*"', "", source.partition("\n}\n")[0])
    values = [bytes.fromhex(text) for text in re.findall(r'"([0-9a-f]{64,})"', source)]
    ours, theirs, first, second = map(SecretScalar.from_bytes, values[:4])
    initiator, responder = Handshake(ours, first, theirs.point()), Handshake(theirs, second)
    act_two = responder.read(initiator.greeting)
    act_three = initiator.read(act_two)
    assert [initiator.greeting, act_two, act_three] == values[4:7]
    assert (responder.read(act_three), responder.peer) == (b"", ours.point())
    sent = [initiator.cipher.write(b"hello") for _ in range(1002)]
    expected = {int(number): text for number, text in re.findall(r'(\d+): "([0-9a-f]+)"', source)}
    assert {number: sent[number].hex() for number in (0, 1, 500, 501, 1000, 1001)} == expected
    assert {_opened(responder.cipher, data) for data in sent} == {b"hello"}


def test_each_direction_rotates_by_itself_and_the_ephemeral_keys_are_wiped():
    first, second = key_of("first"), key_of("second")
    initiator = Handshake(key_of("peer"), first, key_of("host").point())
    responder = Handshake(key_of("host"), second)
    responder.read(initiator.read(responder.read(initiator.greeting)))
    assert first.is_wiped and second.is_wiped
    for number in range(1100):
        assert _opened(initiator.cipher, responder.cipher.write(b"%d" % number)) == b"%d" % number
        if number % 2:
            assert _opened(responder.cipher, initiator.cipher.write(b"")) == b""


@pytest.mark.parametrize("altered", range(3))
def test_an_act_with_any_altered_byte_or_another_length_is_refused(altered):
    size = (50, 50, 66)[altered]
    changes = [lambda act, at=at: act[:at] + bytes([act[at] ^ 1]) + act[at + 1 :] for at in range(size)]
    for change in (*changes, lambda act: act[:-1], lambda act: act + b"\0"):
        initiator, responder = _sides()
        act, readers = initiator.greeting, (responder, initiator, responder)
        for reader in readers[:altered]:
            act = reader.read(act)
        with pytest.raises(WireError):
            readers[altered].read(change(act))
        assert (responder.cipher, responder.peer) == (None, None)


def test_a_call_for_another_node_id_is_refused():
    initiator, responder = _sides(called="another")
    with pytest.raises(WireError, match="authentication"):
        responder.read(initiator.greeting)


def test_a_repeated_message_is_refused():
    initiator, responder = _sides()
    responder.read(initiator.read(responder.read(initiator.greeting)))
    data = initiator.cipher.write(b"once")
    assert _opened(responder.cipher, data) == b"once"
    with pytest.raises(WireError, match="authentication"):
        _opened(responder.cipher, data)

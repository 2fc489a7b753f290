"""The messages of BOLT 1 and 2: real ones keep their bytes, and malformed ones are refused."""

import pytest
from msgspec.structs import replace
from worlds.bolt_peers import samples, transcribed

from lightning.terms import Limits
from lightning.values import decode, encode
from lightning.wire import features, messages
from lightning.wire.codec import Reader, WireError, bigsize
from lightning.wire.messages import Ignored, decode_message, encode_message

CHANNEL = bytes(range(32))
FEE = encode_message(messages.UpdateFee(CHANNEL, 253))
OPEN, READY, REVOKE = (samples()[name] for name in ("us 32", "lnd 36", "lnd 133"))


@pytest.mark.parametrize("name", samples())
def test_a_real_message_keeps_its_bytes(name):
    message = decode_message(samples()[name])
    assert encode_message(message) == samples()[name]
    assert not isinstance(message, Ignored)


def test_every_message_of_whole_conversations_with_lnd_keeps_its_bytes():
    conversations = transcribed()
    assert len(conversations) > 100
    assert [encode_message(decode_message(data)) for data in conversations] == conversations


def test_fields_have_the_meaning_that_lnd_gives_them():
    opening, accepted = decode_message(OPEN), decode_message(samples()["lnd 33"])
    assert (opening.chain, opening.sats, opening.feerate) == (features.chain_hash("regtest"), 1_000_000, 2500)
    assert (accepted.channel_id, accepted.channel_type) == (opening.channel_id, features.CHANNEL_TYPE)
    assert messages.limits_of(accepted) == Limits(354, 990_000_000, 10_000, 1, 144, 483)
    assert messages.keys_of(accepted).funding == samples()["lnd 33"][74:107]
    funding, revocation = decode_message(samples()["us 34"]), decode_message(REVOKE)
    assert messages.nonce_for(revocation, funding.txid) == REVOKE[-66:]
    assert messages.nonce_for(revocation, bytes(32)) is None
    assert decode_message(samples()["lnd 40"]).closer_and_closee == (
        samples()["lnd 40"][-98:-66],
        samples()["lnd 40"][-66:],
    )


def test_lnd_offers_what_we_need_and_requires_nothing_that_we_lack():
    offered = features.feature_bits(decode_message(samples()["lnd 16"]).features)
    assert features.offers(offered, features.SIMPLE_TAPROOT) and features.offers(
        offered, features.SIMPLE_CLOSE
    )
    assert features.unknown_required(offered) == []
    assert features.unknown_required(offered | {100, 103}) == [100]


def test_no_limit_in_flight_becomes_a_limit_that_members_can_read():
    unlimited = decode_message(encode_message(replace(decode_message(OPEN), in_flight_msat=2**64 - 1)))
    assert decode(encode(messages.limits_of(unlimited)), Limits).in_flight_msat == 21 * 10**17


@pytest.mark.parametrize(
    ("value", "size"), [(0, 1), (252, 1), (253, 3), (2**16 - 1, 3), (2**16, 5), (2**32 - 1, 5), (2**32, 9)]
)
def test_a_bigsize_is_big_endian_and_has_one_form(value, size):
    data = bigsize(value)
    assert (len(data), int.from_bytes(data[size > 1 :]), Reader(data).bigsize()) == (size, value, value)
    for prefix, longer in ((0xFD, 2), (0xFE, 4), (0xFF, 8)):
        if longer >= size:
            with pytest.raises(WireError, match="longer than necessary"):
                Reader(bytes([prefix]) + value.to_bytes(longer)).bigsize()


def test_what_is_unknown_and_odd_is_kept_and_not_acted_on():
    assert decode_message(FEE + b"\x07\x01x") == messages.UpdateFee(CHANNEL, 253, extra=((7, b"x"),))
    assert decode_message(b"\x80\x01anything") == Ignored(0x8001, b"anything")


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (b"", "not 0"),
        (b"\x00", "not 1"),
        (b"\x80\x01" + bytes(65_534), "not 65536"),
        (b"\x80\x00", "type 32768 is even"),
        (FEE[:-1], "4 bytes are expected"),
        (FEE + b"\x08\x00", "record 8 is even"),
        (FEE + b"\x07\x00\x07\x00", "repeated or out of order"),
        (FEE + b"\x07\x00\x05\x00", "repeated or out of order"),
        (FEE + b"\x07", "1 bytes are expected"),
        (FEE + b"\x07\xff" + b"\xff" * 8, "are left"),
        (FEE + b"\xfd\x00\x07\x00", "longer than necessary"),
        (READY[:34] + b"\x02" + bytes(32) + READY[67:], "not on the curve"),
        (READY[:-33] + bytes(33), "not on the curve"),
        (READY[:-67] + b"\x43" + READY[-66:] + b"x", "1 bytes too long"),
        (READY[:-67] + b"\x41" + READY[-66:-1], "66 bytes are expected"),
        (REVOKE[:-99] + b"\x63" + REVOKE[-98:] + b"x", "32 bytes are expected"),
        (OPEN[:66] + (21 * 10**14 + 1).to_bytes(8) + OPEN[74:], "is not between"),
        (b"\x00\x84" + bytes(96) + b"\xff\xff", "64 bytes are expected"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_malformed_message_is_refused(data, reason):
    with pytest.raises(WireError, match=reason):
        decode_message(data)


@pytest.mark.parametrize(
    "message",
    [
        messages.UpdateFee(b"short", 253),
        messages.UpdateFee(CHANNEL, 2**32),
        messages.Error(CHANNEL, bytes(65_500)),
        messages.Shutdown(CHANNEL, b"", bytes(66)),
    ],
)
def test_we_never_send_a_message_that_does_not_fit(message):
    with pytest.raises(ValueError, match="cannot encode"):
        encode_message(message)

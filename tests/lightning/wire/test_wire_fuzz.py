# tier: ci
"""Fuzzing of what a Lightning peer can send: it is accepted or raises WireError, and nothing else.

`ASSENT_FUZZ_ROUNDS` sets the rounds of inputs for each target (default 5), and `ASSENT_FUZZ_SEED` the seed.
"""

import os
from collections import Counter
from functools import cache
from random import Random

import pytest
from worlds.bolt_peers import INIT, RawPeer, key_of, samples, transcribed

from lightning.wire.codec import WireError, bigsize
from lightning.wire.messages import Ping, decode_message, encode_message
from lightning.wire.session import Session

pytestmark = pytest.mark.patient

ROUNDS = int(os.environ.get("ASSENT_FUZZ_ROUNDS", "5"))
SEED = int(os.environ.get("ASSENT_FUZZ_SEED", "1"))
EDGES = (b"\0", b"\xfc", b"\xfd", b"\xfe", b"\xff", b"\xff" * 9, bytes(33), b"\xfd\x00\x01")


@cache
def _real():
    """Return real messages, grouped by type so that rare types are tried as often as common ones."""
    groups = {}
    for data in (*samples().values(), encode_message(Ping(9, b"x")), *sorted(transcribed())):
        groups.setdefault(data[:2], []).append(data)
    return list(groups.values())


def _any_message(random):
    return random.choice(random.choice(_real()))


def _mutated(random, data):
    for _ in range(random.randint(1, 3)):
        at = random.choice((random.randint(0, len(data)), max(0, len(data) - random.randrange(110))))
        end = at + random.choice((0, 1, 1, 2, 8, 33, len(data)))
        record = bigsize(random.randrange(24)) + bigsize(size := random.choice((0, 32, 33, 66, 98)))
        pieces = (
            b"",
            random.randbytes(min(end, len(data)) - at),
            random.choice(EDGES),
            data[at:end] * random.choice((2, 100)),
            record + _any_message(random)[-size:][:size],
            _any_message(random)[at:end],
        )
        data = (data[:at] + random.choice(pieces) + data[end:])[:66_000]
    return data


def _message(random):
    data = _mutated(random, _any_message(random))
    assert encode_message(decode_message(data)) == data


def _plaintext(random):
    peer = RawPeer(None)
    first = random.choice((INIT, samples()["lnd 16"]))
    for data in (first, *(_any_message(random) for _ in range(3))):
        peer.send(_mutated(random, data)[:65_535] if random.random() < 0.3 else data)


def _connection(random):
    """Alter one flight of a whole connection, in either role. No altered message may get through."""
    caller = Session("regtest", key_of("peer"), key_of("first"), key_of("host").point(), 0)
    called = Session("regtest", key_of("host"), key_of("second"), None, 0)
    sent, altered = decode_message(samples()["lnd 132"]), random.randrange(5)
    for flight, (source, target) in enumerate([(caller, called), (called, caller)] * 3):
        if source.features is not None:
            source.send(sent)
        data, source.outgoing = bytes(source.outgoing), bytearray()
        data = _mutated(random, data) if flight == altered else data
        cut = random.randint(0, len(data))
        assert target.receive(data[:cut], 0) + target.receive(data[cut:], 0) in ([], [sent])
    assert called.peer in {None, key_of("peer").point().to_bytes()}


@pytest.mark.parametrize(
    ("target", "inputs_per_round"), [(_message, 500), (_plaintext, 40), (_connection, 40)]
)
def test_mutated_input_is_accepted_or_refused_cleanly(target, inputs_per_round):
    random, outcomes = Random(SEED), Counter()
    for _ in range(ROUNDS * inputs_per_round):
        try:
            target(random)
            outcomes["passed"] += 1
        except WireError:
            outcomes["refused"] += 1
    print(f"{target.__name__}: {dict(outcomes)}")
    assert outcomes["passed"] and outcomes["refused"]

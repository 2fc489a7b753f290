# tier: ci
"""The fast address parser is used only where it agrees exactly with the strict one."""

from __future__ import annotations

import random

import pytest
from btclib.script import script_pub_key

from taproot import Network, address_to_script, script_to_address, script_type
from taproot.scripts import _common_script, _parse_address

FRAMES = {
    "p2wpkh": (b"\x00\x14", 20),
    "p2tr": (b"\x51\x20", 32),
    "p2wsh": (b"\x00\x20", 32),
    "p2a": (b"\x51\x02", 2),
}
RANDOM = random.Random(5)


def careful(text: str, network: Network) -> bytes:
    try:
        return _parse_address(text, network)
    except ValueError:
        return b""


@pytest.mark.parametrize("network", Network)
def test_both_say_the_same_of_every_script(network: Network) -> None:
    for _ in range(40):
        for frame, length in FRAMES.values():
            script = frame + RANDOM.randbytes(length)
            address = script_pub_key.address(script, network.value)
            assert script_to_address(script, network) == address
            assert script_type(script) == script_pub_key.type_and_payload(script)[0]
            for text in (address, address.upper(), f" bitcoin:{address}?amount=1"):
                assert address_to_script(text, network) == script
            for other in Network:
                assert _common_script(address, other) in {b"", careful(address, other)}


def test_what_the_careful_one_refuses_the_quick_one_never_takes() -> None:
    for frame, length in (FRAMES["p2wpkh"], FRAMES["p2tr"]):
        address = script_to_address(frame + RANDOM.randbytes(length), Network.REGTEST)
        assert address is not None
        for _ in range(150):
            place, message = (
                RANDOM.randrange(len(address)),
                RANDOM.choice("qpzry9x8gf2tvdw0s3jn54khce6mua7lB1 "),
            )
            kept = address[place + 1 :]
            for text in (
                f"{address[:place]}{message}{kept}",
                address[:place] + kept,
                address[:place] + message + address[place:],
            ):
                assert _common_script(text, Network.REGTEST) in {b"", careful(text, Network.REGTEST)}


def test_an_address_with_a_byte_that_is_not_utf8_is_refused():
    with pytest.raises(ValueError, match="not a Bitcoin address"):
        address_to_script("bcrt1q\udcff", Network.REGTEST)

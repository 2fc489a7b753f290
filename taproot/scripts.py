"""Addresses and output scripts, each checked against its network."""

import re
from functools import lru_cache

import wallycore

from taproot.spend import Network

_OP_RETURN = 0x6A
_PAY_TO_ANCHOR = bytes.fromhex("51024e73")
_LONGEST_ADDRESS = 100
_URI = re.compile(r"bitcoin:([^?#]*)", re.IGNORECASE)
_PREFIX = {Network.MAINNET: "bc", Network.TESTNET4: "tb", Network.SIGNET: "tb", Network.REGTEST: "bcrt"}
"""How the addresses of witness programs begin (BIP 173)."""
_WITNESS = {22: b"\x00\x14", 34: b"\x51\x20"}
"""How the scripts begin that nearly everybody pays, by their length: P2WPKH and P2TR."""
_LONGEST_KEPT = 42
"""The longest script whose description is kept: that of a witness program, so that memory stays small."""


def script_type(script: bytes) -> str:
    """The kind of an output script; `SpendOutput` lists them."""
    if script[:1] == bytes([_OP_RETURN]):
        return "nulldata"
    if script == _PAY_TO_ANCHOR:
        return "p2a"
    if script[:2] == _WITNESS.get(len(script)):
        return "p2tr" if len(script) == 34 else "p2wpkh"
    from btclib.script import script_pub_key as btclib_script

    kind = btclib_script.type_and_payload(script)[0]
    return "nonstandard" if kind == "unknown" else kind


def script_to_address(script: bytes, network: Network) -> str | None:
    """The address of an output script on a network, or None if it has none."""
    if script[:2] == _WITNESS.get(len(script)):  # a hundred times as fast
        return str(wallycore.addr_segwit_from_bytes(script, _PREFIX[network], 0))
    from btclib.script import script_pub_key as btclib_script

    if script[:1] == bytes([_OP_RETURN]):
        return None
    return btclib_script.address(script, network.value) or None


def describe_script(script: bytes, network: Network) -> tuple[str, str | None]:
    """`script_type` and `script_to_address` in one; for short scripts remembered, since most are paid again."""
    return _remembered(script, network) if len(script) <= _LONGEST_KEPT else _described(script, network)


def _described(script: bytes, network: Network) -> tuple[str, str | None]:
    return script_type(script), script_to_address(script, network)


_remembered = lru_cache(maxsize=4096)(_described)


def address_in(text: str) -> str:
    """The address in a `bitcoin:` URI, as codes and payment pages give it (BIP 21); any other text as it is."""
    found = _URI.match(text.strip())
    return text.strip() if found is None else found[1]


def address_to_script(address: str, network: Network) -> bytes:
    """The output script an address stands for, or the one in a `bitcoin:` URI.

    Raises:
        ValueError: not an address, or one of another network. (Test networks other than regtest share their
            addresses; nobody can tell them apart.)
    """
    text = address_in(address)
    return _quickly(text, network) or _script_in(text, network)


def _quickly(text: str, network: Network) -> bytes:
    """The script of an address as nearly everybody has one; empty for any other text, which is then read with care."""
    if not text.lower().startswith(f"{_PREFIX[network]}1"):
        return b""
    try:
        script = bytes(wallycore.addr_segwit_to_bytes(text, _PREFIX[network], 0))
    except ValueError:
        return b""
    known = script[:2] == _WITNESS.get(len(script)) and script_to_address(script, network) == text.lower()
    return script if known else b""


def _script_in(text: str, network: Network) -> bytes:
    from btclib.exceptions import BTClibTypeError, BTClibValueError
    from btclib.script import script_pub_key as btclib_script

    if len(text) > _LONGEST_ADDRESS or not (text.isascii() and text.isprintable()):
        raise ValueError("that is not a Bitcoin address")
    try:
        script = bytes(btclib_script.ScriptPubKey.from_address(text).script)
    except (BTClibValueError, BTClibTypeError, ValueError) as fault:
        raise ValueError(f"that is not a Bitcoin address: {fault}") from fault
    # Written again for our network it must be the same text; bech32 may come in capitals, as in QR codes.
    if script_to_address(script, network) not in (text, text.lower()):
        raise ValueError(f"that address is not one of {network.value}")
    return script

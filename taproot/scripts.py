"""Conversion between addresses and output scripts, with network checks."""

import re
from functools import lru_cache

import wallycore

from taproot.spend import Network

_OP_RETURN = 0x6A
_PAY_TO_ANCHOR = bytes.fromhex("51024e73")
_LONGEST_ADDRESS = 100
_URI = re.compile(r"bitcoin:([^?#]*)", re.IGNORECASE)
_PREFIX = {Network.MAINNET: "bc", Network.TESTNET4: "tb", Network.SIGNET: "tb", Network.REGTEST: "bcrt"}
"""The bech32 human-readable part for each network (BIP 173)."""
_WITNESS = {22: b"\x00\x14", 34: b"\x51\x20"}
"""The prefixes of the most common scripts, P2WPKH and P2TR, by script length."""
_LONGEST_CACHED = 42
"""The longest script whose description is cached: the maximum witness program, which bounds memory use."""


def script_type(script: bytes) -> str:
    """Return the type of an output script, as listed for `SpendOutput.script_type`."""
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
    """Return the address of an output script on `network`, or None if it has no address."""
    if script[:2] == _WITNESS.get(len(script)):  # wally is a hundred times faster
        return str(wallycore.addr_segwit_from_bytes(script, _PREFIX[network], 0))
    from btclib.script import script_pub_key as btclib_script

    if script[:1] == bytes([_OP_RETURN]):
        return None
    return btclib_script.address(script, network.value) or None


def describe_script(script: bytes, network: Network) -> tuple[str, str | None]:
    """Return an output script's type and address. Results for short scripts are cached."""
    return _describe_cached(script, network) if len(script) <= _LONGEST_CACHED else _describe(script, network)


def _describe(script: bytes, network: Network) -> tuple[str, str | None]:
    return script_type(script), script_to_address(script, network)


_describe_cached = lru_cache(maxsize=4096)(_describe)


def address_in(text: str) -> str:
    """Return the address in a `bitcoin:` URI (BIP 21), or `text` stripped of whitespace if it is not a URI."""
    match = _URI.match(text.strip())
    return text.strip() if match is None else match[1]


def address_to_script(address: str, network: Network) -> bytes:
    """Return the output script for an address or a `bitcoin:` URI.

    Raises:
        ValueError: the address is invalid or for another network. Testnet and signet addresses share a format
        and cannot be told apart.
    """
    text = address_in(address)
    return _common_script(text, network) or _parse_address(text, network)


def _common_script(text: str, network: Network) -> bytes:
    """Return the script of a P2WPKH or P2TR address, or empty bytes if `text` needs the general parser."""
    if not text.isascii() or not text.lower().startswith(f"{_PREFIX[network]}1"):
        return b""
    try:
        script = bytes(wallycore.addr_segwit_to_bytes(text, _PREFIX[network], 0))
    except ValueError:
        return b""
    known = script[:2] == _WITNESS.get(len(script)) and script_to_address(script, network) == text.lower()
    return script if known else b""


def _parse_address(text: str, network: Network) -> bytes:
    from btclib.exceptions import BTClibTypeError, BTClibValueError
    from btclib.script import script_pub_key as btclib_script

    if len(text) > _LONGEST_ADDRESS or not (text.isascii() and text.isprintable()):
        raise ValueError("that is not a Bitcoin address")
    try:
        script = bytes(btclib_script.ScriptPubKey.from_address(text).script)
    except (BTClibValueError, BTClibTypeError, ValueError) as fault:
        raise ValueError(f"that is not a Bitcoin address: {fault}") from fault
    # Encoding the script for our network must reproduce the text. Bech32 may be upper case, as in QR codes.
    if script_to_address(script, network) not in (text, text.lower()):
        raise ValueError(f"that address is not for {network.value}")
    return script

"""The libwally functions that only tests use, for cross-checks. The page's stand-in omits them."""

from __future__ import annotations

from wallycore import (
    _call_for_written,
    _call_with_size,
    _Handle,
    _new_handle,
    _number,
    _Put,
    _put_text,
    _text,
    _wally,
)

BIP32_FLAG_KEY_PUBLIC = 1
WALLY_PSBT_EXTRACT_FINAL = 0
WALLY_NETWORK_BITCOIN_MAINNET = 1
WALLY_NETWORK_BITCOIN_TESTNET = 2
WALLY_NETWORK_BITCOIN_REGTEST = 0xFF


def tx_get_vsize(tx: _Handle) -> int:
    return _number("tx_get_vsize", tx.at)


def tx_to_bytes(tx: _Handle, flags: int) -> bytes:
    return _call_for_written(_number("tx_get_length", tx.at, flags), "tx_to_bytes", tx.at, flags)


def descriptor_parse(text: str, _names: None, network: int, flags: int) -> _Handle:
    with _put_text(text) as at:
        return _new_handle(_wally._wally_descriptor_free, "descriptor_parse", at, 0, network, flags)


def descriptor_get_num_paths(descriptor: _Handle) -> int:
    return _number("descriptor_get_num_paths", descriptor.at)


def descriptor_get_checksum(descriptor: _Handle, flags: int) -> str:
    return _text("descriptor_get_checksum", descriptor.at, flags)


def descriptor_to_address(descriptor: _Handle, *place: int) -> str:
    return _text("descriptor_to_address", descriptor.at, *place)


def _bip32(name: str) -> str:
    """Give a function the prefix that all others have, and that the stand-in looks for."""
    setattr(_wally, f"_wally_bip32_{name}", getattr(_wally, f"_bip32_key_{name}"))
    return f"bip32_{name}"


def bip32_key_from_base58(text: str) -> _Handle:
    with _put_text(text) as at:
        return _new_handle(_wally._bip32_key_free, _bip32("from_base58_alloc"), at)


def bip32_key_from_parent_path(key: _Handle, path: list[int], flags: int) -> _Handle:
    with _Put(b"".join(step.to_bytes(4, "little") for step in path)) as at:
        return _new_handle(
            _wally._bip32_key_free, _bip32("from_parent_path_alloc"), key.at, at, len(path), flags
        )


def bip32_key_get_pub_key(key: _Handle) -> bytes:
    return _call_with_size(33, _bip32("get_pub_key"), key.at)


def bip32_key_get_chain_code(key: _Handle) -> bytes:
    return _call_with_size(32, _bip32("get_chain_code"), key.at)


def bip32_key_get_fingerprint(key: _Handle) -> bytes:
    return _call_with_size(4, _bip32("get_fingerprint"), key.at)


def bip32_key_get_depth(key: _Handle) -> int:
    return _number(_bip32("get_depth"), key.at)

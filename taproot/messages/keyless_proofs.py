"""Recognises a valid BIP 322 signature that shows no control of a key, since anybody can make it."""

import re
from base64 import b64decode
from collections.abc import Iterator

from btclib.script import Witness

from taproot.framing import Cursor
from taproot.messages.message_proofs import PREFIX, verify_message

__all__ = ["is_keyless"]

_P2WPKH, _P2WSH, _P2TR = b"\x00\x14", b"\x00\x20", b"\x51\x20"
_ANNEX = b"\x50"
_LENGTH_BYTES = {0x4C: 1, 0x4D: 2, 0x4E: 4}
"""The opcodes PUSHDATA1, 2 and 4."""

_CHECKSIG = "(?:ac|ad|ba)"
_CHECKMULTISIG = "(?:ae|af)"
_KEY = r"(?:\[3[23]\]|\[65\])"
_KEY_BY_HASH = r"76 a9 \[20\] 88"
_ONE_KEY = f"(?:{_KEY}|{_KEY_BY_HASH})"
_EITHER_KEY = f"63 {_ONE_KEY} 67 {_ONE_KEY} 68"
_COUNTS = {count: f"{0x50 + count:02x}" if count <= 16 else rf"\[={count}\]" for count in range(1, 21)}
_KEY_COUNTS = "|".join(f"(?:{_KEY} ){{{count}}}{step}" for count, step in _COUNTS.items())
_NAMED_CHECK = re.compile(rf"(?:{_ONE_KEY}|{_EITHER_KEY}) {_CHECKSIG}|(?:{_KEY_COUNTS}) {_CHECKMULTISIG}")
"""A signature check against keys that the script itself names, in the notation of `_steps`."""

_ANY_CHECK = re.compile(f"{_CHECKSIG}|{_CHECKMULTISIG}")


def is_keyless(address: str, script_pubkey: bytes, text: str, signature: str) -> bool:
    """Return True unless a valid simple signature needed the secret of a key to which the address commits."""
    try:
        stack = list(Witness.parse(b64decode(signature.strip().removeprefix(PREFIX))).stack)
        kind = script_pubkey[:2]
        if kind == _P2TR and len(stack) > 1 and stack[-1].startswith(_ANNEX):
            stack.pop()
        if kind == _P2WPKH or (kind == _P2TR and len(stack) == 1):
            return False
        steps = " ".join(_steps(stack[{_P2WSH: -1, _P2TR: -2}[kind]]))
    except Exception:  # another kind of address, or a script that does not parse
        return True
    # Whoever supplies the key in the witness can use their own.
    has_free_key = _ANY_CHECK.search(_NAMED_CHECK.sub("", steps)) is not None
    return has_free_key or verify_message(address, text + ".", signature)


def _steps(script: bytes) -> Iterator[str]:
    """Yield each opcode in hex, and each push as its length in brackets, or as `[=N]` if it is the one byte N."""
    cursor = Cursor(script, "script")
    while cursor.left:
        opcode = cursor.number(1)
        if opcode > max(_LENGTH_BYTES):
            yield f"{opcode:02x}"
            continue
        size = cursor.number(_LENGTH_BYTES[opcode]) if opcode in _LENGTH_BYTES else opcode
        data = cursor.take(size)
        yield f"[={data[0]}]" if size == 1 else f"[{size}]"

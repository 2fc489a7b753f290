"""Read a PSBT in any common encoding."""

from __future__ import annotations

import base64
import json

from cluster.errors import UsageError
from taproot import PsbtRefused, without_previous

__all__ = ["decode_psbt", "psbt_of"]

_MAGIC = b"psbt\xff"


def psbt_of(data: bytes | str) -> bytes:
    """Return the binary PSBT without its inputs' previous transactions. Raise UsageError if it is none."""
    try:
        return without_previous(decode_psbt(data.encode() if isinstance(data, str) else data)[0])
    except (ValueError, PsbtRefused) as error:
        raise UsageError(str(error), code="invalid-psbt") from None


def decode_psbt(data: bytes) -> tuple[bytes, str]:
    """Return the binary PSBT and the name of its encoding. Raise ValueError if the data is not a PSBT."""
    if data.startswith(_MAGIC):
        return data, "binary"
    text = b"".join((_in_json(data) if data.lstrip().startswith(b"{") else data).split())
    try:
        if text[:10].lower() == _MAGIC.hex().encode():
            return bytes.fromhex(text.decode("ascii")), "hex"
        psbt = base64.b64decode(text + b"=" * (-len(text) % 4), validate=True)
    except ValueError:
        psbt = b""
    if not psbt.startswith(_MAGIC):
        raise ValueError("this is not a PSBT (binary, base64 or hex)")
    return psbt, "base64"


def _in_json(data: bytes) -> bytes:
    """Return the `psbt` field of Bitcoin Core's JSON output, as from `walletprocesspsbt`. Raise ValueError if
    absent.
    """
    try:
        return str(json.loads(data)["psbt"]).encode("ascii")
    except (ValueError, KeyError, RecursionError):
        raise ValueError("this is JSON without a PSBT: the field `psbt` is missing") from None

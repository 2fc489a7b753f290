"""The sealed file that gives a standby the client's seed and settings, and the random code that opens it.

The file is `assent/standby/1`, a nonce (24 bytes), and a `Handover` as a MessagePack map, encrypted with
XChaCha20-Poly1305. The key is a tagged hash of the code, which has 160 random bits.
"""

from __future__ import annotations

import os
import re
from base64 import b32encode
from pathlib import Path

from msgspec import DecodeError, Struct, msgpack

from cluster.errors import AuthenticationError, StateError, UsageError
from cluster.io.storage.files import read_file, write_private
from cluster.protocol.keys.sealed import NONCE_BYTES, seal_with_key, unseal_with_key
from curve import tagged_hash

__all__ = ["Handover", "read_handover", "write_handover"]

_MAGIC = b"assent/standby/1"
_CODE_BYTES = 20


class Handover(Struct, frozen=True, forbid_unknown_fields=True):
    """The client's seed, the texts of its files, and the head of its log as the store has confirmed it."""

    seed: bytes
    public: bytes
    config: str
    service: str
    price: str
    cluster_id: bytes
    height: int
    hash: bytes
    former_store_ids: tuple[str, ...] = ()

    def __repr__(self) -> str:
        return "Handover(...)"


def write_handover(file: Path, handover: Handover) -> str:
    """Seal into a new file, and return the code."""
    code = "-".join(re.findall("....", b32encode(os.urandom(_CODE_BYTES)).decode().lower()))
    sealed = seal_with_key(
        _key(code), msgpack.encode(handover), context=_MAGIC, nonce=os.urandom(NONCE_BYTES)
    )
    write_private(file, _MAGIC + sealed, replace=False)
    return code


def read_handover(file: Path, code: str) -> Handover:
    """Open a file of `write_handover`. Raise UsageError for any other, and AuthenticationError for a wrong code."""
    if not (data := read_file(file)).startswith(_MAGIC):
        raise UsageError(
            f"{file} is not from `assent client standby --out`; run that on the writer",
            code="not-a-standby-file",
        )
    try:
        return msgpack.decode(unseal_with_key(_key(code), data[len(_MAGIC) :], context=_MAGIC), type=Handover)
    except (StateError, DecodeError):
        raise AuthenticationError(
            f"the code does not open {file}; type it as the writer printed it, or copy the file again",
            code="wrong-standby-code",
        ) from None


def _key(code: str) -> bytes:
    return tagged_hash("assent/standby/code", re.sub(r"[\s-]", "", code).lower().encode(errors="replace"))

"""Encodes a bundle (file for an air-gapped signer) as pasteable text: Base64 and a CRC-32 between marker lines."""

from __future__ import annotations

import base64
import re
import zlib

from cluster.features.airgap.encodings.limits import Damaged

__all__ = ["BEGIN", "END", "write", "read"]

# The patterns omit the dashes, which word processors replace.
BEGIN = re.compile(r"BEGIN[\s>]+ASSENT[\s>]+BUNDLE")
END = re.compile(r"END[\s>]+ASSENT[\s>]+BUNDLE")


def write(data: bytes) -> str:
    """Return `data` as an armoured block with lines of 64 characters."""
    body = base64.b64encode(data + zlib.crc32(data).to_bytes(4)).decode()
    lines = (body[at : at + 64] for at in range(0, len(body), 64))
    return "\n".join(("-----BEGIN ASSENT BUNDLE-----", *lines, "-----END ASSENT BUNDLE-----", ""))


def read(text: str) -> tuple[bytes, ...]:
    """Return the data of every armoured block in `text`, even if it was quoted, indented or rewrapped."""
    blocks = BEGIN.split(text)[1:]
    if not blocks and END.search(text):
        raise Damaged("the text")
    return tuple(_block(block) for block in blocks)


def _block(text: str) -> bytes:
    end = END.search(text)
    if end is None:
        raise Damaged("the text")
    body = re.sub(r"[^A-Za-z0-9+/]+", "", text[: end.start()])
    try:
        data = base64.b64decode(body + "=" * (-len(body) % 4))
    except ValueError:
        raise Damaged("the text") from None
    if zlib.crc32(data[:-4]).to_bytes(4) != data[-4:]:
        raise Damaged("the text")
    return data[:-4]

"""The encoding of a blinded path (BOLT 4), which leads to a node without naming it."""

from __future__ import annotations

from typing import NamedTuple

from taproot.lightning.tlv import Reader, WireError


class BlindedPath(NamedTuple):
    """`first` is a node id, or 9 bytes: a direction and a short channel id. A hop is a blinded id and its data."""

    first: bytes
    key: bytes
    hops: tuple[tuple[bytes, bytes], ...]

    def to_bytes(self) -> bytes:
        """Return the path as `read_path` reads it."""
        hops = (node + len(data).to_bytes(2) + data for node, data in self.hops)
        return self.first + self.key + bytes([len(self.hops)]) + b"".join(hops)


def read_path(reader: Reader) -> BlindedPath:
    """Return the next path. Raise WireError if it is malformed."""
    start = reader.take(9)
    first = start if start[0] < 2 else Reader(start + reader.take(24)).point()
    key, count = reader.point(), reader.number(1)
    if not count:
        raise WireError("a blinded path has no hop")
    hops = tuple((reader.point(), reader.take(reader.number(2))) for _ in range(count))
    return BlindedPath(first, key, hops)


def read_paths(data: bytes) -> tuple[BlindedPath, ...]:
    """Return the paths that fill a TLV record. Raise WireError if one is malformed."""
    reader, paths = Reader(data), []
    while reader.left:
        paths.append(read_path(reader))
    return tuple(paths)

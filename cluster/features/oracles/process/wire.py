"""The bytes between a coordinator and a standalone oracle. Nothing in them is secret or names a cluster's member.

They travel over ZeroMQ's STREAM sockets, with the framing below. Its other socket types buffer any number of frames
of one message, so a stranger could use up the memory of either side.

    query:  "AO", version 1, number (2 bytes), first height (4), count of blocks (1)
    reply:  the query's number (2), length (2), an `AttestationsAnswer` in MessagePack, or nothing if it is silent

Numbers are big-endian.
"""

from __future__ import annotations

import struct
from typing import NamedTuple

from msgspec import DecodeError, msgpack

from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.oracles import MAX_ATTESTED, AttestationsAnswer

MAX_ANSWER_BYTES = 32 * 1024
"""The size limit of an answer. One with 144 blocks has about 31,000 bytes."""

_MAGIC = b"AO\x01"
_QUERY, _REPLY = struct.Struct(">3sHIB"), struct.Struct(">HH")
_DECODER = msgpack.Decoder(AttestationsAnswer)


class WireQuery(NamedTuple):
    """A query for the tip and `blocks` blocks from the height `first`. The reply repeats `number`."""

    number: int
    first: int
    blocks: int


def write_query(query: WireQuery) -> bytes:
    """Serialize a query."""
    return _QUERY.pack(_MAGIC, *query)


def read_queries(data: bytes) -> tuple[list[WireQuery], bytes]:
    """Return the complete queries in `data`, and the bytes after them. Raise ValueError for an invalid one."""
    end, queries = len(data) - len(data) % _QUERY.size, []
    for magic, number, first, blocks in _QUERY.iter_unpack(data[:end]):
        if magic != _MAGIC or blocks > MAX_ATTESTED:
            raise ValueError("not a query")
        queries.append(WireQuery(number, first, blocks))
    return queries, data[end:]


def write_reply(number: int, answer: AttestationsAnswer | None) -> bytes:
    """Serialize the reply to a query. None says that the oracle is silent or too busy."""
    data = b"" if answer is None else encode(answer)
    return _REPLY.pack(number, len(data)) + data


def read_reply(data: bytes) -> tuple[int, AttestationsAnswer | None, bytes] | None:
    """Return the first reply's number and answer, and the bytes after it, or None while it is incomplete.

    Raise ValueError if it is malformed.
    """
    if len(data) < _REPLY.size:
        return None
    number, size = _REPLY.unpack_from(data)
    if size > MAX_ANSWER_BYTES:
        raise ValueError(f"an answer of {size} bytes; the limit is {MAX_ANSWER_BYTES}")
    if len(data) < (end := _REPLY.size + size):
        return None
    try:
        answer = _DECODER.decode(data[_REPLY.size : end]) if size else None
    except (DecodeError, RecursionError):
        raise ValueError("a malformed answer") from None
    return number, answer, data[end:]

"""A client's records of which data directory runs it, when it has a state store."""

from __future__ import annotations

from cluster.protocol.messages.types import Bytes16, Bytes32, Note
from cluster.protocol.records.log import Body

__all__ = ["NO_TERM", "WRITER_KINDS", "FormerStore", "WriterRecord"]

NO_TERM = bytes(16)
"""The term with which a writer says that it has left the store."""


class WriterRecord(Body, frozen=True):
    """From here on, the data directory at `place` runs this client. `term` is random, and `host` is for display."""

    term: Bytes16
    place: Bytes32
    host: Note


class FormerStore(Body, frozen=True):
    """An earlier key of this client has kept its log under this id, where it stays to depose the old copies."""

    store_id: str


WRITER_KINDS: dict[str, type[Body]] = {"writer": WriterRecord, "former-store": FormerStore}

"""Helpers to mirror a record log to a state store, and to roll the store back."""

from __future__ import annotations

import os
from collections.abc import Sequence

from cluster.io.state_store import ANY_VERSION, KeyValue, KeyVersion, StateStore, list_all
from cluster.io.state_store.mark import Mark
from cluster.io.state_store.reading import look
from cluster.io.state_store.sealing import Sealer
from cluster.io.state_store.writing import Writer
from cluster.protocol.keys.seed import Seed
from cluster.protocol.records.log import Head, Record

CLUSTER = b"c" * 32
WALLET = b"w" * 32
KEYS = Seed(b"\x01" * 32).keys("regtest")
SEALER = Sealer.of(KEYS, "store")
WRITER = Writer(SEALER, CLUSTER, 1, os.urandom)


def records(count: int, start: int = 0, size: int = 9000, mind: str = "a") -> list[Record]:
    return [
        Record("verdict", WALLET, f"{mind}{i}".encode().ljust(size, b"."))
        for i in range(start, start + count)
    ]


class Disk:
    """The log heads of a sequence of records, as a node's database would provide them."""

    def __init__(self, of: Sequence[Record]) -> None:
        self.heads = [Head()]
        for record in of:
            self.heads.append(self.heads[-1].after([record]))

    @property
    def head(self) -> Head:
        return self.heads[-1]

    def hash_at(self, height: int) -> bytes:
        return self.heads[height].hash


def write(store: StateStore, of: Sequence[Record], step: int = 4, writer: Writer = WRITER) -> Mark:
    """Append the records that the store lacks, `step` at a time."""
    position = look(store, writer.sealer, Head())[1]
    for at in range(position.end.height, len(of), step):
        attempt = writer.attempt(position, of[at : at + step], 1)
        store.put_objects(attempt.items)
        position = attempt.position
    return Mark(position.head_version, position.end)


def copied(store: StateStore) -> dict[str, KeyValue]:
    return {item.key: store.get_object(item.key) for item in list_all(store)}


def put_back(store: StateStore, objects: dict[str, KeyValue], *keys: str) -> None:
    """Restore the given keys (default: all) to their values and versions in `objects`."""
    for key in keys or (*{item.key for item in list_all(store)}, *objects):
        store.delete_object(KeyVersion(key, ANY_VERSION))
        if key in objects:
            kept = objects[key]
            for version in range(kept.version):
                store.put_objects([KeyValue(key, version, kept.value)])

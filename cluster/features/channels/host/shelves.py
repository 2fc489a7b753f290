"""Values that the host stores by key. One that has ended leaves memory after a snapshot, and is found on disk."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from cluster.features.channels.host.context import Context
from cluster.protocol.records.channel.channels import ChannelItemRecord
from cluster.protocol.records.past import channel_item_mark
from cluster.protocol.records.table import read
from lightning.values import decode, encode

MOST_TOGETHER = 4
"""The values in a record of a `PackedShelf`. Snapshots come by the count of records, so more would cost memory."""


class Shelf[T]:
    """The newest value for each key. `open` holds those that every start replays, by first key, oldest first."""

    def __init__(self, context: Context, wallet_id: bytes, name: str, kind: type[T]) -> None:
        self._context, self._wallet_id, self._name, self._kind = context, wallet_id, name, kind
        self.open: dict[bytes, T] = {}
        self._open_payloads: dict[bytes, bytes] = {}
        self._ended: dict[bytes, bytes] = {}
        self._ended_before: dict[bytes, bytes] = {}

    def put(self, value: T, key: bytes, *more_keys: bytes, is_open: bool) -> None:
        """Store a value, in place of any with these keys. Only one that has ended may have several."""
        assert not (is_open and more_keys)
        turn, payload = self._context.turn, encode(value)
        if is_open:
            decode(payload, self._kind)  # a field out of bounds would stop every later start
        record = ChannelItemRecord(turn.now.wall_ms, payload, self._name, (key, *more_keys), is_open)
        turn.store(record, self._wallet_id)

    def drop(self, key: bytes, *more_keys: bytes) -> None:
        """Remove the open values with these keys, with one small record."""
        turn = self._context.turn
        turn.store(
            ChannelItemRecord(turn.now.wall_ms, b"", self._name, (key, *more_keys), False), self._wallet_id
        )

    def get(self, key: bytes) -> T | None:
        """Return the newest value with this key, open or ended."""
        if key in self.open:
            return self.open[key]
        payload = self._ended.get(key, self._ended_before.get(key))
        if payload is None:
            payload = next(self.archived(key), b"")
        return decode(payload, self._kind) if payload else None

    def apply(self, record: ChannelItemRecord) -> None:
        """Take a new or replayed record."""
        for key, payload in self.payloads_in(record).items():
            if record.is_open:
                self.open[key], self._open_payloads[key] = decode(payload, self._kind), payload
            else:
                self._ended[key] = payload
                if self._open_payloads.pop(key, None) is not None:
                    del self.open[key]

    def payloads_in(self, record: ChannelItemRecord) -> dict[bytes, bytes]:
        """Return the encoded value that a record gives each of its keys."""
        return dict.fromkeys(record.keys, record.payload)

    def needs(self, record: ChannelItemRecord) -> bool:
        """Return True if a start must replay the record."""
        return record.is_open and self._open_payloads.get(record.keys[0]) == record.payload

    def forget_archived(self) -> None:
        """Take note of a snapshot. It is not yet on disk, so only what the one before it archived is forgotten."""
        self._ended_before, self._ended = self._ended, {}

    def archived(self, key: bytes) -> Iterator[bytes]:
        """Yield the payloads of a key's archived records, newest first."""
        for record in self._context.past.find(channel_item_mark(self._wallet_id, self._name, key)):
            item = read(record)
            if isinstance(item, ChannelItemRecord) and item.shelf == self._name and key in item.keys:
                yield self.payloads_in(item)[key]


class PackedShelf[T](Shelf[T]):
    """Ended values with one key each. Several may share a record, since even a deleted one takes 166 bytes."""

    _held: dict[bytes, T] | None = None

    @contextmanager
    def together(self) -> Iterator[None]:
        """Store what is put inside the block at its end, even if it raises. Blocks cannot be nested."""
        assert self._held is None
        self._held = held = dict[bytes, T]()
        try:
            yield
        finally:
            self._held, keys = None, tuple(held)
            for start in range(0, len(keys), MOST_TOGETHER):
                some, turn = keys[start : start + MOST_TOGETHER], self._context.turn
                payload = encode([encode(held[key]) for key in some] if some[1:] else held[some[0]])
                turn.store(
                    ChannelItemRecord(turn.now.wall_ms, payload, self._name, some, False), self._wallet_id
                )

    def put(self, value: T, key: bytes, *more_keys: bytes, is_open: bool) -> None:
        """Store an ended value, in place of any with its key."""
        assert not is_open
        assert not more_keys
        if self._held is None:
            super().put(value, key, is_open=False)
        else:
            self._held[key] = value

    def get(self, key: bytes) -> T | None:
        """Return the newest value with this key."""
        return self._held[key] if self._held and key in self._held else super().get(key)

    def payloads_in(self, record: ChannelItemRecord) -> dict[bytes, bytes]:
        """Return the encoded value that a record gives each of its keys."""
        payloads = decode(record.payload, list[bytes]) if record.keys[1:] else [record.payload]
        return dict(zip(record.keys, payloads, strict=True))


class Shelves(dict[str, Shelf[Any]]):
    """The shelves of one wallet, by name."""

    def __init__(self, context: Context, wallet_id: bytes) -> None:
        super().__init__()
        self._context, self._wallet_id = context, wallet_id

    def add[T](self, name: str, kind: type[T]) -> Shelf[T]:
        """Return a new shelf. It must be made with the wallet, before its records are replayed."""
        shelf = self[name] = Shelf(self._context, self._wallet_id, name, kind)
        return shelf

    def add_packed[T](self, name: str, kind: type[T]) -> PackedShelf[T]:
        """Return a new shelf whose values may share a record."""
        shelf = self[name] = PackedShelf(self._context, self._wallet_id, name, kind)
        return shelf

"""Values that the host stores by key. One that has ended leaves memory after a snapshot, and is found on disk."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Generic, TypeVar

from cluster.features.channels.host.context import Context
from cluster.protocol.records.channels import ChannelItemRecord
from cluster.protocol.records.past import channel_item_mark
from cluster.protocol.records.table import read
from lightning.values import decode, encode

_T = TypeVar("_T")


class Shelf(Generic[_T]):
    """The newest value for each key. `open` holds those that every start replays, by first key, oldest first."""

    def __init__(self, context: Context, wallet_id: bytes, name: str, kind: type[_T]) -> None:
        self._context, self._wallet_id, self._name, self._kind = context, wallet_id, name, kind
        self.open: dict[bytes, _T] = {}
        self._open_payloads: dict[bytes, bytes] = {}
        self._ended: dict[bytes, bytes] = {}
        self._ended_before: dict[bytes, bytes] = {}

    def put(self, value: _T, key: bytes, *more_keys: bytes, is_open: bool) -> None:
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

    def get(self, key: bytes) -> _T | None:
        """Return the newest value with this key, open or ended."""
        if key in self.open:
            return self.open[key]
        payload = self._ended.get(key, self._ended_before.get(key))
        if payload is None:
            payload = next(self.archived(key), b"")
        return decode(payload, self._kind) if payload else None

    def apply(self, record: ChannelItemRecord) -> None:
        """Take a new or replayed record."""
        for key in record.keys:
            if record.is_open:
                self.open[key], self._open_payloads[key] = decode(record.payload, self._kind), record.payload
            else:
                self._ended[key] = record.payload
                if self._open_payloads.pop(key, None) is not None:
                    del self.open[key]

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
                yield item.payload


class Shelves(dict[str, Shelf[Any]]):
    """The shelves of one wallet, by name."""

    def __init__(self, context: Context, wallet_id: bytes) -> None:
        super().__init__()
        self._context, self._wallet_id = context, wallet_id

    def add(self, name: str, kind: type[_T]) -> Shelf[_T]:
        """Return a new shelf. It must be made with the wallet, before its records are replayed."""
        shelf = self[name] = Shelf(self._context, self._wallet_id, name, kind)
        return shelf

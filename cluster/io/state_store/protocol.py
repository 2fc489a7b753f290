"""The state store interface: versioned key-value objects with atomic multi-object writes.

Terms and rules follow the Versioned Storage Service (lightningdevkit/vss-server, `proto/vss.proto`). Each write
increments an object's version. A write names the version that it replaces, or 0 for a new object. If any
version differs, the whole write is rejected.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from cluster.errors import AuthenticationError, PeerError, StateError

__all__ = [
    "ANY_VERSION",
    "FIRST_VERSION",
    "GLOBAL_VERSION_KEY",
    "MAX_ITEMS",
    "MAX_KEY_CHARS",
    "MAX_PAGE",
    "MAX_VALUE_BYTES",
    "MAX_VERSION",
    "KeyValue",
    "KeyVersion",
    "NoSuchKey",
    "Page",
    "StateStore",
    "StoreDamaged",
    "StoreLoginRefused",
    "StoreUnavailable",
    "VersionConflict",
    "check_put",
    "list_all",
]

ANY_VERSION = -1
"""The expected version that makes a write unconditional. The written object then has version 1."""

FIRST_VERSION = 1
"""The version of a newly created object."""

GLOBAL_VERSION_KEY = "global_version"
"""The reserved key under which the store counts the writes that specified a global version."""

MAX_ITEMS = 1000
"""The maximum number of items in one write."""

MAX_PAGE = 100
"""The maximum number of keys on one page of a listing."""

MAX_KEY_CHARS = 600
"""The maximum length of a key."""

MAX_VALUE_BYTES = 10 * 1024 * 1024
"""The maximum size of a value that we write or read."""

MAX_VERSION = 2**62
"""The highest version accepted. It is unreachable in practice, and can be incremented without overflowing 64 bits."""

MAX_LISTED = 200_000
"""The maximum number of keys in a listing. A longer one is rejected, unless the store proves its size."""

MAX_EMPTY_PAGES = 100
"""The most pages without a new key in one listing. A server can send such pages if it filters keys after paging."""


class StoreUnavailable(PeerError):
    """The state store is unreachable or its reply is invalid. The outcome of a write is unknown."""


class StoreLoginRefused(AuthenticationError):
    """The state store rejected our credentials."""


class StoreDamaged(StateError):
    """The state store exists but is corrupt."""


class NoSuchKey(StateError):
    """The state store has no object under the requested key."""


class VersionConflict(StateError):
    """An object's version differs from the expected one, so nothing was written."""


@dataclass(frozen=True, slots=True)
class KeyVersion:
    """An object's key and version number, as returned by a listing or passed to a deletion."""

    key: str
    version: int


@dataclass(frozen=True, slots=True)
class KeyValue:
    """A stored key and value. In a read, `version` is the current version; in a write, the version to replace."""

    key: str
    version: int
    value: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class Page:
    """One page of a key listing. `next_page_token` is "" on the last page. Only page one has `global_version`."""

    key_versions: tuple[KeyVersion, ...]
    next_page_token: str
    global_version: int | None


class StateStore(Protocol):
    """One node's versioned key-value store. Calls may raise StoreUnavailable, StoreLoginRefused or StoreDamaged."""

    @property
    def where(self) -> str:
        """The store's location, for display."""

    def get_object(self, key: str) -> KeyValue:
        """Return the latest object under `key`. Raise NoSuchKey if there is none."""

    def put_objects(
        self,
        transaction_items: Sequence[KeyValue],
        delete_items: Sequence[KeyVersion] = (),
        global_version: int | None = None,
    ) -> None:
        """Write and delete objects atomically. Raise VersionConflict if any version differs.

        If `global_version` is given, it must equal the store's global version, which the write increments.
        """

    def delete_object(self, item: KeyVersion) -> None:
        """Delete an object if it exists with the given version. Otherwise do nothing."""

    def list_key_versions(
        self, key_prefix: str = "", page_size: int = MAX_PAGE, page_token: str = ""
    ) -> Page:
        """Return one page of the keys that start with `key_prefix`, newest first."""

    def close(self) -> None:
        """Close the store. Safe to call twice."""


def check_put(transaction_items: Sequence[KeyValue], delete_items: Sequence[KeyVersion]) -> None:
    """Raise ValueError if a write has too many items, a duplicate key, or a key or value out of bounds."""
    keys = [item.key for item in transaction_items] + [item.key for item in delete_items]
    if len(keys) > MAX_ITEMS:
        raise ValueError(f"a write may have at most {MAX_ITEMS} items")
    if len(set(keys)) != len(keys):
        raise ValueError("a write must name each key once")
    if any(not 0 < len(key) <= MAX_KEY_CHARS or key == GLOBAL_VERSION_KEY for key in keys):
        raise ValueError("a key must be 1 to 600 characters, and not the reserved global version key")
    if any(len(item.value) > MAX_VALUE_BYTES for item in transaction_items):
        raise ValueError(f"a value may be at most {MAX_VALUE_BYTES} bytes")


def list_all(
    store: StateStore, key_prefix: str = "", is_credible: Callable[[int], bool] = lambda count: False
) -> tuple[KeyVersion, ...]:
    """Return all keys that start with `key_prefix`. Raise StoreUnavailable if the listing does not end.

    Each further `MAX_LISTED` keys are taken only if the number so far `is_credible`.
    """
    listed: dict[str, KeyVersion] = {}
    token, empty, most = "", 0, MAX_LISTED
    while True:
        page = store.list_key_versions(key_prefix, MAX_PAGE, token)
        before = len(listed)
        listed.update((item.key, item) for item in page.key_versions)
        if not page.next_page_token:
            return tuple(listed.values())
        empty += len(listed) == before
        if len(listed) > most and is_credible(len(listed)):
            most += MAX_LISTED
        if page.next_page_token == token or empty > MAX_EMPTY_PAGES or len(listed) > most:
            raise StoreUnavailable(f"{store.where}: the store's listing of keys does not end")
        token = page.next_page_token

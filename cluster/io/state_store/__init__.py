"""State stores: encrypted copies of a node's or a client's records, in a directory, on VSS or in PostgreSQL.

Start with `protocol`, the interface, and then `mirror`, which uploads a node's records. A client uploads its own in
`assent._client.stored_log`.

A store is untrusted, so every reply is verified. A node uploads in the background: it sends a message as soon as
its records are committed locally, without waiting for the store.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from cluster.io.state_store.protocol import (
    ANY_VERSION,
    KeyValue,
    KeyVersion,
    NoSuchKey,
    Page,
    StateStore,
    StoreDamaged,
    StoreLoginRefused,
    StoreUnavailable,
    VersionConflict,
    list_all,
)

if TYPE_CHECKING:
    from cluster.io.state_store.directory import DirectoryStore

__all__ = [
    "StateStore",
    "DirectoryStore",
    "KeyValue",
    "KeyVersion",
    "Page",
    "ANY_VERSION",
    "list_all",
    "NoSuchKey",
    "VersionConflict",
    "StoreUnavailable",
    "StoreLoginRefused",
    "StoreDamaged",
]

if not TYPE_CHECKING:  # type checkers must still reject a misspelled name

    def __getattr__(name: str) -> object:
        """Import `DirectoryStore` on first use, because reading config.yaml also imports this package."""
        if name != "DirectoryStore":
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return import_module(f"{__name__}.directory").DirectoryStore

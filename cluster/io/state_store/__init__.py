"""State stores: encrypted backups of a node's records, in a directory, on a VSS server or in PostgreSQL.

A store is untrusted, so every reply is verified. Uploads happen in the background: the node sends a message as
soon as its records are committed locally, without waiting for the store.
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

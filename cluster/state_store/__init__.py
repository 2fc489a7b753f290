"""Off-machine copies of a node's record log, in a directory or on a VSS server.

A state store is untrusted: everything is encrypted before it is sent, and every reply is verified. Only the
local commit gates the sending of a message. The state store follows it asynchronously.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from cluster.state_store.protocol import (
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
    from cluster.state_store.directory import DirectoryStore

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

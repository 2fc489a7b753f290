"""An alias that keeps the offered names of `cluster.io.state_store` working."""

from cluster.io.state_store import (
    ANY_VERSION,
    DirectoryStore,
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

"""Off-machine copies of a node's record log, in a directory or on a VSS server.

A state store is untrusted: everything is encrypted before it is sent, and every reply is verified. Only the
local commit gates the sending of a message. The state store follows it asynchronously.
"""

from cluster.state_store.directory import DirectoryStore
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

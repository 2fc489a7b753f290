"""The errors that workflows raise. Each has a stable `code` and the `exit_code` of the command line."""

from cluster.errors import (
    AlreadyPaid,
    AuthenticationError,
    ChainError,
    ClusterError,
    ConfigError,
    Misbehaviour,
    NonceError,
    NoQuorum,
    PeerError,
    Refused,
    StateError,
    StorageFault,
    UsageError,
    Waiting,
    WrongPassphrase,
)

__all__ = [
    "ClusterError",
    "UsageError",
    "ConfigError",
    "StateError",
    "StorageFault",
    "Refused",
    "Waiting",
    "NoQuorum",
    "PeerError",
    "AuthenticationError",
    "WrongPassphrase",
    "Misbehaviour",
    "ChainError",
    "NonceError",
    "AlreadyPaid",
]

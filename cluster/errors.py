"""Errors for the user: each has a one-line message, a stable code and an exit code.

A message says what failed and what to do next, and may be reworded in any release. It never contains a share, nonce,
seed or passphrase, and its control characters are escaped. Programs and tests go by `code`, which does not change.
"""

from __future__ import annotations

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
    "error_of",
    "one_line",
]


def one_line(text: str) -> str:
    """Escape the control, line-breaking and bidirectional characters of `text`."""
    return "".join(char if char.isprintable() else ascii(char)[1:-1] for char in text)


class ClusterError(Exception):
    """Base class of the errors that a user can act on.

    Args:
        text: the message.
        code: the specific cause, such as `insufficient-funds`. The default is the code of the class.

    `facts` holds further fields for a JSON reply, such as the payment that the error is about.
    """

    exit_code = 1
    code = "failed"
    payment: object = None  # the Python API fills in both from `facts`
    outcome: object = None

    def __init__(self, text: str, *, code: str = "") -> None:
        super().__init__(one_line(text))
        self.facts: dict[str, object] = {}
        if code:
            self.code = code


class UsageError(ClusterError):
    """An argument or typed input is invalid."""

    exit_code = 2
    code = "usage"


class ConfigError(ClusterError):
    """A configuration or policy file is invalid, or the system is not set up as required."""

    exit_code = 3
    code = "config"


class StateError(ClusterError):
    """Stored data is missing, damaged, locked by another process, or of an unsupported version."""

    exit_code = 3
    code = "state"


class StorageFault(StateError):
    """A write failed with an unknown result, so the process must exit."""

    code = "storage-fault"


class Refused(ClusterError):
    """A policy or an owner rejected the request."""

    exit_code = 4
    code = "refused"


class Waiting(ClusterError):
    """The request is still open: it needs an approval, or a delay has not ended."""

    exit_code = 5
    code = "waiting"


class NoQuorum(ClusterError):
    """Too few nodes are reachable or approve."""

    exit_code = 6
    code = "no-quorum"


class PeerError(ClusterError):
    """A peer is unreachable, has the wrong identity, or runs an incompatible version."""

    exit_code = 7
    code = "peer"


class AuthenticationError(ClusterError):
    """The caller or a peer failed authentication."""

    exit_code = 7
    code = "authentication"


class WrongPassphrase(AuthenticationError):
    """The passphrase does not decrypt the sealed file."""

    code = "wrong-passphrase"


class Misbehaviour(ClusterError):
    """A node, named in the message, broke the protocol."""

    exit_code = 8
    code = "misbehaviour"


class ChainError(ClusterError):
    """The chain backend is unreachable, funds are insufficient, or a transaction was rejected."""

    exit_code = 9
    code = "chain"


class NonceError(ClusterError):
    """The nonces are used, expired or lost, so the request must be made again."""

    exit_code = 10
    code = "nonce"


class AlreadyPaid(ClusterError):
    """The payment was made earlier, so this command neither paid nor cancelled anything."""

    exit_code = 11
    code = "already-paid"


_KINDS: tuple[type[ClusterError], ...] = (
    ClusterError,
    UsageError,
    ConfigError,
    StateError,
    StorageFault,
    Refused,
    Waiting,
    NoQuorum,
    PeerError,
    AuthenticationError,
    WrongPassphrase,
    Misbehaviour,
    ChainError,
    NonceError,
    AlreadyPaid,
)
_BY_NAME = {kind.__name__: kind for kind in _KINDS}


def error_of(name: str, text: str, code: str = "") -> ClusterError:
    """Rebuild an error that another process reported by class name. An unknown name gives a `ClusterError`."""
    return _BY_NAME.get(name, ClusterError)(text, code=code)

"""What the methods of the public `Wallet` and `Node` share: checks of arguments, unlocking, and the facts of errors."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NoReturn

from assent._client.keeping import uses_store
from assent._client.payments.results.results import Outcome
from assent._device.directory.locating import NETWORKS, find_datadir
from cluster.errors import ClusterError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import check_release
from cluster.process.party import Party, unseal_seed
from cluster.protocol.keys.sealed import passphrase_bytes
from cluster.protocol.keys.seed import IdentityKey, TransportKey

__all__ = ["UnlockedKeys", "check_seconds", "check_type", "locate", "passphrase_required", "with_outcome"]

_MAX_SECONDS = 10**9


def check_type(kind: type | tuple[type, ...], /, *, optional: bool = False, **arguments: object) -> None:
    """Raise TypeError unless each argument has the type. A bool is no int, and the message shows no value."""
    kinds = kind if isinstance(kind, tuple) else (kind,)
    for name, value in arguments.items():
        is_right = isinstance(value, kinds) and (bool in kinds or not isinstance(value, bool))
        if not is_right and not (optional and value is None):
            expected = " or ".join(kind.__name__ for kind in kinds)
            raise TypeError(f"{name} must be {expected}, not {type(value).__name__}")


def check_seconds(**arguments: float) -> None:
    """Raise TypeError or ValueError unless each argument is a finite number of seconds that is not negative."""
    check_type((int, float), optional=False, **arguments)
    for name, seconds in arguments.items():
        if not 0 <= seconds <= _MAX_SECONDS:
            raise ValueError(f"{name} must be between 0 and {_MAX_SECONDS:,} seconds")


def locate(datadir: str | os.PathLike[str] | None, network: str | None, role: str = "") -> DataDir:
    """Check a program's arguments, and return the data directory that they mean."""
    check_type((str, os.PathLike), optional=True, datadir=datadir)
    check_type(str, optional=True, network=network)
    if network is not None and network not in NETWORKS:
        raise ValueError(f"network must be one of {', '.join(NETWORKS)}")
    if datadir == "":  # usually an unset variable, which must not mean the current directory
        raise ValueError("datadir is empty; pass None for the default directory")
    located = find_datadir(None if datadir is None else Path(datadir), network, role)
    if role == "client":
        check_release(located.control_socket)  # a wallet service shares the client's files
    return located


class UnlockedKeys:
    """The two keys with which a member talks to others. Only a client with a state store keeps its seed."""

    __slots__ = ("__weakref__", "_identity", "_transport", "store_keys")

    def __init__(self, datadir: DataDir, passphrase: str, party: Party | None = None) -> None:
        """Decrypt the seed file. Raise WrongPassphrase, or StateError if it is damaged or is not that of `party`."""
        seed = unseal_seed(datadir, passphrase_bytes(passphrase))
        try:
            keys = seed.keys(datadir.network) if party is None else party.keys(seed)
            self._identity, self._transport = keys.identity(), keys.transport()
            self.store_keys = seed.copy().keys(datadir.network) if uses_store(datadir) else None
        finally:
            seed.wipe()
        if self.store_keys is not None:
            from assent._client.stored_log.uploader import uploader_of

            uploader_of(datadir).access.borrow(self)

    def identity(self) -> IdentityKey:
        """Return the key that signs messages."""
        return self._identity

    def transport(self) -> TransportKey:
        """Return the key that authenticates connections."""
        return self._transport

    def __reduce__(self) -> NoReturn:
        raise TypeError("unlocked keys cannot be copied or pickled; call `open` in each process")


def passphrase_required(kind: str) -> UsageError:
    """Return the error for a call that needs the keys of a `Wallet` or `Node` that was opened without them."""
    return UsageError(f"this call needs the passphrase; pass it to `{kind}.open`", code="passphrase-required")


@contextmanager
def with_outcome() -> Iterator[None]:
    """Give a ClusterError in the `with` block the attributes `payment` and `outcome`, from its facts."""
    try:
        yield
    except ClusterError as error:
        outcome = error.facts.get("outcome")
        error.payment = error.facts.get("payment")
        error.outcome = None if outcome is None else Outcome(str(outcome))
        raise

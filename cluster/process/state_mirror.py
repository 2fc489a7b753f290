"""Opens a node's state store (the encrypted remote copy of its records) and starts the thread that writes to it."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING

from cluster.errors import ConfigError
from cluster.io.settings.user_files import unwrapped
from cluster.io.state_store import DirectoryStore, StateStore
from cluster.io.state_store.config import DirectoryLocation, PostgresLocation, StoreLocation, address_of
from cluster.io.state_store.mark_file import MarkFile
from cluster.io.state_store.mirror import Mirror
from cluster.io.state_store.sealing import Sealer, default_store_id
from cluster.io.state_store.writing import Writer
from cluster.io.storage.files import read_private
from cluster.process.party import Party
from cluster.protocol.keys.seed import Keys
from curve import SecretScalar

if TYPE_CHECKING:
    from cluster.io.state_store.postgres import PostgresStore

__all__ = [
    "START_BOUND_S",
    "start_mirror",
    "marks_of",
    "open_postgres",
    "open_store",
    "sealer_of",
    "where_of",
    "writer_of",
]

START_BOUND_S = 5.0
"""How long start-up waits for the first read of the store."""

SLOW_START_S = 15.0
"""How much longer it waits if no request has failed by then, since the read takes several round trips."""

ANSWER_S = 10.0
"""The timeout for one request to a server."""

MAX_TOKEN_BYTES = 16 * 1024


def sealer_of(location: StoreLocation, keys: Keys) -> Sealer:
    """Return the object that encrypts and decrypts the node's remote backup (state store) at `location`."""
    return Sealer.of(keys, location.store_id or default_store_id(keys))


def where_of(location: StoreLocation) -> str:
    """Return the path or URL of the node's remote backup (state store), for display."""
    if isinstance(location, PostgresLocation):
        return location.parsed().where
    return str(location.path) if isinstance(location, DirectoryLocation) else location.url


def open_store(location: StoreLocation, keys: Keys) -> StateStore:
    """Open the node's remote backup (state store). Raise ConfigError if a needed package or file is missing."""
    store_id = sealer_of(location, keys).store_id
    if isinstance(location, DirectoryLocation):
        return DirectoryStore(location.path, store_id)
    if isinstance(location, PostgresLocation):
        return open_postgres(location, store_id)
    try:
        from cluster.io.state_store.vss import VssStore, bearer_login, signature_login
    except ImportError:
        raise ConfigError(
            "`kind: vss` needs the package protobuf, which is not installed; `make install` includes it (extra `vss`)",
            code="missing-extra",
        ) from None
    from cluster.io.state_store.http_connection import HttpConnection

    connection = HttpConnection(
        address_of(location.url), timeout_s=ANSWER_S, ca_file=location.ca_file, has_large_replies=True
    )
    if location.token_file is not None:
        token = _token_of(location.token_file)
        token()
        return VssStore(connection, store_id, bearer_login(token))
    secret = SecretScalar.from_bytes_reduced(keys.state_store_key("login"))
    return VssStore(connection, store_id, signature_login(secret, lambda: int(time.time())))


def marks_of(party: Party, location: StoreLocation, keys: Keys) -> MarkFile:
    """Return the local file that notes how much of the record log has been copied to the state store at `location`."""
    return MarkFile(party.datadir.path, sealer_of(location, keys).owner_tag)


def writer_of(party: Party, location: StoreLocation, keys: Keys) -> Writer:
    """Return the object that turns this node's records into encrypted uploads for its remote backup."""
    roster = party.need_roster()
    return Writer(sealer_of(location, keys), roster.cluster_id, roster.epoch, os.urandom)


def start_mirror(
    party: Party, location: StoreLocation, keys: Keys, stack: ExitStack, tell: Callable[[str], None]
) -> Mirror:
    """Start the thread that copies the record log to the state store. `stack` stops the thread.

    Raise StateError if the store is inconsistent with the local record log.
    """
    if not isinstance(location, DirectoryLocation):
        # Report a missing package or file now, rather than later from the thread.
        open_store(location, keys).close()
    mirror = Mirror(
        lambda: open_store(location, keys),
        where_of(location),
        writer_of(party, location, keys),
        party.store.head,
        marks_of(party, location, keys),
        tell=tell,
    )
    mirror.begin(party.store, START_BOUND_S, SLOW_START_S)
    stack.callback(mirror.close)
    return mirror


def open_postgres(location: PostgresLocation, store_id: str, timeout_s: float = ANSWER_S) -> PostgresStore:
    """Open a store in PostgreSQL, which needs no keys. Raise ConfigError if a package or file is missing."""
    try:
        from cluster.io.state_store.postgres import PostgresStore
    except ImportError as error:
        missing = (
            "the package psycopg, which is not installed; `make install` includes it (extra `postgres`)"
            if isinstance(error, ModuleNotFoundError)
            else "the library libpq, which was not found; install it (Debian and Ubuntu: apt install libpq5)"
        )
        raise ConfigError(f"a store in PostgreSQL needs {missing}", code="missing-extra") from None
    return PostgresStore(location.url, store_id, timeout_s=timeout_s)


def _token_of(path: Path) -> Callable[[], str]:
    """Return a function that reads the backup server's login token. It rereads the file, as tokens get renewed."""

    def token() -> str:
        content = unwrapped(read_private(path, max_bytes=MAX_TOKEN_BYTES), str(path))
        text = content.decode("ascii", "replace").strip()
        if not text or not text.isascii() or not text.isprintable() or " " in text:
            raise ConfigError(
                f"{path}: invalid token; the file must hold one line of ASCII without spaces",
                code="invalid-token-file",
            )
        return text

    return token

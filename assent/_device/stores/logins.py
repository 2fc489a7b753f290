"""Keeps a client's login away from the nodes' copies. A standby's thief could damage one, and so stop that node."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from typing import Protocol, runtime_checkable

from assent._client.members.known import node_beside
from assent._client.stored_log.remote import Remote, local_log
from assent._device.stores.events import Caution
from assent.events import Progress
from cluster.errors import ConfigError, StateError
from cluster.io.presence import exists
from cluster.io.state_store.config import DirectoryLocation, PostgresLocation, StoreLocation, VssLocation
from cluster.io.state_store.protocol import StateStore
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private
from cluster.process.settings.config import read_config
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.writers import FormerStore
from cluster.protocol.records.log import NO_WALLET

__all__ = [
    "check_client_login",
    "check_separate",
    "former_store_ids",
    "has_login",
    "warn_of_shared_directory",
    "warn_of_shared_login",
]


@runtime_checkable
class _WithRoles(Protocol):
    def store_ids(self) -> tuple[str, ...]: ...

    def reaches_other_roles(self) -> bool: ...


def has_login(location: StoreLocation) -> bool:
    """Return True if the location has a login that does not derive from its user's seed."""
    if isinstance(location, VssLocation):
        return location.token_file is not None
    return isinstance(location, PostgresLocation)


def check_separate(node: StoreLocation | None, client: StoreLocation | None) -> None:
    """Raise ConfigError if a node and a client would use one login."""
    if (login := _login(node)) is not None and login == _login(client):
        raise _shared("the node and the client would share one login")


def check_client_login(remote: Remote, former_ids: Collection[str] = ()) -> None:
    """Raise ConfigError if the client's login is known to reach anything but its log and those of its earlier keys."""
    if (node := node_beside(remote.datadir)) is not None:
        check_separate(read_config(node).state_store, remote.location)
    store, where = remote.store, remote.store.where
    if isinstance(store, _WithRoles):
        if store.reaches_other_roles():
            raise _shared(f"the login of {where} administers the server or reaches other roles")
        if set(store.store_ids()) - {
            remote.writer.sealer.store_id,
            *former_ids,
            *former_store_ids(remote.datadir),
        }:
            raise _shared(f"the login of {where} holds the records of another member or cluster")


def former_store_ids(datadir: DataDir) -> tuple[str, ...]:
    """Return the ids under which a client's earlier keys have kept its log, as far as the local log can be read."""
    if exists(datadir.database):
        with suppress(StateError, ValueError), local_log(datadir) as log:
            return tuple(
                decode(it.body, FormerStore).store_id for it in log.backwards("former-store", NO_WALLET)
            )
    return ()


def warn_of_shared_login(store: StateStore, own_id: str, progress: Progress) -> None:
    """Warn if a node's login also has other records. They are sealed, so only the owner knows whose they are."""
    if isinstance(store, _WithRoles) and set(store.store_ids()) - {own_id}:
        progress(
            Caution(
                f"the login of {store.where} also holds other records; if they are a client's, its standbys can "
                "damage this node's copy, so give each a login of its own"
            )
        )


def warn_of_shared_directory(client: DataDir, own: StoreLocation | None, progress: Progress) -> None:
    """Warn if the node on this device keeps its copy in the client's store `own`, a directory without logins."""
    node = node_beside(client)
    other = None if node is None else read_config(node).state_store
    if (
        isinstance(other, DirectoryLocation)
        and isinstance(own, DirectoryLocation)
        and other.path.resolve() == own.path.resolve()
    ):
        progress(
            Caution(
                f"a standby that writes to {own.path} can damage the node's copy there; "
                "move that with `assent store use OTHER --only node`"
            )
        )


def _login(location: StoreLocation | None) -> object:
    if isinstance(location, PostgresLocation):
        settings = location.parsed().settings
        return settings["user"], settings["host"], settings["port"]
    if isinstance(location, VssLocation) and location.token_file and exists(location.token_file):
        return location.url, read_private(location.token_file).strip()
    return None


def _shared(cause: str) -> ConfigError:
    return ConfigError(
        f"{cause}, so a standby could damage a node's copy; give the client an ordinary login of its own",
        code="state-store-shared",
    )

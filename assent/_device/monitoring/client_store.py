"""Says who writes a client's log and how much of it the state store has, from local files and the wallet service."""

from __future__ import annotations

from contextlib import suppress
from enum import Enum, auto
from typing import Literal

from msgspec import Struct
from msgspec.structs import replace

from assent._client.datadir.stamps import log_stamp
from assent._client.keeping import uses_store
from assent._client.members.known import node_beside
from assent._device.directory.locating import NEXT_KEY, SUCCESSOR
from assent._device.monitoring.service_status import StoreContact
from cluster.errors import ClusterError, one_line
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.witness import Witness
from cluster.process.settings.config import read_config

__all__ = ["ClientStore", "KeyChange", "has_next_key", "read_client_store"]


class KeyChange(Enum):
    """How far the members have got with replacing a client's key."""

    PROPOSED = auto()
    DONE = auto()


class ClientStore(Struct, frozen=True):
    """A client's state store as this machine knows it.

    Attributes:
        where: its location, without a password.
        role: `behind` means that the store's newer log has yet to be taken.
        writer: the host name of the last known writer, or "".
        lag_records: how many of the writer's records the store has not confirmed. None on any other.
        is_confirmed: whether the store took the writer's last write. None without a running writer's service.
        trouble: why the wallet service's last use of the store failed, or "".
        unsettled: lines about what this computer did in a log that was set aside.
        is_replaced: the node beside this copy knows that its key is no member's any more.
        is_writer_silent: on a standby, whether the writer has stopped writing. None until its service knows.
    """

    where: str
    role: Literal["writer", "standby", "behind"]
    writer: str
    lag_records: int | None = None
    is_confirmed: bool | None = None
    trouble: str = ""
    unsettled: tuple[str, ...] = ()
    is_replaced: bool = False
    is_writer_silent: bool | None = None

    @property
    def is_failing(self) -> bool:
        """True if the wallet service needs the store and has no answer."""
        return self.is_confirmed is False or bool(self.trouble)

    def describe(self) -> str:
        """Return all this in one line."""
        return one_line(f"client's state store {self.where}: {self._state()}")

    def _state(self) -> str:
        if self.is_replaced:
            return "ATTENTION: this computer has a former key of the client; see `assent doctor`"
        if self.role == "standby":
            silent = (
                "the writer has stopped writing, so payouts have stopped" if self.is_writer_silent else ""
            )
            fault = f"; ATTENTION: {self.trouble or silent}" if self.trouble or silent else ""
            return f"this is a standby; the last known writer is {self.writer or 'another computer'}{fault}"
        if self.role == "behind":
            return f"ATTENTION: it has a newer log than this computer; {self.trouble or 'this is not the writer now'}"
        lag = f"lacks {self.lag_records:,} of its records" if self.lag_records else "is up to date"
        if self.is_failing:
            cause = self.trouble or "no answer yet"
            return f"this computer was the writer, but its last write FAILED, so new payments wait: {cause}"
        unasked = "" if self.is_confirmed else " (as of the last write, since no wallet service asks it)"
        return f"this computer ({self.writer}) is the writer, and the store {lag}{unasked}"


def has_next_key(client: DataDir) -> bool:
    """Return True if this computer has a new seed for the client, or for the node beside it."""
    node = node_beside(client)
    places = client.beside(NEXT_KEY), *(() if node is None else (node.beside(SUCCESSOR),))
    return any(exists(place.seed_file) for place in places)


def read_client_store(client: DataDir, contact: StoreContact | None) -> ClientStore | None:
    """Return None for a client without a store. This needs no passphrase, no lock and no network."""
    try:
        if not uses_store(client):
            return None
    except ClusterError:  # there is no role file, and config.yaml is being edited
        return None
    from assent._client.stored_log.unsettled import unsettled_lines

    return replace(_read(client, contact), unsettled=tuple(unsettled_lines(client)))


def _read(client: DataDir, contact: StoreContact | None) -> ClientStore:
    from assent._client.stored_log.role import Role, read_role
    from cluster.io.state_store.mark_file import marked_height

    role, where = read_role(client), _where(client)
    trouble = "" if contact is None else contact.trouble
    if role.role is Role.STANDBY:
        is_silent = None if contact is None else contact.is_writer_silent
        return ClientStore(where, "standby", role.writer, trouble=trouble, is_writer_silent=is_silent)
    if role.role is Role.BEHIND:
        return ClientStore(where, "behind", role.writer, trouble=trouble)
    lag = max(0, Witness.head_in(log_stamp(client)).height - marked_height(client.path))
    return ClientStore(
        where, "writer", role.writer, lag, None if contact is None else contact.is_confirmed, trouble
    )


def _where(client: DataDir) -> str:
    from cluster.process.state_mirror import where_of

    with suppress(ClusterError):
        if (location := read_config(client).state_store) is not None:
            return where_of(location)
    return "(not named in config.yaml)"

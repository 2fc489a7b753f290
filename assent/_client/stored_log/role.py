"""The local file that says whether a client's data directory is the writer or a standby."""

from __future__ import annotations

import os
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from enum import StrEnum
from pathlib import Path

from msgspec import DecodeError, Struct, json

from assent._client.datadir.store_use import uses_store
from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.process.party import DEVICE_LOCK_TIMEOUT_S
from cluster.protocol.records.client.writers import WriterRecord
from curve import tagged_hash

__all__ = [
    "LocalRole",
    "Role",
    "locked_unless_left",
    "move_file",
    "new_writer",
    "place_of",
    "read_role",
    "standby_text",
    "write_role",
]


class Role(StrEnum):
    """What a data directory may do. Only the writer acts."""

    WRITER = "writer"
    BEHIND = "behind"
    """The store has records that this log lacks, and its log has yet to be taken."""
    STANDBY = "standby"


class LocalRole(Struct, frozen=True):
    """The contents of the role file.

    Args:
        cluster_id: the cluster that the store must belong to, or empty if that is not known yet.
        term: the id of the record that made this directory the writer, or empty once it may not go on as that.
        writer: the host name of the last known writer.
        generation: changes whenever the local log is replaced, so that running processes stop using the old one.
    """

    role: Role = Role.STANDBY
    cluster_id: bytes = b""
    term: bytes = b""
    writer: str = ""
    generation: bytes = b""


def read_role(datadir: DataDir) -> LocalRole:
    """Return the directory's role. Without a valid file it is a standby, which can take over."""
    if exists(file := datadir.store_role_file):
        with suppress(DecodeError, UnicodeError):
            return json.decode(read_private(file), type=LocalRole)
    return LocalRole()


def write_role(datadir: DataDir, role: LocalRole) -> None:
    """Store the directory's role durably. The caller holds the client's lock."""
    write_private(datadir.store_role_file, json.encode(role))


@contextmanager
def locked_unless_left(datadir: DataDir) -> Iterator[None]:
    """Hold the client's lock. Raise StateError after `store leave`, which does not wait for the lock of uploads."""
    with datadir.lock(DEVICE_LOCK_TIMEOUT_S):
        if not uses_store(datadir):
            raise StateError(
                "the client has left its state store meanwhile; `assent store use WHERE` goes back",
                code="no-state-store",
            )
        yield


def move_file(datadir: DataDir) -> Path:
    """Return the file that exists until a client with a new key has its log in the store."""
    return datadir.path / "state-store.successor"


def place_of(datadir: DataDir) -> bytes:
    """Return a hash of the machine and the path, which tells a restored directory from a copy somewhere else."""
    machine = b""
    with suppress(OSError):
        machine = Path("/etc/machine-id").read_bytes()
    parts = machine, os.fsencode(socket.gethostname()), os.fsencode(datadir.path.resolve())
    return tagged_hash("assent/store/place", b"\0".join(parts))


def new_writer(datadir: DataDir) -> WriterRecord:
    """Return the record that makes this directory the writer."""
    host = socket.gethostname()[:64]
    return WriterRecord(time.time_ns() // 1_000_000, os.urandom(16), place_of(datadir), host)


def standby_text(role: LocalRole) -> str:
    """Return the error text for a directory that is not the writer."""
    writer = f"the writer, last seen on {role.writer}" if role.writer else "the writer"
    return f"this copy of the client is a standby; use {writer}, or run `assent client take-over` here"

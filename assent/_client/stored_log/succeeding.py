"""Moves a client that has a new key out of its old key's part of the store, and into its own.

The change of keys only leaves a file. The successor's first upload does the rest, and every act waits for that.
"""

from __future__ import annotations

import dataclasses
import os
from contextlib import closing, suppress

from msgspec import DecodeError, Struct, json
from msgspec.structs import replace

from assent._client.datadir.store_use import NotKept, uses_store
from assent._client.stored_log.comparing import compare
from assent._client.stored_log.own_acts import hold_record
from assent._client.stored_log.publishing import publish
from assent._client.stored_log.remote import Remote, has_head, local_log
from assent._client.stored_log.role import LocalRole, Role, move_file, new_writer, read_role, write_role
from assent.events import ignore
from cluster.errors import ClusterError, StateError
from cluster.io.presence import exists
from cluster.io.state_store.findings import StoreFault
from cluster.io.state_store.mark_file import MarkFile
from cluster.io.state_store.protocol import StoreDamaged
from cluster.io.state_store.sealing import default_store_id
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import fsync_directory, read_private, write_private
from cluster.process.clock import system_clock
from cluster.process.party import Party
from cluster.process.settings.config_edit import store_state_store
from cluster.process.state_mirror import sealer_of
from cluster.protocol.keys.sealed import NONCE_BYTES, seal_with_key, unseal_with_key
from cluster.protocol.keys.seed import Keys, Seed
from cluster.protocol.records.client.own import BehindSign
from cluster.protocol.records.client.writers import NO_TERM, FormerStore
from cluster.protocol.records.log import Head
from cluster.protocol.records.table import note

__all__ = ["begin_move", "finish_move", "is_moving_to"]

_CONTEXT = b"assent/store/predecessor"


class _Move(Struct, frozen=True):
    """The contents of the file.

    Args:
        successor: the new identity key.
        seed: the old seed, sealed under the new one. It is empty once the old store is closed.
        store_id: the old store's id, or "" for the default.
        seen: what the old store has confirmed.
        closing: the old store's head after the write that closes it.
    """

    successor: bytes
    seed: bytes
    store_id: str
    seen: Head
    is_stolen: bool
    closing: Head | None = None


def is_moving_to(datadir: DataDir, identity: bytes) -> bool:
    """Return True if the log has yet to reach the store under this key."""
    return (move := _read(datadir)) is not None and move.successor == identity


def begin_move(party: Party, old: Seed, new: Keys, *, is_stolen: bool) -> None:
    """Make a stopped client the writer for its next keys. This contacts nothing, and can be repeated."""
    datadir, location = party.datadir, party.config.state_store
    old_id = (location.store_id if location else "") or default_store_id(old.keys(datadir.network))
    party.append_records(FormerStore(system_clock().wall_ms, old_id))
    if not uses_store(datadir):  # it has left its store, and may go back
        return
    if location is not None:
        if not is_moving_to(datadir, new.identity().public):
            seen = (
                MarkFile(datadir.path, sealer_of(location, old.keys(datadir.network)).owner_tag).read().head
            )
            key, nonce = new.state_store_key("sealing"), os.urandom(NONCE_BYTES)
            seed = seal_with_key(key, old.expose(), context=_CONTEXT, nonce=nonce)
            _write(datadir, _Move(new.identity().public, seed, location.store_id, seen, is_stolen))
        # An id holds one key's log. The default id follows from the seed.
        store_state_store(datadir, dataclasses.replace(location, store_id=""))
    writer = new_writer(datadir)
    party.append_records(writer)
    write_role(
        datadir,
        LocalRole(Role.WRITER, party.need_roster().cluster_id, writer.term, writer.host, os.urandom(8)),
    )


def finish_move(remote: Remote) -> None:
    """Close the old key's store and fill `remote`, if that is due. The caller holds the lock of uploads."""
    datadir = remote.datadir
    if (move := _read(datadir)) is None:
        return
    if move.successor != remote.keys.identity().public:
        raise NotKept("this client is taking a new key; restart it with `assent run`", code="log-replaced")
    if move.seed:
        if move.is_stolen:
            with suppress(ClusterError, OSError):  # the thief decides what that store does
                _close_old_store(remote, move)
        else:
            _close_old_store(remote, move)
        _write(datadir, replace(move, seed=b""))
    stored = compare(remote, seen := remote.marks.read().head)
    # Another copy may have been first, and the upload then finds its records.
    if stored.position is None and not stored.has_more and not seen.height:
        publish(remote, stored.inventory, ignore)
    move_file(datadir).unlink()
    fsync_directory(datadir.path)


def _close_old_store(remote: Remote, move: _Move) -> None:
    """Depose every copy that has the old key. Hold the programs unless this log has all that the store confirmed."""
    datadir = remote.datadir
    seed = Seed(unseal_with_key(remote.keys.state_store_key("sealing"), move.seed, context=_CONTEXT))
    location = dataclasses.replace(remote.location, store_id=move.store_id)
    with closing(Remote.open(datadir, seed.keys(datadir.network), location)) as old:
        try:
            position, has_seen = old.look(move.seen)
        except (StoreFault, StoreDamaged):
            _hold(datadir, move)
            return
        if position.end == move.closing:
            old.append(position, [])  # only the answer to a write confirms
            return
        with local_log(datadir) as log:
            is_whole = has_seen and has_head(log, position.end)
            # The links tell an old copy of its removal. It must get nothing else that is new.
            later = log.read(position.end.height) if is_whole else ()
            records = [record for record in later if record.kind == "roster-link"]
        if not is_whole:
            _hold(datadir, move)
        records.append(note(replace(new_writer(datadir), term=NO_TERM)))
        _write(datadir, replace(move, closing=position.end.after(records)))
        old.append(position, records)


def _hold(datadir: DataDir, move: _Move) -> None:
    if move.is_stolen:  # it is held already
        return
    with local_log(datadir) as log:
        log.append([hold_record(BehindSign.STORE_LEFT)])
        # An act that waits for this upload was decided without the hold.
        write_role(datadir, replace(read_role(datadir), generation=os.urandom(8)))


def _read(datadir: DataDir) -> _Move | None:
    if not exists(file := move_file(datadir)):
        return None
    try:
        return json.decode(read_private(file), type=_Move)
    except (DecodeError, UnicodeError):
        raise StateError(
            f"{file} is damaged; delete it, and run `assent store leave` and `assent store use WHERE`",
            code="malformed-progress",
        ) from None


def _write(datadir: DataDir, move: _Move) -> None:
    write_private(move_file(datadir), json.encode(move))

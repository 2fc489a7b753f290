"""Turns a client's store on, moves it, rewrites it, and leaves it."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import closing, suppress

from msgspec.structs import replace

from assent._client.datadir.records import wallets_of_client
from assent._client.datadir.store_use import note_leaving
from assent._client.keeping import uses_store
from assent._client.payments.all_wallets import AllWallets
from assent._client.stored_log.comparing import compare
from assent._client.stored_log.faults import explained
from assent._client.stored_log.former import record_leaving
from assent._client.stored_log.own_acts import apply_acts, hold_record
from assent._client.stored_log.publishing import extend, publish
from assent._client.stored_log.remote import Remote, has_head, last_writer, local_log, upload_lock
from assent._client.stored_log.role import Role, new_writer, place_of, read_role, standby_text, write_role
from assent._client.stored_log.uploading import Uploads
from assent._client.takeover.completing import complete_log
from assent._client.takeover.taking import BECOME_STANDBY, take_log
from assent.events import Progress
from cluster.errors import ClusterError, Refused, StateError
from cluster.io.state_store.batches import Position
from cluster.io.state_store.checking import Inventory
from cluster.io.state_store.findings import Code, StoreFault
from cluster.io.state_store.mark import Mark
from cluster.io.state_store.mark_file import MARK_NAME, MarkFile, marked_height
from cluster.io.state_store.protocol import NoSuchKey
from cluster.io.state_store.reading import read_chain
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import fsync_directory
from cluster.process.party import DEVICE_LOCK_TIMEOUT_S, Party, opened
from cluster.process.settings.config import read_config
from cluster.process.settings.config_edit import store_state_store
from cluster.process.state_mirror import sealer_of
from cluster.protocol.records.client.own import BehindSign
from cluster.protocol.records.client.payments import ChannelRequestRecord, ChannelResultRecord
from cluster.protocol.records.client.writers import NO_TERM, WriterRecord
from cluster.protocol.records.table import note, read

__all__ = ["leave_store", "renew_store", "use_store"]

_START_ANEW = "run `assent store leave`, and then `assent store use` with an empty store"


def use_store(remote: Remote, progress: Progress) -> None:
    """Make `remote` the client's store. If its log has more than the local one, take it and become a standby."""
    datadir = remote.datadir
    with explained(remote.store.where):
        if not uses_store(datadir):
            _turn_on(remote, progress)
        elif read_role(datadir).role is Role.WRITER:
            _move(remote, progress)
        else:
            _follow(remote, progress)


def renew_store(remote: Remote, confirm: Callable[[int], bool], progress: Progress) -> None:
    """Rewrite the store from the writer's log. Raise StateError if that would lose a record."""
    _check_may_renew(remote.datadir)
    with local_log(remote.datadir) as log:
        log.verify(0, height := log.height)
    if not confirm(height):
        raise Refused("the state store was not rewritten; nothing was changed", code="not-confirmed")
    with upload_lock(remote.datadir), explained(remote.store.where):
        _check_may_renew(remote.datadir)
        stored = compare(remote, seen := remote.marks.read().head)
        if stored.has_more and stored.position is not None and not stored.has_seen:
            raise _has_forked(remote)
        if stored.has_more:
            raise _has_more(remote, is_readable=stored.position is not None)
        with local_log(remote.datadir) as log:
            if not has_head(log, seen):  # both were restored
                log.append([hold_record(BehindSign.SET_ASIDE)])
        # During a rewrite the log exists only on this machine, so a sound store is only extended.
        position = stored.position if stored.has_seen and _is_readable(remote) else None
        _upload_all(remote, position or stored.inventory, progress)


def leave_store(datadir: DataDir) -> None:
    """Hold programs and the queue, and turn the store off. This waits for no store and no upload."""
    with opened(datadir, "client") as party:
        party.need_roster()
        apply_acts(party)
        party.append([hold_record(BehindSign.STORE_LEFT)])
        lapse_unsent_orders(party)
        if read_role(datadir).role is Role.WRITER and party.config.state_store is not None:
            record_leaving(datadir, party.store, party.config.state_store)
        (datadir.path / MARK_NAME).unlink(missing_ok=True)
        store_state_store(datadir, None)
        datadir.store_role_file.unlink(missing_ok=True)
        fsync_directory(datadir.path)
        note_leaving(datadir)


def _check_may_renew(datadir: DataDir) -> None:
    if (role := read_role(datadir)).role is not Role.WRITER:
        raise StateError(
            f"{standby_text(role)}; if the writer and the store's log are both lost, {_START_ANEW}",
            code="not-writer",
        )


def _is_readable(remote: Remote) -> bool:
    with suppress(StoreFault, NoSuchKey):
        read_chain(remote.store, remote.writer.sealer, lambda _: None)
        return True
    return False


def _names_writer_after(datadir: DataDir, position: Position) -> bool:
    """Return True if a part of the rest of the log would make a store that was left seem to be in use again."""
    with local_log(datadir) as log:
        writers = (read(record) for record in log.read(position.end.height) if record.kind == "writer")
        return any(isinstance(writer, WriterRecord) and writer.term != NO_TERM for writer in writers)


def _has_moved_since(datadir: DataDir, mark: Mark) -> bool:
    """Return True if the mark is still that of the former store, because a move was interrupted."""
    with local_log(datadir) as log:
        later = log.read(mark.head.height) if has_head(log, mark.head) else ()
        writers = (read(record) for record in later if record.kind == "writer")
        return any(isinstance(writer, WriterRecord) and writer.term == NO_TERM for writer in writers)


def _turn_on(remote: Remote, progress: Progress) -> None:
    with upload_lock(remote.datadir):
        stored = compare(remote, Mark().head)
        with local_log(remote.datadir) as log:
            writer = last_writer(log)
        if stored.position is None:
            if stored.has_more:
                raise _has_more(remote, is_readable=False)
            _upload_all(remote, stored.inventory, progress)
            return
        if not stored.has_more and writer is not None and writer.place == place_of(remote.datadir):
            must_hide = _names_writer_after(remote.datadir, stored.position)
            _upload_all(remote, stored.inventory if must_hide else stored.position, progress)
            return
        _switch(remote, Role.BEHIND, Mark())
    take_log(remote, progress)


def _move(remote: Remote, progress: Progress) -> None:
    """Go on as the writer: in the same store, at its new address, or in another store."""
    is_same = read_config(remote.datadir).state_store in (None, remote.location)
    is_proven = not is_same and _confirm_at_present_store(remote)
    with upload_lock(remote.datadir):
        if (role := read_role(remote.datadir)).role is not Role.WRITER:
            raise StateError(standby_text(role), code="not-writer")
        mark = _present_mark(remote)
        stored = compare(remote, mark.head)
        if stored.has_more:
            if stored.position is None:
                raise _has_more(remote, is_readable=False)
            if is_proven:
                raise _has_other_writer(remote)
            _switch(remote, Role.BEHIND, mark)
        elif is_same and stored.position is None and _has_moved_since(remote.datadir, mark):
            _upload_all(remote, stored.inventory, progress)
        elif not (stored.has_seen or is_proven):
            if stored.position is None and not is_same:
                raise StateError(
                    "the present store does not confirm that this is still the writer, so nothing was changed; "
                    f"repair it, or {_START_ANEW}",
                    code="store-unconfirmed",
                )
            _switch(remote, Role.WRITER, mark)
            raise StoreFault(Code.STALE, f"it lacks some of the {mark.head.height:,} confirmed records")
        elif stored.position is None or not stored.has_seen:
            _upload_all(remote, stored.inventory, progress)
        else:
            _upload_all(remote, stored.position, progress)
    take_log(remote, progress)


def _follow(remote: Remote, progress: Progress) -> None:
    """Name another store on a standby, whose own log may be damaged."""
    with upload_lock(remote.datadir):
        mark = _present_mark(remote)
        remote.look(mark.head)
        _switch(remote, read_role(remote.datadir).role, mark)
    take_log(remote, progress)


def _confirm_at_present_store(remote: Remote) -> bool:
    """Return True if the store in config.yaml takes a write, which shows that nobody has taken over."""
    with suppress(ClusterError, StoreFault), closing(Remote.open(remote.datadir, remote.keys)) as present:
        Uploads(remote.datadir).upload(present)
        return True
    return False


def _present_mark(remote: Remote) -> Mark:
    location = read_config(remote.datadir).state_store or remote.location
    return MarkFile(remote.datadir.path, sealer_of(location, remote.keys).owner_tag).read()


def _switch(remote: Remote, role: Role, mark: Mark) -> None:
    datadir = remote.datadir
    if role is Role.WRITER and (former := read_config(datadir).state_store) and former != remote.location:
        with local_log(datadir) as log:
            record_leaving(datadir, log, former)
            log.append([note(replace(new_writer(datadir), term=read_role(datadir).term))])
    with datadir.lock(DEVICE_LOCK_TIMEOUT_S):
        store_state_store(datadir, remote.location)
        remote.marks.write(mark)
        local = replace(read_role(datadir), role=role, cluster_id=remote.writer.cluster_id)
        write_role(datadir, replace(local, generation=os.urandom(8)))


def _has_forked(remote: Remote) -> StateError:
    return StateError(
        f"state store {remote.store.where} has lost records of this log, and another copy has written there since, "
        f"so nothing was changed; to keep this log, stop that copy, {_START_ANEW}; to keep the store's, run "
        "`assent client take-over --accept-loss`",
        code="store-ahead",
    )


def _has_other_writer(remote: Remote) -> StateError:
    return StateError(
        f"state store {remote.store.where} has the log of another writer, so nothing was changed; to give up this "
        f"computer's log, {BECOME_STANDBY}; to keep it, stop that writer, and name an empty store",
        code="store-ahead",
    )


def _has_more(remote: Remote, *, is_readable: bool) -> StateError:
    advice = (
        "use the computer that wrote them, or run `assent client take-over` here"
        if is_readable
        else f"renew it on the computer that wrote them, or {_START_ANEW}"
    )
    return StateError(
        f"state store {remote.store.where} has records that this log lacks, so nothing was changed; {advice}",
        code="store-ahead",
    )


def _upload_all(remote: Remote, start: Inventory | Position, progress: Progress) -> None:
    """Complete the log, and write it over what an inventory lists, or after a position."""
    with opened(remote.datadir, "client") as party:
        complete_log(party, remote.keys, progress)
    if isinstance(start, Position):
        extend(remote, start, progress)
    else:
        publish(remote, start, progress)


# Takes back the signed orders that still wait for the state store, when the owner goes on without it.


def lapse_unsent_orders(party: Party) -> None:
    """Put their payments back into the queue. Call this under the client's lock, while the mark file exists.

    A hold stops only a payment without an order, and another writer may have paid the same key with another invoice.
    """
    marked = marked_height(party.datadir.path)
    unsent = set[bytes]()
    for record in party.store.read(min(marked, party.store.height)):
        if record.kind == "writer" and not marked:
            unsent.clear()  # a new store has no mark until it is filled, but earlier orders may have left
        elif record.kind == "payment-channel-request" and isinstance(
            entry := read(record), ChannelRequestRecord
        ):
            unsent.add(entry.request_id)
    if not unsent:
        return
    with closing(AllWallets(party, wallets_of_client(party))) as wallets:
        lapses = [
            note(
                ChannelResultRecord(ledger.now_ms(), row.payment, row.request_id, b"", 0, True, ""),
                ledger.wallet_id,
            )
            for _, ledger in wallets
            for row in ledger.index.channels.requested()
            if row.request_id in unsent and not (row.progress or row.is_paid)
        ]
    party.append(lapses)

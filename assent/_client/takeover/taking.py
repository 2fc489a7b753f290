"""Takes the store's log: because the local one is behind, or to make this directory the writer."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import closing
from functools import partial

from msgspec.structs import replace

from assent._client.deliveries.recorded import removed_webhooks
from assent._client.keeping import NotKept
from assent._client.stored_log.downloading import Download
from assent._client.stored_log.events import WebhooksUnsettled
from assent._client.stored_log.faults import explained, not_kept
from assent._client.stored_log.own_acts import apply_acts, hold_record
from assent._client.stored_log.remote import Remote, upload_lock
from assent._client.stored_log.role import (
    LocalRole,
    Role,
    locked_unless_left,
    new_writer,
    place_of,
    read_role,
    standby_text,
    write_role,
)
from assent._client.stored_log.unsettled import Act, ActKind
from assent._client.stored_log.uploader import Uploader, forget_uploader, restart_uploader
from assent._client.takeover.completing import complete_log
from assent._client.takeover.derived import reset_derived
from assent.events import Progress
from cluster.errors import ClusterError, ConfigError, StateError
from cluster.io.state_store.findings import Code, StoreFault
from cluster.io.state_store.protocol import StoreUnavailable, VersionConflict
from cluster.io.storage.store import Store
from cluster.process.party import opened
from cluster.protocol.records.client.own import BehindSign
from cluster.protocol.records.client.writers import NO_TERM, WriterRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import note
from policy.profile.wording import shown

__all__ = ["BECOME_STANDBY", "begin_as_writer", "take_log", "take_over"]

_ACCEPT = "`assent client take-over --accept-loss` takes this log and holds the programs"
BECOME_STANDBY = (
    "run `assent store leave` here and then `assent store use` with that store, to become its standby"
)

_CONFLICTS, _FAILURES = 200, 2
"""How often a takeover tries its write again: after the old writer's, and without an answer."""


def begin_as_writer(uploader: Uploader, progress: Progress) -> None:
    """Do the work of `starting.begin`."""
    datadir = uploader.datadir
    if _is_current(uploader):
        return
    # A backup or another process may have replaced the log, which the store has then yet to see.
    if read_role(datadir).role is Role.WRITER and _is_current(restart_uploader(datadir)):
        return
    if read_role(datadir).role is Role.BEHIND:
        try:
            with closing(Remote.open(datadir, uploader.keys)) as remote:
                take_log(remote, progress)
        except ClusterError as error:
            raise not_kept(error) from None
    if (role := read_role(datadir)).role is not Role.WRITER:
        refusal = StateError(standby_text(role), code="not-writer")
        refusal.facts = {"outcome": None}  # the writer may have paid
        raise refusal
    restart_uploader(datadir).keep(None)


def _is_current(uploader: Uploader) -> bool:
    try:
        uploader.keep(None, fresh=True)
    except NotKept as error:
        if error.code not in ("not-writer", "log-replaced"):
            raise
        return False
    return True


def take_log(remote: Remote, progress: Progress) -> None:
    """Replace the local log with the store's, unless this directory is the writer.

    It becomes a standby, except for a writer that was restored in its own place and from which nobody has taken over.
    """
    datadir = remote.datadir
    with upload_lock(datadir), explained(remote.store.where):
        if (role := read_role(datadir)).role is Role.WRITER:
            return
        with closing(Download(remote, progress)) as download:
            download.catch_up()
            if lack := _lack(remote, download):
                raise lack
            writer = _last_writer(download)
            is_writer = (writer.term, writer.place) == (role.term, place_of(datadir))
            _install(remote, download, progress, is_writer=is_writer)


def take_over(
    remote: Remote, progress: Progress, further: Sequence[Record] = (), *, accepts_loss: bool = False
) -> WriterRecord:
    """Make this directory the writer of the store's log, and return the record of the writer before it.

    `further` is appended in the same write. Raise StateError if another takeover comes first, or if the store's
    log is known to be outdated. With `accepts_loss`, such a log is taken, and programs are held.
    """
    with (
        upload_lock(remote.datadir),
        explained(remote.store.where),
        closing(Download(remote, progress)) as download,
    ):
        download.catch_up()
        before = _last_writer(download)
        if lack := _lack(remote, download) or _departure(remote, before):
            if not accepts_loss:
                raise lack
            further = [*further, hold_record(BehindSign.SET_ASIDE)]
        _append_takeover(download, before, new_writer(remote.datadir), further)
        _install(remote, download, progress, is_writer=True)
    forget_uploader(remote.datadir)
    return before


def _lack(remote: Remote, download: Download) -> StateError | None:
    if download.includes(seen := remote.marks.read().head):
        return None
    return StateError(
        f"this client's state store is {remote.store.where}, which lacks some of the {seen.height:,} records that "
        f"this computer has seen in a store; run `assent store renew` on the writer. If its log differs on purpose, "
        f"{BECOME_STANDBY}. If it is lost, {_ACCEPT}",
        code="store-stale",
    )


def _departure(remote: Remote, writer: WriterRecord) -> StateError | None:
    if writer.term != NO_TERM:
        return None
    return StateError(
        f"the writer on {writer.host} has left state store {remote.store.where}, so the log there is outdated; "
        f"name its new store with `assent store use WHERE`, or else {_ACCEPT}",
        code="store-left",
    )


def _append_takeover(
    download: Download, before: WriterRecord, own: WriterRecord, further: Sequence[Record]
) -> None:
    failures = 0
    for _ in range(_CONFLICTS):
        if (writer := _last_writer(download)) not in (before, own):
            raise StateError(
                f"{writer.host} took over at the same time, so this is still a standby; use that machine",
                code="takeover-lost",
            )
        try:
            # If a write arrived but its answer was lost, another write must confirm it.
            return download.append([] if writer == own else [note(own), *further])
        except VersionConflict:
            pass
        except StoreUnavailable:
            failures += 1
            if failures > _FAILURES:
                raise
        download.catch_up()
    raise StateError(
        f"the writer on {before.host} writes without a pause; stop it, and try again", code="takeover-lost"
    )


def _last_writer(download: Download) -> WriterRecord:
    if not download.writers:
        raise StoreFault(Code.DAMAGED, "its log names no writer")
    return download.writers[-1]


def _install(remote: Remote, download: Download, progress: Progress, *, is_writer: bool) -> None:
    """Replace the log and store the new role. After a crash in between, `take_log` does both again."""
    datadir, writer = remote.datadir, _last_writer(download)
    term = writer.term if is_writer else b""
    role = LocalRole(Role.BEHIND, remote.writer.cluster_id, term, writer.host, os.urandom(8))
    with locked_unless_left(datadir):
        write_role(datadir, role)
    download.install(partial(_webhook_acts, remote))
    _adopt(remote, progress, is_writer=is_writer)
    # A process that began in between may have read the old log.
    role = replace(role, role=Role.WRITER if is_writer else Role.STANDBY, generation=os.urandom(8))
    with locked_unless_left(datadir):
        write_role(datadir, role)


def _webhook_acts(remote: Remote, old: Store, new: Store, common: int) -> Iterator[Act]:
    for host, at_ms in removed_webhooks(old, new, common, remote.keys):
        text = f"removed or edited a webhook to {shown(host, 128)}; repeat that in the writer's service.yaml"
        yield Act(ActKind.REVOCATION, text, at_ms)


def _adopt(remote: Remote, progress: Progress, *, is_writer: bool) -> None:
    with opened(remote.datadir, "client") as party:
        reset_derived(party)
        if is_writer:
            apply_acts(party)
            try:
                complete_log(party, remote.keys, progress)
            except ConfigError as error:
                progress(WebhooksUnsettled(str(error)))

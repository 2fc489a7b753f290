"""Tells a store that the writer has left it, so that no standby takes over the outdated log that stays there."""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from contextlib import closing, suppress

from msgspec import DecodeError, Struct, json
from msgspec.structs import replace

from assent._client.datadir.store_use import former_stores_file
from assent._client.stored_log.events import ActsUnsettled
from assent._client.stored_log.own_acts import hold_record
from assent._client.stored_log.remote import Remote, has_head, local_log, next_records
from assent._client.stored_log.role import new_writer, read_role, write_role
from assent._client.stored_log.unsettled import Act, ActKind, read_acts, write_acts
from assent.events import Progress, ignore
from cluster.errors import ClusterError
from cluster.io.presence import exists
from cluster.io.settings.strict_yaml import SettingsError
from cluster.io.state_store.config import StoreLocation
from cluster.io.state_store.findings import StoreFault
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.io.storage.store import Store
from cluster.process.party import DEVICE_LOCK_TIMEOUT_S
from cluster.process.settings.config import Config, parse_config, write_config
from cluster.process.state_mirror import where_of
from cluster.protocol.keys.seed import Keys
from cluster.protocol.records.client.own import BehindSign
from cluster.protocol.records.client.writers import NO_TERM
from cluster.protocol.records.log import Head
from cluster.protocol.records.table import note

__all__ = ["close_former", "forget_former", "record_leaving"]


class _Former(Struct, frozen=True):
    """A store, as the text of a config.yaml, and the local log's head after the record of leaving it."""

    config: str
    height: int
    hash: bytes


def record_leaving(datadir: DataDir, log: Store, location: StoreLocation) -> None:
    """Record that the writer leaves a store, which `close_former` then tells. Hold the client's lock."""
    head = log.append([note(replace(new_writer(datadir), term=NO_TERM))])
    config = write_config(Config("client", "former", datadir.network, state_store=location)).decode()
    others = [former for former in _read(datadir) if former.config != config]
    _write(datadir, [*others, _Former(config, head.height, head.hash)])


def close_former(datadir: DataDir, keys: Keys, progress: Progress = ignore) -> list[str]:
    """Upload to each former store up to the record of leaving it. Return those that have not confirmed this.

    If another copy has written there first, both may be writers now, so this one holds its programs.
    """
    untold = []
    for former in _read(datadir):
        if (location := _location(datadir, former)) is None:
            continue
        try:
            # No standby can take over a store that is empty or damaged.
            with closing(Remote.open(datadir, keys, location)) as remote, suppress(StoreFault):
                _upload(remote, Head(former.height, former.hash), progress)
            with datadir.lock(DEVICE_LOCK_TIMEOUT_S):
                _write(datadir, [other for other in _read(datadir) if other != former])
        except (ClusterError, OSError):
            untold.append(where_of(location))
    return untold


def forget_former(datadir: DataDir, gone: Sequence[str]) -> None:
    """Stop trying to tell these stores, as `close_former` names them. Also drop the entries that cannot be read."""
    with datadir.lock(DEVICE_LOCK_TIMEOUT_S):
        located = ((former, _location(datadir, former)) for former in _read(datadir))
        _write(datadir, [former for former, at in located if at is not None and where_of(at) not in gone])


def _location(datadir: DataDir, former: _Former) -> StoreLocation | None:
    with suppress(SettingsError):
        return parse_config(former.config, str(former_stores_file(datadir))).state_store
    return None


def _upload(remote: Remote, end: Head, progress: Progress) -> None:
    position, is_told = remote.look(end)
    while not is_told:
        with local_log(remote.datadir) as log:
            if not has_head(log, end):
                return  # the log that left has been set aside
            if not has_head(log, position.end):
                _hold_for_rival(remote, log, progress)
                return
            records = next_records(log, position.end.height)
        position = remote.append(position, records[: end.height - position.end.height])
        is_told = position.end == end
    remote.store.put_objects([])  # an earlier write may be visible without being replicated


def _hold_for_rival(remote: Remote, log: Store, progress: Progress) -> None:
    datadir = remote.datadir
    log.append([hold_record(BehindSign.STORE_LEFT)])
    if exists(datadir.store_role_file):  # an act that waits for the store was decided without the hold
        write_role(datadir, replace(read_role(datadir), generation=os.urandom(8)))
    text = (
        f"held the programs, since {remote.store.where} has records that this log lacks, and another computer may "
        "be the writer there; stop that one and compare its payments before `assent service resume`"
    )
    act = Act(ActKind.HOLD, text, time.time_ns() // 1_000_000, is_applied=True)
    write_acts(datadir, [*read_acts(datadir), act])
    progress(ActsUnsettled((text,)))


def _read(datadir: DataDir) -> list[_Former]:
    with suppress(ClusterError, DecodeError, UnicodeError):
        return json.decode(read_private(former_stores_file(datadir)), type=list[_Former])
    return []


def _write(datadir: DataDir, formers: Sequence[_Former]) -> None:
    if formers:
        write_private(former_stores_file(datadir), json.encode(formers))
    else:
        former_stores_file(datadir).unlink(missing_ok=True)

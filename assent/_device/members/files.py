"""Carries changes of members to another device in a file."""

from __future__ import annotations

from pathlib import Path

from assent._client.members.roster_stores import known_members, known_roster_store, store_members_file
from assent._device.newcomers.pending import enter_if_admitted
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.members.member_files import MAX_FILE_BYTES, read_members_file, write_members_file
from cluster.errors import UsageError
from cluster.features.pairing.process.pending import still_pending
from cluster.io.presence import exists
from cluster.io.settings.user_files import read_user_file
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.control_socket import process_at
from cluster.process.device_connection import now
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.members.finality import final_rival

__all__ = ["export_members", "import_members"]


def export_members(datadir: DataDir, path: Path) -> int:
    """Write this device's links, proposals and votes to a file, and return its epoch.

    Only an earlier members file of this cluster is overwritten.
    """
    roster_store = known_roster_store(datadir)
    if exists(path):
        try:
            read_members_file(read_user_file(path, max_bytes=MAX_FILE_BYTES), roster_store)
        except UsageError:
            raise UsageError(
                f"{path} exists, and is no members file of this cluster; choose another name",
                code="file-exists",
            ) from None
    write_private(path, write_members_file(roster_store).encode())
    return roster_store.history.current.number


def import_members(datadir: DataDir, path: Path) -> MembersShown:
    """Store what is new in a members file at each party of this device, and return the members.

    Raises UsageError, with nothing stored, if the file is of another cluster or has a link that is not valid here.
    A file from the other side of a split is taken, so that it raises the alarm.
    """
    content = read_user_file(path, max_bytes=MAX_FILE_BYTES)
    if not enter_if_admitted(datadir, content):
        raise still_pending(datadir)
    trial = known_roster_store(datadir)
    links = read_members_file(content, trial).links
    # A link that lost to a rival may fork behind the final epoch, and is of no use.
    useful = tuple(link for link in links if link.number > trial.history.final.number)
    faults = accept(trial, Offer(useful), now().wall_ms, trial.apply)
    if faults and final_rival(trial.history, links) is None:
        raise UsageError(f"{path}: {faults[0]}; export the file again", code="invalid-members-file")
    client, coordinator = datadir.beside("client"), datadir.beside("coordinator")
    beside = (client,) if process_at(coordinator.control_socket) else (client, coordinator)
    for party in (datadir, *(other for other in beside if exists(other.config_file))):
        store_members_file(party, content.decode())
    return known_members(datadir)

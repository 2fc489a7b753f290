"""Finds the nodes' notes in the backup files that a node keeps up to date, whether it runs or not."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from cluster.errors import ClusterError
from cluster.io.presence import paths_in
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_file
from cluster.protocol.messages.changes.device_notes import Device, DeviceNote
from cluster.protocol.messages.codec import decode
from cluster.protocol.wallets.backup_channels import rules_in
from cluster.protocol.wallets.backup_contents import MAX_FILE_BYTES

__all__ = ["files_with_notes", "noted_phones"]


def files_with_notes(node: DataDir) -> Iterator[bytes]:
    """Yield the content of each of a node's own backup files that has notes and can be read."""
    with suppress(OSError):
        for path in paths_in(node.backup_dir, "*.json"):
            with suppress(ClusterError):
                if rules_in(file := read_file(path, max_bytes=MAX_FILE_BYTES)).notes:
                    yield file


def noted_phones(node: DataDir) -> list[str]:
    """Return the names of the nodes whose notes say that they are phones. The node has verified those."""
    names = []
    for signed in rules_in(next(files_with_notes(node), b"")).notes:
        with suppress(ValueError):
            note = decode(signed.body, DeviceNote)
            names += [note.name] if note.device is Device.PHONE else []
    return names

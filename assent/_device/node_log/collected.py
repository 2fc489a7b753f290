"""Finds a node's log among the files that an auditor has collected, which are no whole data directory."""

from __future__ import annotations

from pathlib import Path

from assent._device.directory.locating import NETWORKS
from cluster.io.presence import exists, is_file
from cluster.io.storage.datadir import DataDir

__all__ = ["collected_log"]


def collected_log(folder: Path | None, network: str | None) -> DataDir | None:
    """Return the place of a log that lies in `folder` itself, or in a network's folder without the settings.

    Only the paths of the result are valid, since its `network` may be any folder's name.
    """
    if folder is None:
        return None
    places = [DataDir.locate(folder, name) for name in ((network,) if network else NETWORKS)]
    if any(exists(place.config_file) for place in places):
        return None
    root = places[0].root
    logs = [place for place in (DataDir(root.parent, root.name), *places) if is_file(place.database)]
    return logs[0] if len(logs) == 1 else None

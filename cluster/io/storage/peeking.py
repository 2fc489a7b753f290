"""Looks into a record log without its lock, to choose advice or a command's path. Nothing here is verified."""

from __future__ import annotations

import sqlite3
from contextlib import closing

from cluster.io.storage.datadir import DataDir

__all__ = ["has_read_bundles"]


def has_read_bundles(datadir: DataDir) -> bool:
    """Return True if a node that is not running has answered a bundle, and so is an air-gapped signer."""
    # `immutable` takes no lock, so this cannot make a node fail that is just starting.
    uri = f"{datadir.database.absolute().as_uri()}?immutable=1"
    try:
        with closing(sqlite3.connect(uri, uri=True)) as connection:
            return bool(connection.execute("SELECT 1 FROM record WHERE kind = 'visit' LIMIT 1").fetchall())
    except sqlite3.Error:
        return False

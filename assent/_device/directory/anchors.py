"""Choose and create a new node's anchor file, which detects that its data was restored from an old copy.

The anchor file holds the number of records in the node's database and their hash. It lives outside the data
directory, ideally on another disk. Without it, the node must ask its peers whether its data is current.
"""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path

from assent._device.events import AnchorOnDataDisk, NoAnchor
from assent.events import Progress
from cluster.errors import StateError, UsageError
from cluster.io.storage.anchor import Anchor, check_new_anchor
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import Config
from cluster.protocol.keys.seed import Seed

__all__ = [
    "anchor_beside",
    "anchor_command",
    "anchored",
    "check_anchor_path",
    "is_on_data_disk",
    "new_anchor",
    "report_anchor",
]


def new_anchor(path: str, role: str, datadir: DataDir) -> str:
    """Validate and normalise the path of a new node's anchor file (rollback detection). "" means no anchor.

    Raise UsageError or StateError if the file cannot be created there.
    """
    if not path:
        return ""
    if role != "node":
        raise UsageError("--anchor is only for --role node", code="conflicting-options")
    check_anchor_path(path)
    anchor = Path(os.path.normpath(path))
    if datadir.path.absolute() in anchor.parents:
        raise UsageError(
            "--anchor must be outside the data directory, or a rollback would restore both and go undetected",
            code="invalid-anchor-path",
        )
    check_new_anchor(anchor)
    return str(anchor)


def anchor_beside(datadir: DataDir) -> str:
    """Return an unused path beside the data directory for an anchor file (rollback detection), or "".

    An existing anchor file is never reused, because it belongs to an earlier data directory that may still be
    in use elsewhere.
    """
    names = (f"{datadir.network}{f'-{number}' if number > 1 else ''}.anchor" for number in count(1))
    free = next(name for name in names if not os.path.lexists(datadir.root / name))
    try:
        return new_anchor(str(datadir.root.absolute() / free), "node", datadir)
    except (StateError, UsageError):
        return ""


def anchor_command(anchor: str, datadir: DataDir) -> str:
    """Return a shell command that adds the setting `anchor: PATH` to a node's config.yaml.

    The anchor file detects restored old copies of the node's data. The node creates the file itself, once its
    peers have confirmed that its data is current.
    """
    setting = f"anchor: {json.dumps(anchor, ensure_ascii=False)}"
    return f"echo {shlex.quote(setting)} >> {shlex.quote(str(datadir.config_file))}"


def check_anchor_path(path: str) -> None:
    """Raise UsageError unless `path` is absolute and printable, as config.yaml requires."""
    if not path.startswith("/") or not path.isprintable():
        raise UsageError(
            "--anchor must be an absolute file path, such as /media/key/home.anchor",
            code="invalid-anchor-path",
        )


@contextmanager
def anchored(config: Config, seed: Seed) -> Iterator[None]:
    """Wrap the creation of a node's data directory, so that the node also gets its anchor file.

    The anchor file, which detects restored old copies of the data, is written before the `with` block. An
    unwritable anchor path therefore fails before any data directory exists. If the block fails, the file is
    deleted.
    """
    if not config.anchor:
        yield
        return
    anchor = Anchor(Path(config.anchor), seed.keys(config.network).anchor_key())
    anchor.create()
    try:
        yield
    except BaseException:
        anchor.path.unlink(missing_ok=True)
        raise


def is_on_data_disk(anchor: str, datadir: DataDir) -> bool:
    """Return True if the anchor file is on the data directory's file system, where a rollback would restore both."""
    return os.stat(Path(anchor).parent).st_dev == os.stat(datadir.path).st_dev


def report_anchor(config: Config, datadir: DataDir, progress: Progress) -> None:
    """Warn if the node has no anchor file (rollback detection), or keeps it on the same disk as its data."""
    if not config.anchor:
        progress(NoAnchor())
    elif is_on_data_disk(config.anchor, datadir):
        progress(AnchorOnDataDisk())

"""The checks of `assent doctor` on a node's anchor file, which detects an old copy of its data."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from assent._device.directory.anchors import is_on_data_disk
from assent._device.problems import Problem, ProblemCode, Reminder
from assent.node import Node
from cluster.io.presence import is_dir
from cluster.process.settings.config import Config

__all__ = ["anchor_problems"]


def anchor_problems(node: Node, config: Config) -> Iterator[Problem]:
    """Yield what is wrong with the anchor file. Its default place is only a reminder if peers detect a rollback."""
    anchor, datadir = Path(config.anchor), node.datadir
    setting = f"`anchor: /media/key/{config.name}.anchor`"
    if not config.anchor:
        yield Problem(
            ProblemCode.NO_ANCHOR,
            "no guard file: after a restart this node signs nothing until its peers answer",
            f"add {setting} (a file on another disk that stays attached) to {datadir.config_file}, "
            "then run `assent stop` and `assent run` while the other devices are online",
        )
    elif not is_dir(anchor.parent):
        text = f"the disk that holds the guard file is missing: {anchor}"
        yield Problem(ProblemCode.ANCHOR_MISSING, text, "attach and mount that disk")
    elif is_on_data_disk(config.anchor, datadir):
        # A channel member that starts once without its file counts as restored, so the file must move along.
        fix = (
            f"run `assent stop`, move {anchor} to another disk that stays attached, name it there as in {setting} "
            f"in {datadir.config_file}, and run `assent run`"
        )
        lead = "the guard file is on the same disk as the node's data, so"
        # An owner who chose a path wanted another disk, which is probably not mounted.
        if anchor.parent.samefile(datadir.root) and not _depends_on_anchor(node):
            text = f"{lead} only the other nodes can detect an old copy of that disk"
            yield Reminder(ProblemCode.ANCHOR_ON_DATA_DISK, text, fix)
        else:
            yield Problem(ProblemCode.ANCHOR_ON_DATA_DISK, f"{lead} it cannot detect an old copy of it", fix)


def _depends_on_anchor(node: Node) -> bool:
    """Return True if peers cannot stand in: it signs alone, or has channels, whose last promise no peer may know."""
    if not node.is_running():
        return False
    status = node.status()
    return bool(status.channels) or any(wallet.t == 1 for wallet in status.wallets)

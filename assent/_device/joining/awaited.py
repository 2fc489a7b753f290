"""What `assent status` says of a device whose wallet is not there yet: who is awaited, and what to type there."""

from __future__ import annotations

from assent._device.joining.progress import Invited, Progress, kept
from cluster.process.config import read_config
from cluster.roster.public_part import read_public_part
from cluster.storage.datadir import DataDir

__all__ = ["awaited"]


def awaited(datadir: DataDir) -> tuple[dict[str, object], str] | None:
    """Facts and lines, while `assent start` or `assent join` has not come to its end here; None otherwise."""
    progress = kept(datadir, "node", Progress)
    if progress is None:
        return None
    table = datadir.beside("coordinator")
    invited = kept(table, "coordinator", Invited) if table.path.exists() else None
    command = "assent join" if invited is None else "assent start"
    lines = [f"no wallet is here yet: `{command}` goes on"]
    missing: list[str] = []
    if invited is not None and invited.kept is not None:
        missing = [read_public_part(one.file).name for one in invited.kept.sitting if not one.kept]
        lines += [
            f"  waiting for {name}: `assent join` there"
            for name in missing
            if name != read_config(datadir).name
        ]
    elif invited is not None:
        lines += _before_the_first_approval(invited)
    else:
        lines.append("  `assent status` on the first device names who is awaited")
    return {"joining": command, "awaited": missing}, "\n".join(lines)


def _before_the_first_approval(invited: Invited) -> list[str]:
    """Until then nothing is written down, and only the table knows who has come."""
    from assent.cli.joining.pairing import seated

    here = seated(invited)
    more = invited.nodes + invited.people - max(1, len(here))
    if more <= 0:
        return [f"  waiting for the yes at {', '.join(here)}: type the words that each screen asks for"]
    waiting = f"  waiting for {more} more: `assent join {invited.invitation}` on each"
    return [f"  here: {', '.join(here)}", waiting] if here else [waiting]

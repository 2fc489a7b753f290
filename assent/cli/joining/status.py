"""The output of `assent status` on a device whose set-up has not finished."""

from __future__ import annotations

from assent._device.joining.status import Finishing, Gathering, Joining, setup_status
from cluster.io.storage.datadir import DataDir

__all__ = ["awaited"]


def awaited(datadir: DataDir) -> tuple[dict[str, object], str] | None:
    """Return the JSON fields and text that describe this device's unfinished pairing, or None if there is none."""
    status = setup_status(datadir)
    if status is None:
        return None
    command = "assent join" if isinstance(status, Joining) else "assent start"
    unfinished = list(status.unfinished) if isinstance(status, Finishing) else []
    lines = [f"the set-up is not finished: `{command}` resumes", *(f"  {line}" for line in _waits(status))]
    return {"joining": command, "awaited": unfinished}, "\n".join(lines)


def _waits(status: Joining | Gathering | Finishing) -> list[str]:
    if isinstance(status, Joining):
        return ["`assent status` on the first device names who is awaited"]
    if isinstance(status, Finishing):
        return [
            f"waiting for {name}: `assent join` there (on a phone, open the app; if air-gapped, carry the next file)"
            for name in status.unfinished
            if name != status.own_name
        ]
    present = ", ".join(status.present)
    if status.missing <= 0:
        return [
            f"waiting for the approval at {present}: type the confirmation code that each screen asks for"
        ]
    waiting = f"waiting for {status.missing} more: `assent join {status.invitation}` on each online computer"
    return [f"here: {present}", waiting] if present else [waiting]

"""The durable list of what this data directory has done and the store's log lacks, for the owner to settle."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum

from msgspec import DecodeError, Struct, json

from assent._client.datadir.store_use import unsettled_file
from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.records.log import Record

__all__ = ["Act", "ActKind", "read_acts", "unsettled_lines", "write_acts"]

_MAX_BYTES = 1 << 30
_SHOWN = 10


class ActKind(StrEnum):
    """What was done. The values appear in JSON."""

    PAYMENT = "payment"
    RESCUE = "rescue"
    STOP = "stop"
    REVOCATION = "revocation"
    FREEZE = "freeze"
    HOLD = "hold"


class Act(Struct, frozen=True):
    """Something that only a log which was set aside has.

    Args:
        record: the record to append again if this directory becomes the writer.
        payment: the id of the payment that `record` stops.
        since: how many records the two logs had in common.
        is_applied: this directory has since been the writer, and has repeated the act or held the programs.
        is_settled: the owner has removed it from the list.
    """

    kind: ActKind
    text: str
    at_ms: int
    record: Record | None = None
    payment: bytes = b""
    since: int = 0
    is_applied: bool = False
    is_settled: bool = False


def read_acts(datadir: DataDir) -> list[Act]:
    """Return the list, oldest first. A file that cannot be read counts as a hold."""
    if not exists(file := unsettled_file(datadir)):
        return []
    try:
        return json.decode(read_private(file, max_bytes=_MAX_BYTES), type=list[Act])
    except (DecodeError, UnicodeError, StateError):
        return [Act(ActKind.HOLD, f"something unknown, since {file.name} could not be read", 0)]


def write_acts(datadir: DataDir, acts: Sequence[Act]) -> None:
    """Replace the list. The caller holds the client's lock."""
    if needed := [act for act in acts if not (act.is_applied and act.is_settled)]:
        write_private(unsettled_file(datadir), json.encode(needed))
    else:
        unsettled_file(datadir).unlink(missing_ok=True)


def unsettled_lines(datadir: DataDir) -> list[str]:
    """Return a heading and the first unsettled acts, or nothing if there are none."""
    if not (acts := [act for act in read_acts(datadir) if not act.is_settled]):
        return []
    return [
        "the store's log lacked what this computer did; settle it at the writer, "
        "and run `assent store unsettled --clear`:",
        *(f"  {act.text}{_remark(act)}" for act in acts[:_SHOWN]),
        *([f"  and {len(acts) - _SHOWN:,} more"] if len(acts) > _SHOWN else []),
    ]


def _remark(act: Act) -> str:
    if act.record is None:
        return ""
    if act.kind is ActKind.STOP:
        return " (a takeover here repeats this, unless the writer went on with the payment)"
    return " (a takeover here repeats this)"

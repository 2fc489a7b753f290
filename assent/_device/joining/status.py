"""The state of an unfinished set-up, for `assent status`."""

from __future__ import annotations

from dataclasses import dataclass, field

from assent._device.directory.setup_progress import Invited, Progress, load_progress
from cluster.errors import ClusterError
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.messages import ServerReply
from cluster.features.pairing.protocol.releases import PROBE
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from cluster.protocol.messages.codec import decode
from cluster.protocol.roster.public_part import read_public_part

__all__ = ["Finishing", "Gathering", "Joining", "setup_status"]

REPLY_S = 2.0


@dataclass(frozen=True, slots=True)
class Joining:
    """Set-up state: `assent join` is unfinished here. Only the inviting device knows which devices are missing."""


@dataclass(frozen=True, slots=True)
class Gathering:
    """Set-up state: `assent start` is waiting for devices to join, and no owner has approved the pairing yet.

    `present` names the devices that have joined, and is empty if `assent start` is not running.
    """

    present: tuple[str, ...]
    missing: int
    invitation: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class Finishing:
    """Set-up state: an owner has approved the pairing, but the devices in `unfinished` have yet to save the roster."""

    unfinished: tuple[str, ...]
    own_name: str


def setup_status(datadir: DataDir) -> Joining | Gathering | Finishing | None:
    """Return the state of an unfinished `assent start` or `assent join`, or None if there is none."""
    if load_progress(datadir, "node", Progress) is None:
        return None
    coordinator = datadir.beside("coordinator")
    invited = load_progress(coordinator, "coordinator", Invited) if exists(coordinator.path) else None
    if invited is None:
        return Joining()
    if invited.kept is None:
        present = _devices_present(invited)
        return Gathering(present, invited.nodes + invited.people - max(1, len(present)), invited.invitation)
    unfinished = tuple(
        read_public_part(device.file).name for device in invited.kept.sitting if not device.kept
    )
    return Finishing(unfinished, read_config(datadir).name)


def _devices_present(invited: Invited) -> tuple[str, ...]:
    """Ask the local pairing server which devices have joined. That list is not on disk before the first approval."""
    from assent._device.joining.driver import connect, local_endpoint

    try:
        with connect(Invitation.read(invited.invitation), local_endpoint(invited)) as connection:
            return decode(connection.ask(PROBE, REPLY_S), ServerReply).names
    except (ClusterError, ValueError):
        return ()

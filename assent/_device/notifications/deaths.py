"""The list in which `assent run` notes each process that was killed or has failed, for the notifier to tell."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import ClassVar

from msgspec import DecodeError, json

from assent.events import Event, Level
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private

__all__ = ["Death", "note_deaths", "read_deaths"]

_KEPT, _FILE_BYTES = 20, 4096
_NAMES = {"client": "wallet service"}


class Death(Event, frozen=True):
    """A child of `assent run` has ended unasked. `how` is a phrase such as `was killed by SIGKILL`."""

    level: ClassVar[Level] = Level.WARNING
    role: str
    at_ms: int
    how: str
    is_restarted: bool

    def describe(self) -> str:
        """Return what has happened, and what follows."""
        outcome = "is started again" if self.is_restarted else "this device has stopped; its log says more"
        return f"the {_NAMES.get(self.role, self.role)} {self.how}, and {outcome}"

    def sentence(self) -> str:
        """Return the same as a sentence."""
        return f"T{self.describe()[1:]}."


def read_deaths(home: DataDir) -> list[Death]:
    """Return the latest deaths, or none if the file is missing or damaged."""
    with suppress(ClusterError, DecodeError, UnicodeDecodeError):
        return json.decode(read_private(_file(home)), type=list[Death])
    return []


def note_deaths(home: DataDir, *deaths: Death) -> None:
    """Add to the list. The file keeps its size and its place, so that a call with none prepares for a full disk."""
    data = json.encode([*read_deaths(home), *deaths][-_KEPT:]).ljust(_FILE_BYTES)
    with (
        suppress(OSError),
        open(os.open(_file(home), os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600), "wb") as file,
    ):
        file.write(data)


def _file(home: DataDir) -> Path:
    return home.path / "deaths.json"

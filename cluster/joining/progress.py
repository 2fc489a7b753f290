"""How far a device that joins has come: after an interruption the same command, or the same page, goes on."""

from __future__ import annotations

from msgspec import Struct

from cluster.joining.participant import Agreed

__all__ = ["OFTEN", "PROGRESS_VERSION", "Progress"]

PROGRESS_VERSION = 1
"""The version of what is written down."""

OFTEN = 3
"""After so many openings without words the owner is warned."""


class Progress(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A device that joins: its invitation, and what its owner did already."""

    version: int
    invitation: str = ""
    on_paper: bool = False
    """Two words were typed back from the sheet."""
    unanswered: int = 0
    """How often it opened and no words came: somebody may be trying until they fit."""
    agreed: Agreed | None = None
    accepted: bool = False
    """Roster and policy are in force here."""

"""The stored progress of a device in a pairing, from which an interrupted command or page resumes."""

from __future__ import annotations

from msgspec import Struct

from cluster.joining.participant import Agreed

__all__ = ["PROGRESS_VERSION", "Progress"]

PROGRESS_VERSION = 1
"""The version of the stored format."""


class Progress(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A device's invitation, and the steps that its owner has completed."""

    version: int
    invitation: str = ""
    on_paper: bool = False
    """True once the owner has typed back two words of the seed phrase."""
    unanswered: int = 0
    """How many pairing attempts have revealed this device's random bytes since its owner last approved a plan."""
    agreed: Agreed | None = None
    accepted: bool = False
    """True once the roster and the policy are stored and active on this device."""

"""Saves how far a device has got in pairing, so that an interrupted command or phone app can resume."""

from __future__ import annotations

from msgspec import Struct

from cluster.features.pairing.protocol.participant import Agreed

__all__ = ["PROGRESS_VERSION", "Progress"]

PROGRESS_VERSION = 1
"""The version of the stored format."""


class Progress(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """How far a device has got in pairing: the invitation that it uses, and what its owner has confirmed so far."""

    version: int
    invitation: str = ""
    on_paper: bool = False
    """True once the owner has typed back two words of the seed phrase."""
    unanswered: int = 0
    """How many pairing attempts have revealed this device's random bytes since its owner last approved a plan."""
    agreed: Agreed | None = None
    accepted: bool = False
    """True once the roster and the policy are stored and active on this device."""

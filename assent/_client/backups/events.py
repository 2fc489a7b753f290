"""What a check finds lacking in an intact copy of a backup."""

from __future__ import annotations

from assent.events import Event, Level

__all__ = [
    "CopyHasOldShares",
    "CopyHasRivalShares",
    "CopyIncomplete",
    "CopyLacksChannels",
    "CopyLacksPolicies",
    "CopyLacksSettings",
    "CopyOutdated",
]


class CopyIncomplete(Event, frozen=True):
    """An intact copy of a backup was made before every owner had acknowledged the wallet."""

    level = Level.WARNING
    file: str

    def describe(self) -> str:
        """Return the advice to make the copy again."""
        return (
            f"{self.file} restores the shares, but lacks the owners' acknowledgements; once the wallet shows "
            "addresses, make a new copy with `assent backup show`"
        )


class CopyOutdated(Event, frozen=True):
    """An intact copy of a backup lacks a change of members that this device knows."""

    level = Level.WARNING
    file: str
    epoch: int
    current_epoch: int

    def describe(self) -> str:
        """Return the advice to make the copy again."""
        return (
            f"{self.file} restores the shares, but lacks a change of members (it has version {self.epoch}, and this "
            f"device {self.current_epoch}); make a new copy with `assent backup show`"
        )


class CopyLacksSettings(Event, frozen=True):
    """An intact copy of a backup lacks this node's present suspensions and settings."""

    level = Level.WARNING
    file: str

    def describe(self) -> str:
        """Return the advice to make the copy again."""
        return (
            f"{self.file} restores the shares, but not this node's present suspensions, chain backends and payers; "
            "make a new copy on this node with `assent backup show`"
        )


class CopyLacksPolicies(Event, frozen=True):
    """An intact copy of a backup lacks the present policies of these nodes."""

    level = Level.WARNING
    file: str
    nodes: tuple[str, ...]

    def describe(self) -> str:
        """Return the advice to make the copy again."""
        return (
            f"{self.file} restores the shares, but not the present policy of {', '.join(self.nodes)}; scan any "
            "ASSENT1/NOTES code that was missed, or make a new copy on a node with `assent backup show`"
        )


class CopyLacksChannels(Event, frozen=True):
    """An intact copy of a channel wallet's backup lacks a note that this member has."""

    level = Level.WARNING
    file: str

    def describe(self) -> str:
        """Return the advice to make the copy again."""
        return (
            f"{self.file} restores the shares, but cannot recover all present channels; make a new copy on this "
            "node with `assent backup show`"
        )


class CopyHasOldShares(Event, frozen=True):
    """An intact copy of a backup was made before the wallet's present shares were dealt."""

    level = Level.WARNING
    file: str
    share_epoch: int
    current_share_epoch: int

    def describe(self) -> str:
        """Return the advice to make the copy again."""
        return (
            f"{self.file} restores only earlier shares (it has share version {self.share_epoch}, and this device "
            f"{self.current_share_epoch}), and none of a node that joined since; if it is a scan, add the "
            "ASSENT1/LINKS codes, or else make a new copy with `assent backup show`"
        )


class CopyHasRivalShares(Event, frozen=True):
    """An intact copy of a backup leads to shares that do not follow from this device's."""

    level = Level.WARNING
    file: str

    def describe(self) -> str:
        """Return the advice to make the copy again."""
        return (
            f"{self.file} restores the shares of a rival change of nodes, not those that count on this device; once "
            "`assent member list` shows the change as done, make a new copy with `assent backup show`"
        )

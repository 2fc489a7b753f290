"""Progress events of device set-up and state store maintenance."""

from __future__ import annotations

from assent.events import Event, Level

__all__ = [
    "AnchorOnDataDisk",
    "ForeignObjects",
    "NoAnchor",
    "PartyCreated",
    "RenewalProgress",
    "SealingSeed",
    "StoreExamined",
]


class SealingSeed(Event, frozen=True):
    """A new seed is being encrypted with the passphrase, which is slow because of the key derivation."""

    def describe(self) -> str:
        """Return a message that a seed is being generated and encrypted."""
        return "Generating a seed and encrypting it with the passphrase..."


class PartyCreated(Event, frozen=True):
    """A new data directory is complete."""

    role: str
    name: str
    network: str
    datadir: str

    def describe(self) -> str:
        """Return a message with the new party's role, name, network and data directory."""
        return f"Created {self.role} {self.name} on {self.network}: {self.datadir}"


class NoAnchor(Event, frozen=True):
    """A new node has no anchor file, so it cannot detect a rollback of its data without asking its peers."""

    level = Level.WARNING

    def describe(self) -> str:
        """Return a warning that, without an anchor file, the node must wait for its peers after each restart."""
        return (
            "This node has no guard file, which detects an old copy of its data, so after each restart it waits for "
            "its peers. To keep one on another disk, use --anchor or set `anchor:` in config.yaml."
        )


class AnchorOnDataDisk(Event, frozen=True):
    """A new node's anchor file is on the same disk as its data, so it cannot detect a rollback of that disk."""

    level = Level.WARNING

    def describe(self) -> str:
        """Return a warning that restoring this disk would roll back both the data and the anchor file."""
        return (
            "This node's guard file is on the same disk as its data, so an old image of that disk would go "
            "unnoticed. Prefer another disk."
        )


class StoreExamined(Event, frozen=True):
    """Event: a node's state store (remote encrypted copy of its records) was checked before being overwritten.

    `fault` says how the copy differs from the local records, and is empty if they agree.
    """

    where: str
    fault: str

    def describe(self) -> str:
        """Return the problem found in the state store, or a message that there is none."""
        return self.fault or f"state store {self.where}: no problem found"


class RenewalProgress(Event, frozen=True):
    """Event: `written` of `total` records have been rewritten to the node's state store (remote encrypted copy)."""

    written: int
    total: int

    def describe(self) -> str:
        """Return a line that says how many of the records have been written."""
        return f"{self.written} of {self.total} records written"


class ForeignObjects(Event, frozen=True):
    """A node's state store (the encrypted copy of its records) also holds objects that this node did not write."""

    level = Level.WARNING
    count: int

    def describe(self) -> str:
        """Return a message that says how many objects in the state store are not this node's."""
        return f"the state store also holds {self.count} objects that are not this node's"

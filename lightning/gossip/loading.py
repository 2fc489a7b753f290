"""How far the host is with its first download of the public channels."""

from __future__ import annotations

from lightning.values import U32, Value


class Loading(Value, frozen=True):
    """The number of channels in the graph, and of further ones that a peer has listed."""

    known: U32
    missing: U32

    def describe(self) -> str:
        """Return part of a line for the owner."""
        total = self.known + self.missing
        count = (
            f"{self.known:,} of {total:,} channels" if self.missing else "no peer has listed its channels yet"
        )
        return f"the host is still loading the Lightning graph ({count})"

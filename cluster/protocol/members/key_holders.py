"""The holders of a wallet's key, as a node reports them."""

from __future__ import annotations

from msgspec import Struct

__all__ = ["KeyHolders"]


class KeyHolders(Struct, frozen=True):
    """The nodes that hold a wallet's key now and after a change, and how many of them can spend together."""

    wallet: str
    before: tuple[str, ...]
    t_before: int
    after: tuple[str, ...]
    t_after: int

    def __str__(self) -> str:
        now = f" (now {self.t_before} of {', '.join(self.before)})" if self.before else ""
        return (
            f"wallet {self.wallet} will be held by {', '.join(self.after)}; any {self.t_after} of these "
            f"{len(self.after)} together can spend everything{now}"
        )

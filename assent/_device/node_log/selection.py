"""Which entries of a node's log are wanted."""

from __future__ import annotations

from dataclasses import dataclass

__all__ = ["Selection"]


@dataclass(frozen=True, slots=True)
class Selection:
    """The entries from the Unix time `from_s` up to, but without, `until_s`. None leaves that end open.

    Attributes:
        wallet: leave out what concerns only other wallets.
        digits: list only the requests whose id, txid or spend id starts with these hex digits.
        policy: list nothing, and find the policy with this version, or with a digest that starts so.
    """

    from_s: int | None = None
    until_s: int | None = None
    wallet: str = ""
    digits: str = ""
    policy: int | str | None = None

    def has_time(self, at_ms: int) -> bool:
        """Return True if this time lies in the period."""
        time_s = at_ms // 1000
        is_early = self.from_s is not None and time_s < self.from_s
        return not is_early and (self.until_s is None or time_s < self.until_s)

    def has_wallet(self, name: str) -> bool:
        """Return True if this wallet is wanted. "" stands for all wallets."""
        return not self.wallet or name in {"", self.wallet}

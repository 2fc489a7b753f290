"""The warning that a recovery leaf is open for some coins or soon will be, and its cure."""

from __future__ import annotations

from msgspec import Struct

from cluster.protocol.wallets.leaf_locks import day
from policy.profile.wording import sats

__all__ = ["LeafWarning"]


class LeafWarning(Struct, frozen=True):
    """A recovery leaf can spend `sats` within 30 days, and `open_sats` of that already.

    `opens_time` is the estimated Unix time at which it opens for the first of those coins. If its lock
    `is_relative`, spending a coin restarts it; otherwise only a new wallet does.
    """

    leaf: str
    sats: int
    open_sats: int
    opens_time: int
    is_relative: bool

    def describe(self) -> str:
        """Say what the leaf can spend, and from when."""
        if not self.open_sats:
            return f"recovery leaf {self.leaf} starts to open for {sats(self.sats)} on about {day(self.opens_time)}"
        more = f", and {sats(self.sats - self.open_sats)} more within 30 days" * (self.sats > self.open_sats)
        return f"recovery leaf {self.leaf} is open: its keys can spend {sats(self.open_sats)} now{more}"

    def commands(self, wallet: str) -> list[str]:
        """Return the commands that lock the coins of the wallet named `wallet` again."""
        if self.is_relative:
            return [f"assent receive --wallet {wallet}", f"assent pay --all OWN_ADDRESS --wallet {wallet}"]
        return [f"assent wallet move --wallet {wallet} --to NEW_WALLET"]

    def cure(self, wallet: str) -> str:
        """Say how to lock the coins of the wallet named `wallet` again."""
        first = (
            "to restart its lock, send the coins to the same wallet"
            if self.is_relative
            else "its date is fixed, so create a wallet with a later one, and move the coins"
        )
        return f"{first}: {', then '.join(f'`{command}`' for command in self.commands(wallet))}"

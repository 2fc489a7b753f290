"""Progress events of the payment workflows."""

from __future__ import annotations

from typing import ClassVar

from assent.events import Event, Level
from chain.source import Step
from cluster.errors import one_line
from policy.profile.spend_words import Earlier, describe
from policy.profile.wording import rate, remaining
from taproot import Spend

__all__ = [
    "BackendLost",
    "BackendWarning",
    "Broadcast",
    "BroadcastFailed",
    "FeeRateChosen",
    "RebroadcastFailed",
    "SearchingAddresses",
    "SpendPrepared",
    "SyncAdvanced",
]


class SyncAdvanced(Event, frozen=True):
    """Progress of one step of a sync with the chain. `left_s` is an estimate."""

    step: Step
    done: int
    total: int
    left_s: float = 0

    def describe(self) -> str:
        """Return the counts and the time left."""
        counts = f"  {self.step}: {self.done:_} of {self.total:_}"
        if self.done >= self.total:
            return f"{counts}, done"
        if self.left_s >= 60:
            return f"{counts}, {remaining(int(self.left_s * 1000))} left"
        return f"{counts}, about {max(1, round(self.left_s))} s left"


class BackendWarning(Event, frozen=True):
    """The chain backend reported a problem that did not stop the sync."""

    level: ClassVar[Level] = Level.WARNING
    warning: str

    def describe(self) -> str:
        """Return the warning with its control characters escaped."""
        return f"  {one_line(self.warning)}"


class BackendLost(Event, frozen=True):
    """The connection to the chain backend broke while a payment was waiting for confirmation."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return the reason."""
        return f"  lost the chain backend, and will keep trying: {one_line(self.reason)}"


class SearchingAddresses(Event, frozen=True):
    """Some inputs of a PSBT are not at known addresses, so `count` more are being derived."""

    count: int

    def describe(self) -> str:
        """Return the size of the search."""
        return f"  searching {self.count:,} more addresses for the inputs of the PSBT..."


class FeeRateChosen(Event, frozen=True):
    """No fee rate was given, so one was estimated from recent blocks or raised to the backend's minimum."""

    level: ClassVar[Level] = Level.DETAIL
    rate_kvb: int
    is_minimum: bool

    def describe(self) -> str:
        """Return the rate and where it comes from."""
        basis = "the minimum that the backend relays" if self.is_minimum else "estimated from recent blocks"
        return f"  fee rate {rate(self.rate_kvb)}, {basis}"


class SpendPrepared(Event, frozen=True):
    """The transaction that is about to be signed, with the earlier signed ones that it conflicts with."""

    spend: Spend
    replaces: tuple[Earlier, ...] = ()

    def describe(self) -> str:
        """Return the outputs, the fee and anything unusual, one on each line."""
        return "\n".join(f"  {line}" for line in describe(self.spend, self.replaces))


class Broadcast(Event, frozen=True):
    """A transaction reached the network. `txid` is in the hex form that block explorers show."""

    txid: str

    def describe(self) -> str:
        """Return the txid."""
        return f"broadcast: {self.txid}"


class BroadcastFailed(Event, frozen=True):
    """A transaction that an interrupted command left signed could not be broadcast."""

    level: ClassVar[Level] = Level.WARNING
    txid: str
    reason: str

    def describe(self) -> str:
        """Return the txid and the reason."""
        return self.reason if self.reason.startswith(self.txid) else f"{self.txid}: {self.reason}"


class RebroadcastFailed(Event, frozen=True):
    """A transaction that reached the network earlier could not be broadcast again."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return the reason."""
        return f"  it was broadcast earlier, but the rebroadcast failed: {one_line(self.reason)}"

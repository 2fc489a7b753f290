"""What the wallet service reports. No event has an amount or an address of its own."""

from __future__ import annotations

from typing import ClassVar

from assent.events import Event, Level
from cluster.admin.control.channel_replies import ChannelFinding, ChannelHealth

__all__ = ["ChainChecked", "StatusChanged", "WalletCompleted"]


class HoldChecked(Event, frozen=True):
    """A wallet's programs or payments wait for the owner if `is_held`, and its queue if `lacks_coordinator`.

    `has_looked` is True once its worker has tried the coordinators, the node beside and the chain.
    """

    level: ClassVar[Level] = Level.DETAIL
    wallet_id: bytes
    is_held: bool
    lacks_coordinator: bool
    has_looked: bool

    def describe(self) -> str:
        """Return whether the wallet is held."""
        return "the wallet is held" if self.is_held else "the wallet is not held"


class ChainChecked(Event, frozen=True):
    """A wallet's sync has ended. `tip_time` is the Unix time of the newest block, or None if the backend failed."""

    level: ClassVar[Level] = Level.DETAIL
    wallet_id: bytes
    tip_time: int | None

    def describe(self) -> str:
        """Return whether the sync worked."""
        return "the chain backend did not answer" if self.tip_time is None else "synced with the chain"


class ChannelsFollowed(Event, frozen=True):
    """The service starts to follow a channel wallet, or tries again."""

    level: ClassVar[Level] = Level.DETAIL
    wallet: str

    def describe(self) -> str:
        """Return the event in plain English."""
        return f"following the channels of wallet {self.wallet}"


class ChannelsChecked(Event, frozen=True):
    """A channel wallet's host has answered, or has failed to."""

    level: ClassVar[Level] = Level.DETAIL
    health: ChannelHealth
    is_receiver: bool = False

    def describe(self) -> str:
        """Return the number of findings."""
        return f"wallet {self.health.wallet}: {len(self.health.findings)} findings about channels"


class LoopOutsChecked(Event, frozen=True):
    """The findings about a wallet's stored loop outs, or about the automatic start if `wallet` is empty."""

    level: ClassVar[Level] = Level.DETAIL
    wallet: str
    findings: tuple[ChannelFinding, ...]

    def describe(self) -> str:
        """Return the number of findings."""
        return f"{len(self.findings)} findings about loop outs"


class StatusChanged(Event, frozen=True):
    """A payment has a new status."""

    payment: str
    status: str

    def describe(self) -> str:
        """Return the payment's id and its status."""
        return f"payment {self.payment}: {self.status}"


class WalletCompleted(Event, frozen=True):
    """A recovered wallet has got every owner's acknowledgement."""

    wallet: str

    def describe(self) -> str:
        """Return that the wallet can receive."""
        return f"wallet {self.wallet} has every owner's acknowledgement, and can receive"


class LoopOutStarted(Event, frozen=True):
    """The service has started a loop out by itself."""

    payment: str

    def describe(self) -> str:
        """Return its id, and why it was started."""
        return f"loop out {self.payment} was started, because the channels can receive too little"

"""The wallet service's reply to `status` on its control socket. A field added later needs a default."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from cluster.admin.control.channel_replies import ChannelHealth

__all__ = ["FollowedWallet", "ServiceStatus", "StoppedPart", "StoreContact"]


class StoppedPart(StrEnum):
    """A part of the wallet service that could not start. The service keeps trying."""

    SETTINGS = "settings"
    HTTP = "http"
    PUBLIC = "public"
    SALES = "sales"

    @property
    def consequence(self) -> str:
        """What is off, and until when."""
        if self is StoppedPart.PUBLIC:
            return "payments go on, but all under `public` in service.yaml is off until it can listen"
        if self is StoppedPart.SALES:
            return (
                "public routes make no invoices; set `public.wallet` in service.yaml, and restart the service"
            )
        if self is StoppedPart.HTTP:
            return "payments go on, but the HTTP API is off until it can listen"
        return "payments go on, but the HTTP API, webhooks and notifications are off until this is corrected"


class FollowedWallet(Struct, frozen=True):
    """A wallet that the service is working on.

    Attributes:
        has_backend: whether the last sync reached the chain backend, or None before the first one has ended.
        tip_time: the Unix time of the newest block at the last successful sync, or None if there was none.
        is_failing: an error ended the last try to work on the wallet.
    """

    has_backend: bool | None = None
    tip_time: int | None = None
    is_failing: bool = False


class StoreContact(Struct, frozen=True):
    """Whether the state store confirmed the service's last write, and else the code and the text of the failure.

    Only a standby knows `is_writer_silent`, once it has watched the store for a time.
    """

    is_confirmed: bool = False
    code: str = ""
    trouble: str = ""
    is_writer_silent: bool | None = None


class ServiceStatus(Struct, frozen=True):
    """The state of a running wallet service.

    Attributes:
        wallets: the followed wallets, by id in hex.
        has_coordinator: whether a coordinator can be reached, or None while no request needs one.
        channels: what the hosts last said of the channel wallets.
        stopped: why each part that service.yaml asks for is not running.
        is_held: programs or payments wait for `assent service resume`.
        store: None without a state store.
        other_releases: a line for each machine of another release, as its connection has shown.
        is_receiver: the service has no other work than its sales.
    """

    wallets: dict[str, FollowedWallet]
    has_coordinator: bool | None
    channels: tuple[ChannelHealth, ...] = ()
    stopped: dict[StoppedPart, str] = {}
    is_held: bool = False
    store: StoreContact | None = None
    other_releases: tuple[str, ...] = ()
    is_receiver: bool = False

"""What the page may ask of this device's own member, and the answers of one that decides nothing."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Literal, Protocol

from msgspec import Struct, to_builtins

from assent._client.addresses.lane_request import fetch_lanes
from assent._client.coordinator import require_coordinator
from assent._client.datadir.records import wallets_of_client
from assent._client.members.roster_stores import known_members
from assent._client.session import ClientSession
from assent._client.status.cluster_status import NodeReport, cluster_status
from assent.events import ignore
from assent.ui.passphrase import Owner
from cluster.admin.control.refusals import OwnView
from cluster.admin.wallet_facts import wallet_facts
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import now
from cluster.process.party import opened

__all__ = ["ClientSeat", "Condition", "DeviceShown", "Facts", "Seat", "devices_of", "not_allowed"]

Facts = dict[str, object]


class DeviceShown(Struct, frozen=True):
    """A node as the dashboard lists it. `heard_ms` is the time of its last signed heartbeat."""

    name: str
    state: Literal["online", "offline", "unknown", "other-release"]
    heard_ms: int | None = None
    is_frozen: bool = False
    has_wrong_clock: bool = False


class Condition(Struct, frozen=True):
    """How the nodes are, and the codes of this device's own faults. `checked_ms` is set if `devices` is not live."""

    line: Literal["up", "down", "locked"]
    devices: tuple[DeviceShown, ...] = ()
    faults: tuple[str, ...] = ()
    checked_ms: int | None = None


class Seat(Protocol):
    """This device's own member: a node, an approver, or a client or viewer."""

    def ask(self, request: Mapping[str, object], owner: Owner | None) -> Facts:
        """Answer a control request if the page may make it. Raise UsageError otherwise."""

    def connect(self, owner: Owner) -> None:
        """Use the owner's keys for whatever cannot be read without them."""

    def condition(self) -> Condition:
        """Return the state of the nodes and of this device."""

    def refusals(self) -> OwnView:
        """Return what this device has refused lately."""


def not_allowed() -> UsageError:
    """Return the error for a request that the page may not make."""
    return UsageError(
        "the dashboard cannot do this on this device; use the terminal", code="not-in-dashboard"
    )


def devices_of(reports: Iterable[NodeReport]) -> tuple[DeviceShown, ...]:
    """Convert a coordinator's report. A node counts as online only with a recent heartbeat that it has signed."""
    return tuple(
        DeviceShown(
            node.name,
            "other-release"
            if node.reach == "version-mismatch"
            else "offline"
            if node.reach != "online"
            else "unknown"
            if node.hidden
            else "online",
            None if node.heartbeat_s is None else now().wall_ms - node.heartbeat_s * 1000,
            bool(node.frozen),
            bool(node.clock_off_ms),
        )
        for node in reports
    )


@dataclass(slots=True)
class ClientSeat:
    """A viewer, or a client without a node. Asking how the nodes are needs its keys, which are not kept."""

    datadir: DataDir
    _checked: Condition | None = None
    _other_releases: tuple[str, ...] = ()

    def ask(self, request: Mapping[str, object], owner: Owner | None) -> Facts:
        """Answer the requests that read. Nothing ever waits for this device."""
        match verb := request.get("do"):
            case "status" | "wallets":
                return self._status()
            case "pending" | "open" | "payees":
                return {str(verb): []}
            case "find":
                return {"found": []}
            case "members":
                return {**to_builtins(known_members(self.datadir)), "other_releases": self._other_releases}
        raise not_allowed()

    def connect(self, owner: Owner) -> None:
        """Ask the coordinator once how the nodes are, and the first device for any address indexes that are missing."""
        with opened(self.datadir, "client") as party:
            require_coordinator(party)
            client = ClientSession(ignore, party, owner.keys, wallets_of_client(party))
            fetch_lanes(client)
            status, _ = cluster_status(client)
        self._other_releases = status.other_releases
        self._checked = Condition("up", devices_of(status.nodes), checked_ms=now().wall_ms)

    def condition(self) -> Condition:
        """Return the result of the last `connect`."""
        return self._checked or Condition("up", checked_ms=0)

    def refusals(self) -> OwnView:
        """Return nothing, because this device is never asked."""
        return OwnView([])

    def _status(self) -> Facts:
        with opened(self.datadir, "client") as party:
            entries = wallets_of_client(party).wallets.values()
            wallets = [
                wallet_facts(entry.wallet, entry.stage, is_moved=entry.refuses_deposits)
                for entry in entries
                if entry.wallet
            ]
            name, network = party.config.name, party.config.network
        return {
            "role": "viewer",
            "name": name,
            "network": network,
            "wallets": to_builtins(wallets),
            "pending": 0,
        }

"""Progress events of `assent start`, `assent join` and `assent offline join`."""

from __future__ import annotations

from typing import ClassVar, assert_never

from assent.events import Event, Level
from cluster.features.pairing.protocol import pairing
from cluster.features.pairing.protocol.keygen import Awaited


class InvitedBy(Event, frozen=True):
    """Event: the invitation is valid. `host` names the device that ran `assent start`, or is "" if unknown."""

    host: str
    network: str

    def describe(self) -> str:
        return f"{self.host or 'the first device'} invites this device to a wallet on {self.network}"


class InvitationReused(Event, frozen=True):
    """An interrupted set-up goes on with its stored invitation to the address `where`."""

    where: str

    def describe(self) -> str:
        return f"resuming the set-up with its invitation to {self.where}; for a new one, run `assent join INVITATION`"


class NameInUse(Event, frozen=True):
    """Another device joined under this device's name first."""

    level: ClassVar[Level] = Level.WARNING
    name: str

    def describe(self) -> str:
        return f"the name {self.name} is taken; choose another and write it next to the seed phrase, which stays valid"


class DevicesJoined(Event, frozen=True):
    """The set of devices in the pairing changed."""

    names: tuple[str, ...]
    expected: int

    def describe(self) -> str:
        missing = self.expected - len(self.names)
        joined = f"joined: {', '.join(self.names)} ({len(self.names)} of {self.expected})"
        return f"{joined}; waiting for {missing} more to run `assent join`" if missing > 0 else joined


class AwaitingApprovals(Event, frozen=True):
    """The owners of these devices have not yet approved the pairing plan (roster, charter and policies)."""

    names: tuple[str, ...]

    def describe(self) -> str:
        return f"waiting for the confirmation codes to be typed on {', '.join(self.names)}"


class AwaitingStorage(Event, frozen=True):
    """These devices have not yet stored the approved pairing plan (roster, charter and policies)."""

    names: tuple[str, ...]

    def describe(self) -> str:
        return (
            f"waiting for {', '.join(self.names)} to finish pairing (if interrupted, run `assent join` there, "
            "open the app on a phone, or carry the next file to an air-gapped signer)"
        )


class FirstDeviceSilent(Event, frozen=True):
    """The pairing server stopped replying."""

    level: ClassVar[Level] = Level.WARNING

    def describe(self) -> str:
        return "the first device does not answer; is `assent start` running there? Retrying (Ctrl-C to stop)"


class RepeatedAttempts(Event, frozen=True):
    """Event: warns that pairing has restarted `count` times after reaching the comparison of confirmation
    codes.

    A man in the middle may be forcing restarts, in the hope that the codes will match by chance.
    """

    level: ClassVar[Level] = Level.WARNING
    count: int

    def describe(self) -> str:
        return (
            f"warning: {self.count} pairings got this far and did not finish. Unless you know why, an attacker may be "
            "retrying until the codes match: use another network and a new invitation."
        )


class HostsCoordinator(Event, frozen=True):
    """This computer runs the second coordinator."""

    endpoint: str

    def describe(self) -> str:
        return f"this computer runs the second coordinator; keep it on, and reachable at {self.endpoint}"


class OfferNotTaken(Event, frozen=True):
    """The owner gave an address for the second coordinator, but the plan does not put it here."""

    level: ClassVar[Level] = Level.WARNING

    def describe(self) -> str:
        return "this computer runs no coordinator: only the first to offer one does, and never the spare"


class StartingProcesses(Event, frozen=True):
    """This device's node is being started in the background."""

    def describe(self) -> str:
        return "starting this device's node in the background..."


class GeneratingKey(Event, frozen=True):
    """These nodes are generating the wallet's key."""

    names: tuple[str, ...]

    def describe(self) -> str:
        return f"generating the key; keep {', '.join(self.names)} running"


class AwaitingKeygen(Event, frozen=True):
    """Event: key generation has moved on, and this node is now waiting for the step `awaited`."""

    level: ClassVar[Level] = Level.DETAIL
    awaited: Awaited

    def describe(self) -> str:
        return f"waiting for {self.awaited.value}"


class AwaitingProposal(Event, frozen=True):
    """All owners approved the pairing, and `assent start` has yet to propose the wallet to the nodes."""

    def describe(self) -> str:
        return "all owners approved; waiting for `assent start` on this device to propose the wallet..."


class OwnCode(Event, frozen=True):
    """Event: shows an air-gapped signer's confirmation code again, because other owners have yet to type it."""

    words: tuple[str, ...]

    def describe(self) -> str:
        return f"this device's confirmation code: {' '.join(self.words)}"


class PlanRejected(Event, frozen=True):
    """The owner of an air-gapped signer rejected the pairing plan (roster, charter and policies)."""

    level: ClassVar[Level] = Level.REFUSAL

    def describe(self) -> str:
        return "pairing rejected, so no wallet is made; type no on the other devices too, then run `assent start` again"


def event_of(notice: pairing.Notice) -> Event:
    """Return the event for a notice of the pairing state machine."""
    match notice:
        case pairing.DevicesPresent(names, expected):
            return DevicesJoined(names, expected)
        case pairing.ApprovalsMissing(names):
            return AwaitingApprovals(names)
        case pairing.PlanNotStored(names):
            return AwaitingStorage(names)
        case pairing.ServerSilent():
            return FirstDeviceSilent()
        case pairing.RepeatedOpenings(count):
            return RepeatedAttempts(count)
        case _:
            assert_never(notice)

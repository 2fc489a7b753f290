"""A joining computer's offer to run the second coordinator, so that a stolen first device cannot hide a freeze."""

from __future__ import annotations

from dataclasses import dataclass

from assent._device.directory.datadir import clear_half_made
from assent._device.directory.setup_progress import Progress
from assent._device.joining.device import Device, store_plan
from assent._device.joining.events import HostsCoordinator, OfferNotTaken
from assent.events import Progress as Report
from cluster.errors import UsageError
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.plan import CheckedPlan, Plan
from cluster.io.presence import exists
from cluster.io.transport import check_endpoint, is_onion, listening_at
from cluster.io.transport.own_address import address_towards
from cluster.io.transport.profile import loopback_of
from cluster.process.party import opened
from cluster.protocol.members.device_members import coordinator_name
from cluster.protocol.messages.codec import decode
from cluster.protocol.roster.roster import NAME, Roster

__all__ = ["CoordinatorOffer"]

NO_OFFER = "none"


@dataclass(frozen=True, slots=True)
class CoordinatorOffer:
    """The options `--listen` and `--bind` of `assent join`."""

    listen: str
    bind: str

    @property
    def _has_address(self) -> bool:
        return self.listen not in {"", NO_OFFER}

    def check(self, *, is_treasurer: bool) -> None:
        """Raise UsageError or ConfigError if the options are invalid."""
        if self._has_address and is_treasurer:
            raise UsageError(
                "a treasurer's device runs no coordinator; omit --listen", code="conflicting-options"
            )
        if self._has_address:
            check_endpoint(f"tcp://{self.listen}")
        if self.bind:
            check_endpoint(self.bind, listen=True)

    def file(self, device: Device, progress: Progress) -> bytes:
        """Return the public key file of the coordinator that this device offers, or b"" if it offers none."""
        name = coordinator_name(device.name)
        endpoint = self._endpoint(name, progress) if device.role == "node" and NAME.fullmatch(name) else ""
        return device.coordinator_file(endpoint) if endpoint else b""

    def _endpoint(self, name: str, progress: Progress) -> str:
        if progress.agreed is not None:  # the address or the options may have changed since the approval
            roster = decode(decode(progress.agreed.plan, Plan).roster, Roster)
            return next((entry.endpoint for entry in roster.coordinators if entry.name == name), "")
        if self.listen:
            return f"tcp://{self.listen}" if self._has_address else ""
        first_host, _, port = Invitation.read(progress.invitation).where.rpartition(":")
        host = address_towards(first_host)
        return f"tcp://{host}:{port}" if host else ""

    def take_up(self, device: Device, plan: CheckedPlan, report: Report) -> None:
        """Create the coordinator's data directory if the approved plan puts it here. Repeating this is harmless."""
        if plan.second_host != device.name:
            if self._has_address:
                report(OfferNotTaken())
            return
        entry, datadir = plan.roster.coordinators[1], device.datadir_of("coordinator")
        if not exists(datadir.seed_file):
            clear_half_made(datadir)
            device.make("coordinator", listen=entry.endpoint, bind=self.bind)
        device.check_own("coordinator")
        with opened(datadir, "coordinator") as party:
            store_plan(party, plan)
        if is_onion(entry.endpoint):  # reach the local coordinator without Tor
            device.moved(loopback_of(self.bind or listening_at(entry.endpoint)), entry)
        report(HostsCoordinator(entry.endpoint))

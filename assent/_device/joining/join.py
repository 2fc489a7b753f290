"""The workflow of `assent join`: set up this device and add it to the wallet that another device started."""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from assent._device.directory.datadir import clear_half_made
from assent._device.directory.setup_progress import Progress, delete_progress, load_progress, store_progress
from assent._device.joining.device import Device, store_plan
from assent._device.joining.driver import Driver, begin_pairing, connect, look, notify
from assent._device.joining.events import (
    HostsCoordinator,
    InvitationReused,
    InvitedBy,
    NameInUse,
    OfferNotTaken,
)
from assent._device.joining.finish import FinishSelling, PairedWallet, finish_wallet
from assent._device.joining.owner import Owner
from assent._device.joining.prepare import back_up_seed, begin_setup, device_name, open_device, setup_datadir
from assent._device.joining.treasurer import await_wallet
from assent.events import Progress as Report
from cluster.errors import UsageError
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.pairing import Done, check_name, check_network
from cluster.features.pairing.protocol.participant import NameTaken
from cluster.features.pairing.protocol.plan import CheckedPlan, Plan
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import check_endpoint, is_onion, listening_at
from cluster.io.transport.own_address import address_towards
from cluster.io.transport.profile import loopback_of
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.members.device_members import coordinator_name
from cluster.protocol.messages.codec import decode
from cluster.protocol.roster.roster import NAME, Roster
from taproot import Network

__all__ = ["JoinOptions", "join_wallet"]

SUGGESTED_NAMES = ("phone", "offline", "laptop", "office", "spare")

NO_OFFER = "none"


@dataclass(frozen=True, slots=True)
class JoinOptions:
    """The arguments of `assent join`.

    If `invitation` is empty, the invitation saved by an interrupted run is used. Failing that, the user is
    prompted.
    """

    root: Path | None = None
    network: str | None = None
    invitation: str = field(default="", repr=False)
    is_treasurer: bool = False
    socks: str = ""
    kdf_memory_mib: int | None = None
    listen: str = ""
    """Where this computer offers to run the second coordinator: HOST:PORT, `none`, or "" to decide by the network."""
    bind: str = ""


def join_wallet(
    options: JoinOptions, owner: Owner, report: Report, finish_selling: FinishSelling
) -> PairedWallet:
    """Pair this device with the others and wait for the wallet. After an interruption, calling again resumes."""
    if options.socks:
        check_endpoint(f"tcp://{options.socks}")
    offer = CoordinatorOffer(options.listen, options.bind)
    offer.check(is_treasurer=options.is_treasurer)
    datadir, invitation, taken_names = _find_pairing(options, owner, report)
    role = "person" if options.is_treasurer else "node"
    with begin_setup(datadir, "join", owner):
        if options.is_treasurer and exists(datadir.seed_file) and read_config(datadir).role == "node":
            raise UsageError(
                "this device was set up as a node; omit --treasurer, or choose another --datadir",
                code="wrong-role",
            )
        name = device_name(datadir, owner, _free_name(taken_names))
        device, progress = open_device(datadir, owner, role, name, options.kdf_memory_mib)
        if options.socks:
            device.settle(lambda config: dataclasses.replace(config, socks=options.socks))
        progress = back_up_seed(device, progress, owner)
        if str(invitation) != progress.invitation and not progress.accepted:
            progress = replace(progress, invitation=str(invitation))
            if (
                progress.agreed is None
            ):  # else a wrong invitation would overwrite the one that the approval needs
                store_progress(datadir, role, progress)
        plan = _pair(device, progress, owner, report, offer)
        if device.role == "person":
            wallet = await_wallet(device, plan, report)
        elif plan.sells:
            wallet = finish_selling(device, plan, invitation, False)
        else:
            wallet = finish_wallet(device, plan, report, proposes=False)
        delete_progress(datadir, role)
    return wallet


def _find_pairing(
    options: JoinOptions, owner: Owner, report: Report
) -> tuple[DataDir, Invitation, tuple[str, ...]]:
    """Return the data directory, the invitation, and the device names already taken in the pairing.

    A new device contacts the pairing server before it creates anything, so a bad invitation leaves no files.
    """
    for network in [known.value for known in Network] if options.network is None else [options.network]:
        datadir = DataDir.locate(options.root, network)
        progress = load_progress(datadir, "node", Progress)
        if progress is not None and exists(datadir.seed_file):
            invitation = Invitation.read(options.invitation or progress.invitation or owner.invitation())
            if progress.invitation and not options.invitation:
                report(InvitationReused(invitation.where))
            return datadir, invitation, ()
    invitation = Invitation.read(options.invitation or owner.invitation())
    state = look(invitation, options.socks)
    check_network(state.network, options.network)
    report(InvitedBy(state.names[0] if state.names else "", state.network))
    return setup_datadir(options.root, state.network), invitation, state.names


def _pair(
    device: Device, progress: Progress, owner: Owner, report: Report, offer: CoordinatorOffer
) -> CheckedPlan:
    """Run the pairing, tell the pairing server that this device has finished, and return the approved plan."""
    invitation = Invitation.read(progress.invitation)
    with connect(invitation, socks=read_config(device.datadir).socks) as connection:
        done = _run_under_free_name(Driver(device, connection, owner, report), progress, offer)
        device.moved(invitation.endpoint, done.plan.roster.coordinators[0])
        notify(connection, done)
    offer.take_up(device, done.plan, report)
    return done.plan


def _run_under_free_name(driver: Driver, progress: Progress, offer: CoordinatorOffer) -> Done:
    """Run the pairing. If another device has taken this device's name meanwhile, ask for a new name and retry."""
    device = driver.device
    if progress.agreed is None and device.part().name != device.name:
        device.rename(device.name)  # an earlier rename was interrupted between its two files
    while True:
        pairing = begin_pairing(device, progress, coordinator_file=offer.file(device, progress))
        try:
            return driver.run(pairing)
        except NameTaken as error:
            if not pairing.may_rename:
                raise
            driver.report(NameInUse(device.name))
            device.rename(check_name(driver.owner.device_name(_free_name(error.names))))


def _free_name(taken: tuple[str, ...]) -> str:
    return next((name for name in SUGGESTED_NAMES if name not in taken), "")


# A joining computer's offer to run the second coordinator, so that a stolen first device cannot hide a freeze.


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

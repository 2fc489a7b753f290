"""The workflow of `assent join`: set up this device and add it to the wallet that another device started."""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass, field
from pathlib import Path

from msgspec.structs import replace

from assent._device.directory.setup_progress import Progress, delete_progress, load_progress, store_progress
from assent._device.joining.device import Device
from assent._device.joining.driver import Driver, begin_pairing, connect, look, notify
from assent._device.joining.events import InvitationReused, InvitedBy, NameInUse
from assent._device.joining.finish import FinishSelling, PairedWallet, finish_wallet
from assent._device.joining.owner import Owner
from assent._device.joining.prepare import back_up_seed, begin_setup, device_name, open_device, setup_datadir
from assent._device.joining.second_coordinator import CoordinatorOffer
from assent._device.joining.treasurer import await_wallet
from assent.events import Progress as Report
from cluster.errors import UsageError
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.pairing import Done, check_name, check_network
from cluster.features.pairing.protocol.participant import NameTaken
from cluster.features.pairing.protocol.plan import CheckedPlan
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import check_endpoint
from cluster.process.config import read_config
from taproot import Network

__all__ = ["JoinOptions", "join_wallet"]

SUGGESTED_NAMES = ("phone", "offline", "laptop", "office", "spare")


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

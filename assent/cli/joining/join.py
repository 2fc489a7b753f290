"""`assent join`: take part in the wallet that another device began."""

from __future__ import annotations

from dataclasses import replace as replace_setting

import click
from msgspec.structs import replace

from assent._device.joining.device import Device
from assent._device.joining.finish import finished
from assent._device.joining.progress import Progress, forget, keep, kept
from assent._device.joining.treasurer import give_wallet
from assent.cli.call import NETWORKS, Call, common, passphrase_options
from assent.cli.joining.commands import (
    alone,
    asked_name,
    device_here,
    device_name,
    give_address,
    need_terminal,
    on_paper,
    place_here,
)
from assent.cli.joining.pairing import Pairing, connected, look
from cluster.errors import ConfigError, UsageError
from cluster.joining.invitation import Invitation
from cluster.joining.messages import Heard
from cluster.joining.participant import NameTaken, Participant
from cluster.joining.plan import Read
from cluster.joining.planning import TREASURER
from cluster.process.config import read_config
from cluster.settings.files import profile_of_text
from cluster.storage.datadir import DataDir
from cluster.transport import check_endpoint
from cluster.transport.pairing import PairingConnection

__all__ = ["join"]

NAMES = ("phone", "offline", "laptop", "office", "spare")
"""What is proposed: the first that nobody has."""


@click.command()
@common
@passphrase_options
@click.option(
    "--treasurer", is_flag=True, help="This is a treasurer's device: it says yes or no, and has no share."
)
@click.option(
    "--kdf-memory", type=int, help="MiB for the passphrase's key derivation (default 256, at least 19)."
)
@click.option(
    "--socks",
    default="",
    metavar="HOST:PORT",
    help="The SOCKS5 proxy that reaches an onion service, if it is not Tor's own at 127.0.0.1:9050.",
)
@click.argument("invitation", default="")
def join(call: Call, *, treasurer: bool, kdf_memory: int | None, socks: str, invitation: str) -> None:
    """Join the wallet that `assent start` began on another device; without INVITATION it is asked for.

    Interrupted anywhere, the same command goes on.
    """
    need_terminal()
    if socks:
        check_endpoint(f"tcp://{socks}")
    place, invited, found = _invited(call, invitation, socks)
    click.get_current_context().with_resource(alone(place, "join"))
    if treasurer and place.seed_file.exists() and read_config(place).role == "node":
        raise UsageError(
            "--treasurer: this device was made as a node; leave the option out, or name a new --datadir"
        )
    role = "person" if treasurer else "node"
    name = device_name(place, _free_name(() if found is None else found.names))
    device, progress = device_here(call, place, role, name, kdf_memory, (TREASURER,) if treasurer else ())
    if socks:
        device.settle(lambda config: replace_setting(config, socks=socks))
    progress = on_paper(call, device, progress)
    if str(invited) != progress.invitation and progress.agreed is None:
        progress = replace(progress, invitation=str(invited))
        keep(place, role, progress)
    read = _agreed(call, device, progress)
    if device.role == "person":
        give_wallet(call, device, read)
    else:
        give_address(call, device, finished(call, device, read, proposes=False))
    forget(place, role)


def _invited(call: Call, text: str, socks: str) -> tuple[DataDir, Invitation, Heard | None]:
    """Where this device lives, and who invites it: looked at before anything is asked or made."""
    for network in NETWORKS if call.network is None else (call.network,):
        datadir = DataDir.locate(call.datadir, network)
        progress = kept(datadir, "node", Progress)
        if progress is not None and datadir.seed_file.exists():
            text = text or progress.invitation or _asked_for()
            return datadir, Invitation.read(text), None
    invitation = Invitation.read(text or _asked_for())
    with connected(invitation, socks=socks) as line:
        found = look(line, invitation)
    if found.network not in NETWORKS or call.network not in {None, found.network}:
        raise ConfigError(f"the wallet there is on {found.network}")
    if found.network == "mainnet":
        raise ConfigError("mainnet means real money, and this is young: take signet, testnet4 or regtest")
    call.output.talk(
        f"{found.names[0] if found.names else 'a device'} invites this one to a wallet on {found.network}"
    )
    return place_here(call, found.network), invitation, found


def _asked_for() -> str:
    text: str = click.prompt("The invitation that the first device shows", err=True)
    return text


def _agreed(call: Call, device: Device, progress: Progress) -> Read:
    """The plan that all owners agreed to, on this disk; the first device knows that it is."""
    invitation = Invitation.read(progress.invitation)
    with connected(invitation, socks=read_config(device.datadir).socks) as line:
        if progress.accepted and progress.agreed is not None:
            seat = Participant.again(invitation.meeting, device.me, profile_of_text, progress.agreed)
            assert seat.read is not None
            seat.kept = True
            device.moved(invitation.endpoint, seat.read)
            Pairing(call, device, line, seat, progress).tell()
            return seat.read
        pairing = _seated(call, device, line, progress)
        read = pairing.agree()
        device.moved(invitation.endpoint, read)
        pairing.tell()
    return read


def _seated(call: Call, device: Device, line: PairingConnection, progress: Progress) -> Pairing:
    """A place at the table, under another name if a device took this one while the sheet was written."""
    if progress.agreed is None and device.part().name != device.name:
        device.rename(device.name)  # it was interrupted between its two files
    while True:
        pairing = Pairing.of(call, device, line, progress)
        try:
            pairing.sit()
        except NameTaken as taken:
            if progress.agreed is not None:
                raise
            call.output.talk(f"{taken}, and write it on the paper; the 24 words stay good")
            device.rename(asked_name(_free_name(taken.names)))
        else:
            return pairing


def _free_name(taken: tuple[str, ...]) -> str:
    return next((name for name in NAMES if name not in taken), "")

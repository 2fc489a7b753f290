"""`assent start`: begin a wallet on this device, and invite the others."""

from __future__ import annotations

import os
import time
from dataclasses import dataclass

import click
from msgspec.structs import replace

from assent._device.joining.device import Device, clear_half_made, name_beside
from assent._device.joining.finish import finished
from assent._device.joining.progress import PROGRESS_VERSION, Invited, Progress, forget, keep, kept
from assent._device.joining.ready import ready_profiles
from assent._device.phone_link import link_of
from assent.cli.call import Call, common, passphrase_options
from assent.cli.joining.commands import (
    alone,
    device_here,
    device_name,
    give_address,
    need_terminal,
    on_paper,
    place_here,
)
from assent.cli.joining.pairing import Pairing, connected, own_end
from assent.cli.joining.pairing_server import pairing_server_process
from assent.cli.joining.phone_options import PhoneOptions, phone_options
from cluster.errors import ConfigError, UsageError
from cluster.joining.invitation import SECRET_BYTES, Invitation
from cluster.joining.messages import MAX_DEVICES
from cluster.joining.participant import Participant
from cluster.joining.plan import LEAST_THRESHOLD, ONE_OWNER, Read
from cluster.joining.planning import COMPANY, LEAST_TREASURERS, SET_UPS, PairingSetup
from cluster.process.config import BESIDE, read_config
from cluster.process.gateway_config import host_of
from cluster.roster.roster import NAME
from cluster.settings.files import profile_of_text
from cluster.state_store.config import is_loopback
from cluster.storage.datadir import DataDir
from cluster.transport import check_endpoint, is_onion
from cluster.transport.own_address import own_address
from cluster.wallets.backup import qr_text

__all__ = ["start"]

PORT = 7711
LIFE_MS = 24 * 3600 * 1000
WALLET = "savings"

MOST_NAME = 31 - len(name_beside("", "coordinator"))


@dataclass(frozen=True, slots=True)
class _Wish:
    """What the options say; what is empty is asked for, or stays as it was."""

    set_up: str
    wallet: str
    devices: int
    threshold: int
    treasurers: int
    listen: str
    bind: str
    offline: tuple[str, ...] = ()

    @property
    def says_something(self) -> bool:
        """Whether an option was given at all."""
        return self != _Wish("", "", 0, 0, 0, "", "")


@click.command()
@common
@passphrase_options
@click.option(
    "--set-up",
    type=click.Choice(list(SET_UPS)),
    help=f"Whose devices they are, and so which policies they get (default: {ONE_OWNER}).",
)
@click.option("--wallet", default="", help=f"What the wallet is called (default: {WALLET}).")
@click.option("--devices", type=click.IntRange(2, MAX_DEVICES), help="How many devices sign.")
@click.option("--threshold", type=click.IntRange(LEAST_THRESHOLD), help="How many must agree.")
@click.option("--treasurers", type=click.IntRange(LEAST_TREASURERS), help="company: how many there are.")
@click.option(
    "--listen",
    default="",
    metavar="HOST:PORT",
    help="Where the other devices reach this one, now and later (default: this machine's address).",
)
@click.option("--bind", default="", help="Where to listen, if not there: tcp://0.0.0.0:7711 behind a router.")
@click.option(
    "--offline", multiple=True, metavar="NAME", help="A device without network will join under this name."
)
@phone_options
@click.option(
    "--kdf-memory", type=int, help="MiB for the passphrase's key derivation (default 256, at least 19)."
)
def start(
    call: Call,
    *,
    set_up: str | None,
    wallet: str,
    devices: int | None,
    threshold: int | None,
    treasurers: int | None,
    listen: str,
    bind: str,
    offline: tuple[str, ...],
    phones: PhoneOptions,
    kdf_memory: int | None,
) -> None:
    """Begin a wallet on this device, and invite the others (`assent join`).

    Interrupted anywhere, the same command goes on; with another option it begins anew with that, while nobody has
    agreed yet.
    """
    network = call.network or "regtest"
    need_terminal()
    wish = _Wish(set_up or "", wallet, devices or 0, threshold or 0, treasurers or 0, listen, bind, offline)
    _check(network, wish)
    gateway = phones.config(network)
    place = place_here(call, network)
    click.get_current_context().with_resource(alone(place, "start"))
    name = device_name(place, "home", MOST_NAME)
    table = place.beside("coordinator")
    invited = kept(table, "coordinator", Invited)
    if invited is None or (invited.kept is None and wish.says_something):
        invited = _asked(wish, invited)
    device, progress = device_here(call, place, "node", name, kdf_memory)
    invited, progress = _in_step(invited, progress, device)
    if not table.path.exists():
        table.create()
    keep(table, "coordinator", invited)
    progress = on_paper(call, device, progress)
    gateway = gateway or (read_config(table).door if table.config_file.exists() else None)
    _make_others(
        device, Invitation.read(invited.invitation), invited.bind, is_agreed=progress.agreed is not None
    )
    if gateway is not None:
        device.let_phones_in(gateway)
    _to_the_address(call, device, invited, progress)


def _to_the_address(call: Call, device: Device, invited: Invited, progress: Progress) -> None:
    """The meeting, as far as it is not over, and then the key."""
    if invited.all_know:
        assert progress.agreed is not None
        read = Participant.again(b"", device.me, profile_of_text, progress.agreed).read
        assert read is not None
    else:
        read = _met(call, device, invited, progress)
    if is_onion(Invitation.read(invited.invitation).endpoint):
        device.moved(own_end(invited), read, "client")  # not out into the world and back
    made = finished(call, device, read, proposes=True)
    give_address(call, device, made)
    forget(device.datadir, "node")
    forget(device.datadir_of("coordinator"), "coordinator")


def _check(network: str, wish: _Wish) -> None:
    """Everything that can be wrong with the options, before anything is asked."""
    if network == "mainnet":
        raise ConfigError("mainnet means real money, and this is young: take signet, testnet4 or regtest")
    if wish.wallet and not NAME.fullmatch(wish.wallet):
        raise UsageError("--wallet: a-z, 0-9 and -, starts with a letter or digit, at most 31")
    if not all(map(NAME.fullmatch, wish.offline)):
        raise UsageError("--offline: a name is a-z, 0-9 and -, starts with a letter or digit, at most 31")
    if wish.listen:
        check_endpoint(f"tcp://{wish.listen}")
    if wish.bind:
        check_endpoint(wish.bind, listen=True)
    if wish.treasurers and wish.set_up != COMPANY:
        raise UsageError(f"--treasurers is for --set-up {COMPANY}")


def _treasurers(wish: _Wish, before: Invited | None, nodes: int) -> int:
    known = wish.treasurers or (before.people if before else 0)
    question = "How many treasurers, each with a device of their own"
    return known or _number(question, LEAST_TREASURERS, LEAST_TREASURERS, MAX_DEVICES - nodes)


def _asked(wish: _Wish, before: Invited | None) -> Invited:
    """What the owner wants: how many devices, and how many must agree; `before` is what they wanted last time."""
    set_up = wish.set_up or (before.set_up if before else ONE_OWNER)
    is_company = set_up == COMPANY
    nodes = (
        wish.devices
        or (before.nodes if before else 0)
        or _number(
            "How many devices that sign" if is_company else "How many devices in all",
            5 if is_company else 3,
            2,
            MAX_DEVICES - LEAST_TREASURERS * is_company,
        )
    )
    threshold = wish.threshold or (
        _number("How many must agree to a payment", nodes // 2 + 1, LEAST_THRESHOLD, nodes)
        if before is None or before.threshold > nodes
        else before.threshold
    )
    people = _treasurers(wish, before, nodes) if is_company else 0
    if threshold > nodes or nodes + people > MAX_DEVICES:
        raise UsageError(
            f"{threshold} of {nodes} devices and {people} treasurers: at most {MAX_DEVICES} in all"
        )
    where = wish.listen or (
        Invitation.read(before.invitation).where if before else f"{own_address() or '127.0.0.1'}:{PORT}"
    )
    return Invited(
        version=PROGRESS_VERSION,
        invitation=str(Invitation(where, os.urandom(SECRET_BYTES))),
        bind=wish.bind or (before.bind if before else ""),
        set_up=set_up,
        wallet=wish.wallet or (before.wallet if before else WALLET),
        threshold=threshold,
        nodes=nodes,
        people=people,
        ends_at_ms=_now_ms() + LIFE_MS,
        host=bytes(32),
        offline=wish.offline or (before.offline if before else ()),
    )


def _number(question: str, default: int, least: int, most: int) -> int:
    number: int = click.prompt(question, default=default, type=click.IntRange(least, most), err=True)
    return number


def _make_others(device: Device, invitation: Invitation, bind: str, *, is_agreed: bool) -> None:
    """The coordinator and the client of this device, as far as they are not there yet.

    Before owners have agreed nobody knows them, so one with another address is made anew.
    """
    for role in BESIDE:
        place, listens = device.datadir_of(role), role == "coordinator"
        wanted = (invitation.endpoint, bind) if listens else ("", "")
        if place.seed_file.exists():
            device.check_own(role)
            if is_agreed or (device.part(role).endpoint, read_config(place).bind) == wanted:
                continue
            place.seed_file.unlink()
        clear_half_made(place)
        device.make(role, listen=wanted[0], bind=wanted[1])


def _in_step(invited: Invited, progress: Progress, device: Device) -> tuple[Invited, Progress]:
    """What was begun before an interruption goes on only if the table and this device both know of it."""
    if progress.agreed is None or invited.kept is None:
        invited, progress = replace(invited, kept=None), replace(progress, agreed=None)
        if not progress.invitation or invited.ends_at_ms <= _now_ms():
            where = Invitation.read(invited.invitation).where
            fresh = str(Invitation(where, os.urandom(SECRET_BYTES)))
            invited = replace(invited, invitation=fresh, ends_at_ms=_now_ms() + LIFE_MS)
    progress = replace(progress, invitation=invited.invitation)
    return replace(invited, host=device.me.part.identity), progress


def _met(call: Call, device: Device, invited: Invited, progress: Progress) -> Read:
    """The plan that all owners agreed to, once every device has it."""
    invitation = Invitation.read(invited.invitation)
    begun = PairingSetup(
        invited.wish, invited.nodes, invited.people, tuple(map(device.part, BESIDE)), ready_profiles()
    )
    with pairing_server_process(device.datadir) as watch, connected(invitation, own_end(invited)) as line:
        pairing = Pairing.of(call, device, line, progress, watch, begun)
        pairing.sit()
        _invite(call, device.datadir, invited)
        read = pairing.agree()
        pairing.await_others()
    return read


def _invite(call: Call, datadir: DataDir, invited: Invited) -> None:
    others = "each other device" if invited.nodes + invited.people > 2 else "the other device"
    call.output.talk(f"\nOn {others}, within 24 hours:\n\n    assent join {invited.invitation}\n")
    call.output.talk(qr_text(f"assent:{invited.invitation}"))
    gateway = read_config(datadir.beside("coordinator")).door
    if gateway is not None:
        link = link_of(gateway, Invitation.read(invited.invitation))
        call.output.talk(f"A phone joins by this link instead, with its camera or typed:\n\n    {link}\n")
        call.output.talk(qr_text(link))
        if is_loopback(host_of(gateway.where)):
            call.output.talk("It is of this machine alone. --door HOST:PORT names one that phones reach.\n")
    if invited.offline:
        call.output.talk(
            f"For {', '.join(invited.offline)}, in a second terminal here: assent offline export\n"
        )
    if invited.people:
        call.output.talk("A treasurer's device joins with --treasurer.\n")
    if "/127.0.0.1:" in f"/{invited.invitation}":
        call.output.talk(
            "This address is of this machine alone. --listen HOST:PORT names one that the others reach.\n"
        )


def _now_ms() -> int:
    return time.time_ns() // 1_000_000

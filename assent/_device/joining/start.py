"""The workflow of `assent start`: set up the first device of a wallet and invite the others."""

from __future__ import annotations

import dataclasses
import os
import time
from pathlib import Path

from msgspec.structs import replace

from assent._device.directory.datadir import clear_half_made
from assent._device.directory.setup_progress import (
    PROGRESS_VERSION,
    Invited,
    Progress,
    delete_progress,
    load_progress,
    store_progress,
)
from assent._device.joining.device import Device, name_beside
from assent._device.joining.driver import Driver, begin_pairing, connect, local_endpoint
from assent._device.joining.finish import FinishSelling, PairedWallet, finish_wallet
from assent._device.joining.owner import Invite, Owner
from assent._device.joining.prepare import back_up_seed, begin_setup, device_name, open_device, setup_datadir
from assent._device.joining.server import server_process
from assent._device.joining.wallet_options import (
    WalletOptions,
    choose_counts,
    choose_rescue_address,
    for_seller,
    not_for_seller,
    offer_tiers,
    tiers_of,
)
from assent._device.phone.link import code_of, links_of
from assent._device.policies.ready import built_in_policy_texts
from assent._device.policies.rescue_address import delete_rescue, load_rescue, store_rescue
from assent._device.policies.tiers import load_tiers, store_tiers
from assent.events import Progress as Report
from cluster.errors import ConfigError, UsageError
from cluster.features.pairing.protocol.invitation import SECRET_BYTES, Invitation
from cluster.features.pairing.protocol.pairing import MAX_NAME
from cluster.features.pairing.protocol.plan import ONE_OWNER, CheckedPlan
from cluster.features.pairing.protocol.planning import COMPANY, PairingSetup, RequestedWallet
from cluster.features.pairing.protocol.set_ups import SELLER
from cluster.features.pairing.protocol.tiers import DEVICES, THRESHOLD, TIERS, Tiers
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import is_onion
from cluster.io.transport.own_address import own_address
from cluster.process.settings.config import COMPANION_ROLES, read_config
from cluster.process.settings.gateway_config import GatewayConfig, listening

__all__ = ["DEFAULT_PORT", "DEFAULT_WALLET", "start_wallet"]


DEFAULT_PORT = 7711
DEFAULT_WALLET = "savings"
INVITATION_LIFE_MS = 24 * 3600 * 1000

_MAX_FIRST_NAME = MAX_NAME - len(name_beside("", "coordinator"))


def start_wallet(
    root: Path | None,
    network: str,
    options: WalletOptions,
    owner: Owner,
    report: Report,
    finish_selling: FinishSelling,
    *,
    gateway: GatewayConfig | None = None,
    kdf_memory_mib: int | None = None,
) -> PairedWallet:
    """Run `assent start`: set up this device, pair it with the other devices, and create the wallet.

    Pass `gateway`, the settings of the server that phones connect to, to let phones join.
    Raise TiersChosen if the owner asks for the tiers at a prompt; the next call's owner should answer with its `name`.

    Call again to resume after an interruption. `options` can be changed on such a call, unless an owner has
    already approved the pairing.
    """
    options.check(network)
    datadir = setup_datadir(root, network)
    with begin_setup(datadir, "start", owner):
        name = device_name(datadir, owner, "home", _MAX_FIRST_NAME)
        coordinator = datadir.beside("coordinator")
        invited = earlier = load_progress(coordinator, "coordinator", Invited)
        if invited is None or (invited.kept is None and options != WalletOptions()):
            counted = options if earlier or options.set_up else offer_tiers(options, name, owner)
            invited = _new_invitation(counted, invited, owner)
        if invited.set_up == SELLER and gateway is not None and invited.kept is None:
            raise not_for_seller()
        _check_ports(invited, gateway)
        tiers = tiers_of(options, invited, name, load_tiers(coordinator) if earlier else None, owner)
        wish = invited.wish(
            choose_rescue_address(options, coordinator, owner, is_resumed=earlier is not None), tiers
        )
        device, progress = open_device(datadir, owner, "node", name, kdf_memory_mib)
        invited, progress = _reconcile(invited, progress, device)
        _store_request(coordinator, invited, wish)
        progress = back_up_seed(device, progress, owner)
        gateway = gateway or (read_config(coordinator).door if exists(coordinator.config_file) else None)
        _make_other_parties(device, invited, is_approved=progress.agreed is not None)
        if gateway is not None:
            device.let_phones_in(gateway)
        plan = _pair(device, invited, wish, progress, owner, report)
        if is_onion(Invitation.read(invited.invitation).endpoint):
            # Reach the local coordinator without Tor.
            device.moved(local_endpoint(invited), plan.roster.coordinators[0], "client")
        if plan.sells:
            wallet = finish_selling(device, plan, Invitation.read(invited.invitation), True)
        else:
            wallet = finish_wallet(device, plan, report, proposes=True)
        delete_progress(datadir, "node")
        delete_progress(coordinator, "coordinator")
        delete_rescue(coordinator)
        store_tiers(coordinator, None)
    second_host = "" if gateway is None else plan.second_host
    return dataclasses.replace(wallet, set_up=invited.set_up, second_host=second_host)


def _store_request(coordinator: DataDir, invited: Invited, wish: RequestedWallet) -> None:
    """Store what the pairing server must plan. Raise UsageError if the rescue address contradicts an approved plan."""
    if invited.kept is not None and wish.rescue != load_rescue(coordinator):
        raise UsageError(
            "this wallet is already approved with another rescue address or none; finish it without --rescue-to, "
            "or start again in a new --datadir",
            code="conflicting-options",
        )
    if not exists(coordinator.path):
        coordinator.create()
    store_rescue(coordinator, wish.rescue)
    store_tiers(coordinator, wish.tiers)
    store_progress(coordinator, "coordinator", invited)


def _check_ports(invited: Invited, gateway: GatewayConfig | None) -> None:
    """Refuse a gateway on the port for computers, before the owner has written down a seed phrase."""
    port = local_endpoint(invited).rpartition(":")[2]
    if gateway is not None and any(str(listening(listen)[1]) == port for listen in gateway.listeners):
        raise ConfigError(
            f"phones and the other computers cannot share port {port}; give the phones another one, or change --listen",
            code="cannot-listen",
        )


def _new_invitation(options: WalletOptions, earlier: Invited | None, owner: Owner) -> Invited:
    """Create an invitation for other devices to join, together with the new wallet's settings.

    Settings missing from `options` are taken from `earlier` (an interrupted run), or else the owner is
    prompted.
    """
    set_up = options.set_up or (earlier.set_up if earlier else ONE_OWNER)
    offline = options.offline or (earlier.offline if earlier else ())
    if set_up == TIERS:
        offline = offline or (Tiers().signer,)
        dataclasses.replace(options, offline=offline).check_tiers()
        options = dataclasses.replace(options, devices=DEVICES, threshold=THRESHOLD)
    elif set_up == SELLER:
        options = for_seller(dataclasses.replace(options, offline=offline), earlier, owner)
    nodes, threshold, treasurers = choose_counts(options, earlier, owner, is_company=set_up == COMPANY)
    where = options.listen or (
        Invitation.read(earlier.invitation).where
        if earlier
        else f"{own_address() or '127.0.0.1'}:{DEFAULT_PORT}"
    )
    return Invited(
        version=PROGRESS_VERSION,
        invitation=str(Invitation(where, os.urandom(SECRET_BYTES))),
        bind=options.bind or (earlier.bind if earlier else ""),
        set_up=set_up,
        wallet=options.wallet or (earlier.wallet if earlier else DEFAULT_WALLET),
        threshold=threshold,
        nodes=nodes,
        people=treasurers,
        ends_at_ms=_now_ms() + INVITATION_LIFE_MS,
        host=bytes(32),
        offline=offline,
    )


def _reconcile(invited: Invited, progress: Progress, device: Device) -> tuple[Invited, Progress]:
    """Bring the two progress files of `assent start` into agreement, and return their updated contents.

    `invited` is the pairing server's file and `progress` is this device's. If both record an owner's approval,
    the pairing resumes. Otherwise it starts over. A new invitation is then made if the old one has expired or
    is not in `progress`.
    """
    if progress.agreed is None or invited.kept is None:
        invited, progress = replace(invited, kept=None), replace(progress, agreed=None)
        if not progress.invitation or invited.ends_at_ms <= _now_ms():
            fresh = Invitation(Invitation.read(invited.invitation).where, os.urandom(SECRET_BYTES))
            invited = replace(invited, invitation=str(fresh), ends_at_ms=_now_ms() + INVITATION_LIFE_MS)
    return replace(invited, host=device.me.part.identity), replace(progress, invitation=invited.invitation)


def _make_other_parties(device: Device, invited: Invited, *, is_approved: bool) -> None:
    """Create the data directories of the coordinator and client that run on this device, if they are missing.

    If the coordinator's address has changed, its directory is recreated, but only before the pairing is
    approved. Until then, no other device has stored the coordinator's details.
    """
    for role in COMPANION_ROLES:
        datadir = device.datadir_of(role)
        listen, bind = (
            (Invitation.read(invited.invitation).endpoint, invited.bind)
            if role == "coordinator"
            else ("", "")
        )
        if exists(datadir.seed_file):
            device.check_own(role)
            if is_approved or (device.part(role).endpoint, read_config(datadir).bind) == (listen, bind):
                continue
            datadir.seed_file.unlink()
        clear_half_made(datadir)
        device.make(role, listen=listen, bind=bind)


def _pair(
    device: Device, invited: Invited, wish: RequestedWallet, progress: Progress, owner: Owner, report: Report
) -> CheckedPlan:
    """Run the pairing server and pair this device, until every device has stored the approved plan. Return the plan."""
    own_parties = tuple(map(device.part, COMPANION_ROLES))
    setup = PairingSetup(wish, invited.nodes, invited.people, own_parties, built_in_policy_texts())
    pairing = begin_pairing(device, progress, setup)
    if invited.all_know:
        assert (
            pairing.participant.read is not None
        )  # `_reconcile` keeps the server's record only with an approval
        return pairing.participant.read
    invite = _invite(device.datadir, invited)
    coordinator_keys = device.seed_of("coordinator").keys(device.datadir.network)
    with (
        server_process(device.datadir, coordinator_keys) as check_server,
        connect(invite.invitation, local_endpoint(invited)) as connection,
    ):
        driver = Driver(device, connection, owner, report, lambda: owner.show_invite(invite), check_server)
        return driver.run(pairing).plan


def _invite(datadir: DataDir, invited: Invited) -> Invite:
    invitation, coordinator = Invitation.read(invited.invitation), datadir.beside("coordinator")
    gateway = read_config(coordinator).door
    links = [] if gateway is None else links_of(gateway, coordinator)
    codes = (code_of(dataclasses.replace(link, invitation=invitation), datadir.network) for link in links)
    return Invite(
        invitation,
        other_devices=invited.nodes + invited.people - 1,
        has_treasurers=invited.people > 0,
        air_gapped=invited.offline,
        phone_codes=tuple(codes),
        valid_ms=invited.ends_at_ms - _now_ms(),
    )


def _now_ms() -> int:
    return time.time_ns() // 1_000_000

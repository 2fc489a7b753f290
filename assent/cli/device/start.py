"""`assent start`: create a wallet on this device and invite the others."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import click

from assent._device.joining.prepare import setup_datadir
from assent._device.joining.relay import air_gapped_names
from assent._device.joining.start import DEFAULT_PORT, DEFAULT_WALLET, start_wallet
from assent._device.joining.tiers import TiersChosen
from assent._device.joining.wallet_options import WalletOptions, not_for_seller
from assent._device.phone.access import stored_gateway
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.options import kdf_memory_option
from assent.cli.device.selling import selling
from assent.cli.drive.folder_relay import out_option
from assent.cli.joining.answers import chain_option, name_option, show_result
from assent.cli.joining.phone_options import PhoneOptions, phone_options
from assent.cli.joining.terminal_owner import TerminalOwner
from assent.cli.joining.through_folder import FolderOwner
from assent.cli.notify import offer_notifications
from cluster.errors import UsageError
from cluster.features.pairing.protocol.messages import MAX_DEVICES
from cluster.features.pairing.protocol.plan import LEAST_THRESHOLD, ONE_OWNER
from cluster.features.pairing.protocol.planning import LEAST_TREASURERS, SET_UPS
from cluster.features.pairing.protocol.set_ups import SELLER
from cluster.features.pairing.protocol.tiers import TIERS

__all__ = ["start"]


@click.command()
@common
@passphrase_options
@click.option(
    "--set-up",
    type=click.Choice(list(SET_UPS)),
    help=(
        "Who owns the devices: one person (solo), one person whose largest payments need an air-gapped signer "
        "(tiers), a couple, a company, a shop, or a seller of web pages, who also gets a channel wallet and a "
        f"receiver. This selects each device's built-in policy (default: {ONE_OWNER})."
    ),
)
@click.option("--wallet", default="", metavar="NAME", help=f"Name of the wallet (default: {DEFAULT_WALLET}).")
@click.option(
    "--devices",
    type=click.IntRange(2, MAX_DEVICES),
    help="Number of devices that hold a key share, including this one (default: ask).",
)
@click.option(
    "--threshold",
    type=click.IntRange(LEAST_THRESHOLD),
    help="Number of devices needed to sign a payment (default: ask).",
)
@click.option(
    "--treasurers",
    type=click.IntRange(LEAST_TREASURERS),
    help="With --set-up company: number of treasurers, who approve payments but hold no key share "
    "(default: ask; three are recommended).",
)
@click.option(
    "--rescue-to",
    default="",
    metavar="ADDRESS",
    help=(
        "Address of another wallet, to which `assent rescue` can sweep all coins, or `none` (default: ask; "
        "on a test network, none if --devices and --threshold are given)."
    ),
)
@click.option(
    "--listen",
    default="",
    metavar="HOST:PORT",
    help="Address at which the other devices reach this one, during and after set-up "
    f"(default: this machine's address, port {DEFAULT_PORT}).",
)
@click.option(
    "--bind",
    default="",
    metavar="ENDPOINT",
    help=(
        "Local address to listen on, such as tcp://0.0.0.0:7711. Needed only if it differs from the "
        "public address given with --listen, for example behind a router."
    ),
)
@click.option(
    "--offline",
    multiple=True,
    metavar="NAME",
    help="Name of an air-gapped signer that will join. Can be repeated.",
)
@click.option(
    "--small-up-to",
    default="",
    metavar="AMOUNT",
    help="With --set-up tiers: the most that a computer signs without asking, such as 200000sat (default: ask).",
)
@click.option(
    "--offline-above",
    default="",
    metavar="AMOUNT",
    help="With --set-up tiers: above this the air-gapped signer must sign, such as 0.1btc (default: ask).",
)
@name_option
@chain_option
@out_option
@phone_options
@kdf_memory_option
def start(
    call: Call,
    *,
    set_up: str | None,
    wallet: str,
    devices: int | None,
    threshold: int | None,
    treasurers: int | None,
    rescue_to: str,
    listen: str,
    bind: str,
    offline: tuple[str, ...],
    small_up_to: str,
    offline_above: str,
    name: str,
    chain: str,
    out: Path | None,
    phones: PhoneOptions,
    kdf_memory: int | None,
) -> None:
    """Create a wallet on this device and invite the other devices.

    The command shows an invitation. Run `assent join` with that invitation on each other device.

    With --phone, it asks whether phones use the Android app or the web page and how they reach this machine, and shows
    a QR code for them. --app chooses the app without questions. Install the app from a machine that holds no share. It
    has never run on a real phone.

    On mainnet, the owner of each device must first type that the software is unaudited. No option skips that.

    If this command is interrupted, run it again to resume. You can also rerun it with different options, as
    long as no owner has approved the wallet yet.

    \b
    Examples:
      assent start
      assent start --set-up tiers --app --network signet
      assent start --set-up seller --name home --chain http://127.0.0.1:8332
      assent start --network mainnet --rescue-to bc1q...
    """
    options = WalletOptions(
        set_up or "", wallet, devices or 0, threshold or 0, treasurers or 0, listen, bind, offline, rescue_to,
        small_up_to, offline_above,
    )  # fmt: skip
    try:
        _start(call, options, out, phones, kdf_memory, name, chain)
    except TiersChosen as chosen:
        has_phone = phones.wanted or click.confirm("Is one of the devices a phone?", default=True, err=True)
        if out is None:
            folder = click.prompt(
                "Folder of the USB stick for the air-gapped signer", default="none", err=True
            )
            out = None if folder == "none" else Path(folder).expanduser()
        _start(
            call,
            replace(options, set_up=TIERS),
            out,
            replace(phones, wanted=has_phone),
            kdf_memory,
            chosen.name,
            chain,
        )


def _start(
    call: Call,
    options: WalletOptions,
    out: Path | None,
    phones: PhoneOptions,
    kdf_memory: int | None,
    name: str,
    chain: str,
) -> None:
    network, owner = call.network or "regtest", TerminalOwner(call, name)
    options.check(network)  # before the phone options, which may prompt
    if options.set_up == SELLER and phones.wanted:
        raise not_for_seller()
    datadir = setup_datadir(call.datadir, network)
    carrier = None if out is None else FolderOwner(call, datadir, out, name)
    if carrier and not (options.offline or options.set_up == TIERS or air_gapped_names(datadir)):
        raise UsageError("--out is for an air-gapped signer; name it with --offline", code="missing-option")
    gateway = phones.choose(call.output, network, stored_gateway(datadir.beside("coordinator")))
    report = (carrier or call.output).report
    with carrier.relay if carrier else nullcontext():
        result = start_wallet(
            call.datadir,
            network,
            options,
            carrier or owner,
            report,
            selling(call, chain),
            gateway=gateway,
            kdf_memory_mib=kdf_memory,
        )
    if result.channels:
        return
    show_result(call, result, chain)
    if carrier:
        carrier.finish()
    offer_notifications(call, result.datadir)
    if result.set_up == "shop":
        from assent.cli.device.till import offer_till

        offer_till(call, result.datadir)

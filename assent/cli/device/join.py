"""`assent join`: add this device to the wallet that another device started."""

from __future__ import annotations

from functools import partial

import click

from assent._device.directory.setup_progress import Progress, load_progress
from assent._device.joining.join import JoinOptions, join_wallet
from assent._device.members.entering import EnterOptions
from assent.cli.common.call import NETWORKS, Call, common, passphrase_options
from assent.cli.common.options import kdf_memory_option
from assent.cli.device.selling import selling
from assent.cli.joining.answers import chain_option, name_option, show_result
from assent.cli.joining.entering import enter, show_again
from assent.cli.joining.phone_options import PhoneOptions, phone_options
from assent.cli.joining.terminal_owner import TerminalOwner
from assent.cli.notify import offer_notifications
from cluster.errors import UsageError
from cluster.features.pairing.protocol.admission.invitation import MemberInvitation
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir

__all__ = ["join"]


@click.command()
@common
@passphrase_options
@click.option(
    "--treasurer",
    is_flag=True,
    help="Join as a treasurer, who approves or rejects payments but holds no key share.",
)
@kdf_memory_option
@click.option(
    "--socks",
    default="",
    metavar="HOST:PORT",
    help="SOCKS5 proxy to use if the invitation has a .onion address (default: Tor at 127.0.0.1:9050).",
)
@click.option(
    "--listen",
    default="",
    metavar="HOST:PORT",
    help=(
        "For a new wallet: offer to run its second coordinator at this address, or `none` if this computer does not "
        "stay on (default: offer it if the first device is another computer on the local network or VPN)."
    ),
)
@click.option(
    "--bind",
    default="",
    metavar="ADDRESS:PORT",
    help="For a new coordinator: the local address to listen at, if it differs from the public one (NAT).",
)
@name_option
@chain_option
@phone_options
@click.argument("invitation", default="")
def join(
    call: Call,
    *,
    treasurer: bool,
    kdf_memory: int | None,
    socks: str,
    listen: str,
    bind: str,
    name: str,
    chain: str,
    phones: PhoneOptions,
    invitation: str,
) -> None:
    """Add this device to a wallet that another device is creating, or to a running cluster.

    INVITATION is the text that `assent start` or `assent member add` shows on that device; you are prompted if you omit
    it. If this command is interrupted, run it again to resume. On a device that waits for the owners to approve it,
    this shows the fingerprint again.

    A device that takes over a coordinator needs --phone or --app to serve phones, as for `assent start`.

    \b
    Examples:
      assent join 192.168.1.20:7711/mdea-vflc-y5sx-gfzp-faqm-s256-u5ox
      assent join --treasurer
    """
    if phones != PhoneOptions() and MemberInvitation.read(invitation) is None:
        raise UsageError(
            "--phone, --app and their options go with the invitation of a new coordinator; give that too",
            code="conflicting-options",
        )
    if not invitation:
        datadirs = [
            DataDir.locate(call.datadir, network)
            for network in ([call.network] if call.network else NETWORKS)
        ]
        if pending := next((datadir for datadir in datadirs if exists(datadir.pending_file)), None):
            show_again(call, pending)
            return
        if not any(load_progress(datadir, "node", Progress) for datadir in datadirs):
            invitation = TerminalOwner(call).invitation()
    bind = bind and f"tcp://{bind.removeprefix('tcp://')}"
    if (to_cluster := MemberInvitation.read(invitation)) is not None:
        if listen:
            raise UsageError(
                "--listen goes with the invitation of `assent start`; give it to `assent member add` instead",
                code="conflicting-options",
            )
        if name or chain:
            raise UsageError(
                "--name and --chain go with the invitation of `assent start`; leave them out",
                code="conflicting-options",
            )
        gateway = None if phones == PhoneOptions() else partial(phones.choose, call.output, has_phones=True)
        enter(call, to_cluster, EnterOptions(call.datadir, call.network, socks, bind, kdf_memory, gateway))
        return
    options = JoinOptions(call.datadir, call.network, invitation, treasurer, socks, kdf_memory, listen, bind)
    wallet = join_wallet(options, TerminalOwner(call, name), call.output.report, selling(call, chain))
    if wallet.channels:
        return
    show_result(call, wallet, chain)
    offer_notifications(call, wallet.datadir)

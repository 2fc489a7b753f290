"""`assent client enable`: pay from a joined computer without the first device's wallet service."""

from __future__ import annotations

import click

from assent._client.client_device import reject_node, reject_viewer
from assent._client.datadir.held_programs import RESUME_ADVICE
from assent._client.keeping import keep_change, may_drive, unlock_store, uses_store
from assent._client.members.roster_stores import known_roster_store
from assent._client.settings.chosen_client import choose_client, serving_client
from assent._client.settings.device_access import DeviceAccess, allow_devices, device_access
from assent._client.takeover.starting import begin
from assent._device.directory.datadir import kdf_cost
from assent._device.newcomers.own_client import enable_client
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.options import kdf_memory_option
from assent.cli.common.prompts import confirmed_by_user
from assent.cli.emergency.standby import standby, take_over
from assent.events import Level
from cluster.devices.client_choice import client_to_choose
from cluster.errors import ConfigError, Refused, UsageError
from cluster.process.party import opened
from cluster.process.settings.config import read_config

__all__ = ["client"]

_WARNING = (
    "From now on this computer would track its own payments, and that cannot be undone. It does not know the first\n"
    "device's --key values or unsent payments, so check `assent history` before you repeat a payment.\n"
    "Paying still needs a running coordinator. If the first device is only switched off, start it instead.\n"
    "This is a second client, outside the promise that a key pays only once. If the first device is lost, run\n"
    "`assent client take-over` on its standby, or `assent recover` (`assent pages survive-a-lost-server`)."
)


# `assent client use` and `assent client allow`: which client a device asks, and what a client lets devices do.


@click.command()
@common
@click.argument("name", required=False)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
def use(call: Call, name: str | None, *, yes: bool) -> None:
    """Show or choose the client whose wallet service this device asks.

    NAME is a client, or the node on whose computer it runs. This device then accepts only the answers of that client
    and its successors. After `assent client take-over` the client is the same, so no device needs this command.

    \b
    Examples:
      assent client use
      assent client use office
    """
    datadir = call.locate("client")
    if (role := read_config(datadir).role) not in {"node", "person"}:
        raise ConfigError(
            f"this device has a {role} of its own; run this command on an approver's device, or on a node without one",
            code="wrong-role",
        )
    roster = known_roster_store(datadir).roster
    if name is not None:
        name = client_to_choose(roster, name)
        call.output.talk(
            f"This device would believe what {name} says about the wallet. One client does not know another's --key\n"
            "values or unsent payments, so check `assent history` before you repeat a payment.",
            Level.WARNING,
        )
        if not (yes or confirmed_by_user(f"Use {name}? Type yes")):
            raise Refused("not confirmed, so nothing was changed", code="not-confirmed")
        choose_client(datadir, name)
    name = serving_client(datadir, roster)
    call.output.give({"client": name}, f"this device asks the wallet service of {name}")


@click.command()
@common
@passphrase_options
@click.argument("access", required=False, type=click.Choice(["reads", "payments"]))
@click.option(
    "--payer", "payers", multiple=True, metavar="NODE", help="Let only these nodes pay. Default: all."
)
def allow(call: Call, access: str | None, payers: tuple[str, ...]) -> None:
    """Show or set what other devices may ask of this client's wallet service.

    With `reads` they only see the wallet. With `payments`, the owners of the wallet's nodes also take addresses, make
    invoices and pay under this client's name. Approvers only ever read. A running service obeys at once.

    \b
    Examples:
      assent client allow payments --payer branch
      assent client allow reads
    """
    datadir = call.locate("client")
    reject_node(datadir)
    if payers and access != "payments":
        raise UsageError("--payer is only for `assent client allow payments`", code="conflicting-options")
    seed = None if access is None else call.unlock(datadir)
    if access is not None and not may_drive(datadir):
        begin(datadir, call.output.report)  # a standby refuses before anything is recorded
    with opened(datadir, "client") as party:
        reject_viewer(party, "answer other devices")
        if seed is None:
            allowed = device_access(party)
        else:
            unlock_store(datadir, party.keys(seed))
            allowed = allow_devices(party, payers, may_act=access == "payments")
            keep_change(party, "only this machine has the new setting so far")
            if (payers or access == "reads") and not uses_store(datadir):
                call.output.talk(
                    "note: this client has no state store, so run this again after a recovery, which forgets it"
                )
    call.output.give(
        {"access": "payments" if allowed.may_act else "reads", "payers": allowed.payers}, _text(allowed)
    )


def _text(allowed: DeviceAccess) -> str:
    if not allowed.may_act:
        return "other devices may only read the wallet"
    payers = "every node" if allowed.payers is None else ", ".join(allowed.payers) or "no node"
    return f"other devices may read the wallet, its nodes may receive, and {payers} may pay"


@click.group(commands=[standby, take_over, use, allow])
def client() -> None:
    """Prepare a standby of the wallet's client, take over on it, or use another client."""


@client.command()
@common
@passphrase_options
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@kdf_memory_option
def enable(call: Call, *, yes: bool, kdf_memory: int | None) -> None:
    """Pay with this computer's own client, as a second client of the wallet.

    A computer that ran `assent join` has a client in the roster, but pays through the first device's wallet service.
    This command switches to its own client. It needs the running node, and refuses while that service answers.
    That client knows none of the first one's payments, keys or tokens; `assent client standby` prepares one that does.

    \b
    Examples:
      assent client enable
    """

    def confirm() -> bool:
        call.output.talk(_WARNING, Level.WARNING)
        return yes or confirmed_by_user("Use this computer's own client? Type yes")

    datadir = call.locate()
    name = enable_client(datadir, confirm, lambda: call.open_seed(datadir), kdf_cost(kdf_memory))
    call.output.talk("to start its wallet service, run `assent stop` and `assent run --background`")
    call.output.talk(RESUME_ADVICE)
    call.output.talk(
        f"Other devices read through it after `assent client use {name}` there, "
        "and pay after `assent client allow payments` here."
    )
    call.output.give({"client": name}, f"this computer pays as {name}")

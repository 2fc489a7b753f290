"""`assent client enable`: pay from a joined computer without the first device's wallet service."""

from __future__ import annotations

import click

from assent._client.datadir.held_programs import RESUME_ADVICE
from assent._device.directory.datadir import kdf_cost
from assent._device.newcomers.own_client import enable_client
from assent.cli.call import Call, common, passphrase_options
from assent.cli.options import kdf_memory_option
from assent.cli.prompts import confirmed_by_user
from assent.cli.serving_client import allow, use
from assent.cli.standby import standby, take_over
from assent.events import Level

__all__ = ["client"]

_WARNING = (
    "From now on this computer would track its own payments, and that cannot be undone. It does not know the first\n"
    "device's --key values or unsent payments, so check `assent history` before you repeat a payment.\n"
    "Paying still needs a running coordinator. If the first device is only switched off, start it instead.\n"
    "This is a second client, outside the promise that a key pays only once. If the first device is lost, run\n"
    "`assent client take-over` on its standby, or `assent recover` (`assent pages survive-a-lost-server`)."
)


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

"""`assent service resume`: let programs use a recovered client, or a successor."""

from __future__ import annotations

import click

from assent._client.addresses.resuming import resume_programs
from assent.cli.call import Call, common
from assent.cli.client import client_datadir
from assent.cli.prompts import confirmed_by_user
from assent.events import Level

__all__ = ["resume"]

_WARNING = (
    "This client knows none of the keys that programs used before it was recovered or replaced.\n"
    "A program that repeats a payment's key pays AGAIN, and one that repeats an address's key gets another address.\n"
    "Before you go on, settle each program's unfinished payments against `assent history`."
)


@click.command()
@common
@click.option("--wallet", default="", help="Wallet name (needed only if there are several).")
@click.option(
    "--next-index",
    type=click.IntRange(0, 2**31 - 1),
    required=True,
    metavar="N",
    help="One more than the highest address index that a program was given, or 0 if none was.",
)
@click.option("--forget-keys", is_flag=True, help="Confirm without a prompt that earlier keys are forgotten.")
def resume(call: Call, *, wallet: str, next_index: int, forget_keys: bool) -> None:
    """Let programs use a wallet again, after this client was recovered or has replaced another.

    Until then, the HTTP API and the Python API give no address and take no payment. Your programs' own records have
    the index of each address; if you are unsure, choose a higher number.

    \b
    Examples:
      assent service resume --next-index 1520
    """

    def confirm() -> bool:
        call.output.talk(_WARNING, Level.WARNING)
        return forget_keys or confirmed_by_user("Will no program repeat an earlier key? Type yes")

    resumed = resume_programs(call.output.report, client_datadir(call), wallet, next_index, confirm)
    if resumed.still_held:
        call.output.talk(
            f"programs still wait for the same command with --wallet {', '.join(resumed.still_held)}"
        )
    text = (
        f"programs may use wallet {resumed.wallet}; new addresses have index {resumed.next_index} or higher"
    )
    call.output.give(resumed, text)

"""`assent offline carry`. Its work is imported only when it runs, since the signer's commands need no wallet."""

from __future__ import annotations

from pathlib import Path

import click

from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.options import air_gapped_option, cosigners_option
from cluster.errors import UsageError


@click.command(short_help="Make a payment's whole round trip (online device).")
@common
@passphrase_options
@click.argument("request", metavar="ID")
@click.option(
    "--out",
    required=True,
    type=click.Path(path_type=Path),
    metavar="FOLDER",
    help="Folder on the drive that you carry to the air-gapped signer and back.",
)
@air_gapped_option
@cosigners_option
def carry(call: Call, *, request: str, out: Path, to: str, others: tuple[str, ...]) -> None:
    """Approve a waiting payment, export it, wait for the air-gapped signer's answer, and finish the payment.

    ID is as for `assent approve`. The request may also be a bump, a cancellation, a rescue or part of a move. The
    command waits until the request ends, and can be interrupted and repeated at any time.

    \b
    Examples:
      assent offline carry 3fa85f64 --out /media/usb
    """
    from assent.cli.offline.carrying import carry_request

    if others and not to:
        raise UsageError("--with needs --to", code="missing-option")
    carry_request(call, request, out, (to, *others) if to else ())

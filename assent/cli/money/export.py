"""`assent export`: write the wallet's books as CSV."""

from __future__ import annotations

import sys
from contextlib import closing
from datetime import datetime
from pathlib import Path

import click

from assent._client.books.export import check_target, csv_lines, period_of, write_csv
from assent._client.books.unpaid_reports import confirmed_export
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.channel_wallets import (
    fetch_public_receipts,
    point_to_channel_books,
    update_through_service,
    warn_of_stale_channels,
)
from assent.cli.money.options import is_approver, wallet_option, watching
from assent.events import Level
from cluster.errors import ConfigError, UsageError

__all__ = ["export"]

_DAY = click.DateTime(["%Y-%m-%d"])


@click.command()
@common
@passphrase_options
@wallet_option
@click.option("--out", type=click.Path(path_type=Path), help="Write to this new file instead of stdout.")
@click.option("--force", is_flag=True, help="Replace the file if it exists.")
@click.option("--from", "first", type=_DAY, metavar="DATE", help="Start with this day (YYYY-MM-DD, in UTC).")
@click.option("--to", "last", type=_DAY, metavar="DATE", help="End with this day.")
@click.option("--all", "with_unpaid", is_flag=True, help="Also list the payments that have moved no money.")
def export(
    call: Call,
    *,
    wallet: str,
    out: Path | None,
    force: bool,
    first: datetime | None,
    last: datetime | None,
    with_unpaid: bool,
) -> None:
    """Write the wallet's books as CSV, for a spreadsheet or an accounting program.

    Each deposit and each payee has a row, with its name, note, approvers and the running balance. Amounts are in sat.
    While the wallet service does not run, the passphrase serves to fetch the receipts of public routes, and to have
    a state store confirm the rows of --all.

    `assent pages keep-the-books` explains the columns. A channel wallet also has channel_msat, channel_fee_msat and
    channel_balance_msat for what is yours in channels, and preimage and channel. It owns both balances together.
    Without a wallet service, update them first with `assent channel list`.

    \b
    Lightning adds these kinds of row:
      invoice          A paid invoice, or the coins locked in a swap for one.
      refund           The return of a swap's coins.
      received         A paid invoice of yours, with its payment hash as id.
      overpaid         What arrived beyond an invoice's or a loop out's amount.
      channel-open     A move into a channel: neither income nor expense.
      channel-close    A move back. A payment to a change address looks the same.
      channel-fee      What a close cost: fees, anchors, dust and lost outputs.
      channel-gain     What returned beyond your balance, such as a penalty.
      push             What the peer gave you at the opening.
      loop-out         The coins of a loop out: a move with a mining fee.
      loop-out-fee     What the provider and routing took; all, if it was lost.
      forward-fee      What a forward earned.
      forward-loss     What a forward paid out if nothing came in.
      forward-pending  The sum of the forwards that have no row of their own yet.
      unexplained      Any other gain or loss, such as receipts that a host lost.

    Other members' receipts and payments are booked as the host reports and dates them, and compared with the
    certified balances. Another client's payment has no payee, note or preimage, and its loop out appears as an
    invoice and a deposit. A former host that returns with missing receipts corrects the rows, even in a closed
    period.

    \b
    Examples:
      assent export --out books.csv
      assent export --from 2026-01-01 --to 2026-03-31 --out first-quarter.csv
    """
    period = period_of(first and first.date(), last and last.date())
    if out is not None:
        check_target(out, replace=force)  # before the sync, which can take long
    elif call.output.as_json:
        raise UsageError("with --json, name the file for the CSV with --out")
    if is_approver(call):
        raise ConfigError("an approver exports the books under History in `assent ui`", code="wrong-role")
    with watching(call, wallet) as synced:
        if synced.trouble:
            call.output.talk(f"warning: new blocks may be missing: {synced.trouble}", Level.WARNING)
        fetch_public_receipts(call, synced)
        update_through_service(synced)
        if not wallet:
            point_to_channel_books(call, synced)
        warn_of_stale_channels(call, synced)
        lines = csv_lines(synced, period, with_unpaid=with_unpaid)
        if with_unpaid:
            lines = confirmed_export(synced, lines)
        if out is not None:
            result = write_csv(lines, out, replace=force)
            call.output.give(result, f"{out}: {result.rows:,} row{'' if result.rows == 1 else 's'}")
            return
        with closing(lines):
            sys.stdout.buffer.writelines(line.encode() for line in lines)
        sys.stdout.buffer.flush()

"""`assent history`. A terminal gets aligned tables, and a pipe gets plain lines."""

from __future__ import annotations

import sys
from datetime import datetime

import click

from assent._client.books import holdings
from assent._client.books.holdings import History
from assent._client.payment_state.channel_history import LightningEntry
from assent._client.payments.wording import msats
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.channel_wallets import point_to_channel_books, warn_of_stale_channels
from assent.cli.common.output import Output, foreign_note
from assent.cli.money.balance import joined, quoted, relayed_overview, report_freshness
from assent.cli.money.options import wallet_option, watching
from assent.cli.money.table import amount_column, fitted_table, table
from assent.events import Level
from cluster.errors import one_line
from cluster.protocol.requests.service.wallet_results import Freshness, HistoryEntry
from policy.profile.wording import sats

__all__ = ["history"]


@click.command()
@common
@passphrase_options
@wallet_option
def history(call: Call, *, wallet: str) -> None:
    """List the wallet's transactions, newest last.

    This also broadcasts any signed payment that the network lacks. Only an approver's device needs the passphrase,
    to ask the wallet service.

    \b
    Examples:
      assent history
    """
    if (report := relayed_overview(call, wallet, with_history=True)) is not None:
        if report.left_out:
            call.output.talk(f"{report.left_out:,} older transactions are left out; `assent ui` shows all")
        _print_history(call.output, History(report.history[::-1], report.unfinished), report.freshness)
        return
    # Imported late: a device that asks the wallet service needs none of this.
    from assent._client.payments.commands.payment_search import look_for_payments
    from assent._client.payments.results.signed_elsewhere import info_elsewhere, signed_elsewhere

    with watching(call, wallet) as synced:
        holdings.resend(synced)
        if not wallet:
            point_to_channel_books(call, synced)
        warn_of_stale_channels(call, synced)
        look_for_payments(None, synced)
        for spend in signed_elsewhere(synced):
            info = info_elsewhere(synced, spend)
            call.output.talk(f"{call.output.amounts(info.summary)}: {info.explanation}", Level.WARNING)
        _print_history(call.output, holdings.history(synced), holdings.freshness(synced))


def _print_history(output: Output, result: History, freshness: Freshness) -> None:
    sync_facts = report_freshness(output, freshness)
    for payment in result.unfinished:
        state = (
            "is signed, but not known to be on the network"
            if payment.state == "signed"
            else "is not signed yet"
        )
        output.talk(f"{payment.summary} {state}; see `assent payments`", Level.WARNING)
    facts = {"history": result.entries, "unfinished": result.unfinished, **sync_facts}
    parts = [_history_text(result)] if result.entries else []
    if result.lightning or result.channel_changes:
        facts |= {"lightning": result.lightning, "channel_changes": result.channel_changes}
        parts.append(_lightning_text(output, result))
    output.give(facts, "\n\n".join(parts) or "nothing yet")


def _lightning_text(output: Output, result: History) -> str:
    from assent._client.books.channel_rows import TITLES  # imported late: most wallets have no channels

    def line(entry: LightningEntry) -> tuple[int, int, str, str]:
        if entry.is_loop_out:
            return entry.time, entry.msat - (entry.fee_msat or 0), entry.payment or "", TITLES["loop-out-fee"]
        fee = f"(fee {msats(entry.fee_msat)})" if entry.fee_msat else ""
        excess = f"({msats(entry.overpaid_msat)} more than the invoice)" if entry.overpaid_msat else ""
        notes = joined(
            f"to {entry.source}" if entry.source else "",
            output.amounts(joined(fee, excess)),
            f"by {one_line(entry.member)}" if entry.member else "",
            "" if entry.preimage or entry.member is not None else "(no receipt)",
            foreign_note(entry.note) if entry.is_note_unverified else quoted(entry.note),
        )
        return entry.time, entry.msat + entry.overpaid_msat, entry.payment or entry.payment_hash, notes

    changes = ((it.time, it.msat, it.channel, TITLES[it.kind]) for it in result.channel_changes)
    lines = sorted((*changes, *map(line, result.lightning)), key=lambda cells: cells[0])
    times_s, amounts_msat, ids, notes = zip(*lines, strict=True)
    return table(
        ["TIME", *(f"{datetime.fromtimestamp(time_s).astimezone():%Y-%m-%d %H:%M}" for time_s in times_s)],
        [
            "THROUGH CHANNELS",
            *(output.amounts(("-" if msat < 0 else "+") + msats(abs(msat))) for msat in amounts_msat),
        ],
        ["ID", *(digits[:12] for digits in ids)],
        ["", *notes],
    )


def _history_text(result: History) -> str:
    entries = result.entries
    times = [f"{datetime.fromtimestamp(entry.time).astimezone():%Y-%m-%d %H:%M}" for entry in entries]
    notes = [_history_notes(entry) for entry in entries]
    if not sys.stdout.isatty():
        rows = zip(times, entries, notes, strict=True)
        return "\n".join(joined(when, f"{entry.sats:+_}sat", entry.txid, note) for when, entry, note in rows)
    return fitted_table(
        ["TIME", *times],
        ["AMOUNT", *amount_column([entry.sats for entry in entries], signed=True)],
        ["TXID", *(entry.txid for entry in entries)],
        ["", *notes],
        id_column=2,
    )


def _history_notes(entry: HistoryEntry) -> str:
    status = "(signed; not known to be on the network)" if entry.unsent else "(unconfirmed)"
    if entry.reverted:
        status = "(taken back by a reorg; not in the balance)"
    texts = dict.fromkeys((entry.note, entry.label))
    return joined("" if entry.height else status, _payees(entry), *map(quoted, texts))


def _payees(entry: HistoryEntry) -> str:
    if entry.channel_kind:
        from assent._client.books.channel_rows import TITLES

        return TITLES[entry.channel_kind]
    if entry.payees > 1:
        total = f"{sats(entry.paid_sats)} to {entry.payees:,} payees"
        return f"{total}: {_payee(entry)} and {entry.payees - 1:,} more"
    return entry.payee and f"to {_payee(entry)}"


def _payee(entry: HistoryEntry) -> str:
    from cluster.admin.signing.payee_lines import short_payee

    return short_payee(entry.payee, entry.payee_status, is_claimed=entry.is_payee_claimed)

"""`assent balance`, `coins` and `history`. A terminal gets aligned tables, and a pipe gets plain lines."""

from __future__ import annotations

import sys
import time
from collections.abc import Sequence
from datetime import datetime

import click
from msgspec.structs import asdict

from assent._client import holdings
from assent._client.holdings import Balance, History, HistoryEntry, Utxo
from assent._client.state import SyncedWallet
from assent.cli.call import Call, common
from assent.cli.money.options import wallet_option, watching
from assent.cli.money.table import amount_column, fitted_table, table
from assent.cli.output import Output
from assent.events import Level
from cluster.errors import one_line
from policy.profile.wording import remaining, sats

__all__ = ["balance", "coins", "history"]


@click.command()
@common
@wallet_option
def balance(call: Call, *, wallet: str) -> None:
    """Show the wallet's balance.

    \b
    Examples:
      assent balance
      assent balance --wallet savings --json
    """
    with watching(call, wallet) as synced:
        sync_facts, funds = _report_freshness(call.output, synced), holdings.balance(synced)
        call.output.give({**asdict(funds), **sync_facts}, _balance_text(call.output, funds))


@click.command()
@common
@wallet_option
def coins(call: Call, *, wallet: str) -> None:
    """List the wallet's coins (UTXOs).

    \b
    Examples:
      assent coins
    """
    with watching(call, wallet) as synced:
        sync_facts, utxos = _report_freshness(call.output, synced), holdings.utxos(synced)
        call.output.give({"coins": utxos, **sync_facts}, _coins_text(utxos) if utxos else "no coins")


@click.command()
@common
@wallet_option
def history(call: Call, *, wallet: str) -> None:
    """List the wallet's transactions, newest last.

    This also broadcasts any payment that was signed in the last day but did not reach the network.

    \b
    Examples:
      assent history
    """
    with watching(call, wallet) as synced:
        sync_facts, result = _report_freshness(call.output, synced), holdings.history(synced)
        for payment in result.unfinished:
            state = (
                "is signed, but not known to be on the network"
                if payment.state == "signed"
                else "is not signed yet"
            )
            what = f"the {result.summaries[payment.txid]} ({payment.txid})"
            call.output.talk(
                f"{what} {state}; to resume it, repeat the command that started it", Level.WARNING
            )
        facts = {"history": result.entries, "unfinished": result.unfinished, **sync_facts}
        call.output.give(facts, _history_text(result) if result.entries else "nothing yet")


def _report_freshness(output: Output, wallet: SyncedWallet) -> dict[str, object]:
    """Tell the user how current the wallet's chain data is, and return the same facts as JSON fields.

    The message gives the last synced block, and the reason if syncing failed.
    """
    state = holdings.freshness(wallet)
    height = state.height or 0
    facts = {"height": height, "online": state.tip_time is not None, "trouble": state.trouble}
    if state.tip_time is None:
        known = (
            "never synced, so the wallet's funds are not shown"
            if state.height is None
            else f"as of block {height:,}, which may be out of date"
        )
        output.talk(one_line(f"{known}; cannot reach the chain backend: {state.trouble}"), Level.WARNING)
        return facts
    output.talk(f"as of block {height:,}, {remaining(max(0, int(time.time()) - state.tip_time) * 1000)} old")
    return {**facts, "tip_time": state.tip_time}


def _balance_text(output: Output, funds: Balance) -> str:
    if not funds.waiting_sats:
        return output.amounts(sats(funds.ready_sats))
    if not sys.stdout.isatty():
        return f"{sats(funds.ready_sats)}; {sats(funds.waiting_sats)} more waits for the chain"
    return table(
        amount_column([funds.ready_sats, funds.waiting_sats]), ["available", "waiting for confirmations"]
    )


def _coins_text(utxos: Sequence[Utxo]) -> str:
    if not sys.stdout.isatty():
        return "\n".join(
            _joined(
                utxo.coin,
                sats(utxo.sats),
                f"{utxo.confirmations} confirmations",
                _coin_notes(utxo, "in a payment that is asked for"),
            )
            for utxo in utxos
        )
    return fitted_table(
        ["COIN", *(utxo.coin for utxo in utxos)],
        ["AMOUNT", *amount_column([utxo.sats for utxo in utxos])],
        ["CONFIRMATIONS", *(f"{utxo.confirmations:>13,}" for utxo in utxos)],
        ["", *(_coin_notes(utxo, "reserved by a pending payment") for utxo in utxos)],
        id_column=0,
    )


def _coin_notes(utxo: Utxo, reserved: str) -> str:
    return _joined(
        _quoted(utxo.label), "(frozen)" if utxo.frozen else "", f"({reserved})" if utxo.promised else ""
    )


def _history_text(result: History) -> str:
    entries = result.entries
    times = [f"{datetime.fromtimestamp(entry.time).astimezone():%Y-%m-%d %H:%M}" for entry in entries]
    notes = [_history_notes(entry, is_unsent=entry.txid in result.unsent) for entry in entries]
    if not sys.stdout.isatty():
        rows = zip(times, entries, notes, strict=True)
        return "\n".join(_joined(when, f"{entry.sats:+_}sat", entry.txid, note) for when, entry, note in rows)
    return fitted_table(
        ["TIME", *times],
        ["AMOUNT", *amount_column([entry.sats for entry in entries], signed=True)],
        ["TXID", *(entry.txid for entry in entries)],
        ["", *notes],
        id_column=2,
    )


def _history_notes(entry: HistoryEntry, *, is_unsent: bool) -> str:
    status = "(signed; not known to be on the network)" if is_unsent else "(unconfirmed)"
    return _joined("" if entry.height else status, _quoted(entry.label))


def _quoted(label: str) -> str:
    return f"“{one_line(label)}”" if label else ""


def _joined(*cells: str) -> str:
    return "  ".join(filter(None, cells))

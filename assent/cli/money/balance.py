"""`assent balance` and `coins`. A terminal gets aligned tables, and a pipe gets plain lines."""

from __future__ import annotations

import sys
import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

import click
from msgspec.structs import asdict

from assent._client.books import holdings
from assent._client.channels.stored_capacity import Capacity
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.channel_wallets import capacities, other_balances, warn_of_stale_channels
from assent.cli.common.output import Output
from assent.cli.money.options import is_approver, is_relayed, wallet_option, watching
from assent.cli.money.table import amount_column, fitted_table, table
from assent.events import Level
from cluster.errors import ClusterError, one_line
from cluster.protocol.requests.service.wallet_results import Balance, ChannelFunds, Freshness, Utxo
from cluster.protocol.wallets.leaf_locks import LeafOpening, day
from policy.profile.wording import remaining, sats

if TYPE_CHECKING:
    from cluster.protocol.requests.service.wallet_payloads import Overview

__all__ = ["balance", "coins", "joined", "quoted", "relayed_overview", "report_freshness"]


_CURRENT_S = 60


@click.command()
@common
@passphrase_options
@wallet_option
def balance(call: Call, *, wallet: str) -> None:
    """Show the wallet's balance: what is available, reserved by payments, unconfirmed, frozen and in swaps.

    It also shows what is yours in channels, and what they can send and receive, as the running wallet service sees
    it, or else as a command last has. It warns from 30 days before a recovery leaf opens for a coin. Only an
    approver's device needs the passphrase, to ask the wallet service.

    \b
    Examples:
      assent balance
      assent balance --wallet savings --json
    """
    if is_approver(call):
        from assent.cli.money.at_approver import balances_at_approver

        fetched, others = balances_at_approver(call, wallet)
        _print_balance(call.output, fetched.balance, fetched.freshness, {}, others)
        return
    if (report := relayed_overview(call, wallet)) is not None:
        others = {} if wallet else _balances_at_node(call, report.balance.wallet)
        _print_balance(call.output, report.balance, report.freshness, {}, others)
        return
    with watching(call, wallet) as synced:
        holdings.resend(synced)
        channels = capacities(synced, wallet)  # first, since the wallet service then stores newer figures
        funds, freshness = holdings.balance(synced), holdings.freshness(synced)
        others = {} if wallet else other_balances(call, synced)
        if not wallet and synced.ledger.party is None:
            others = _balances_at_node(call, funds.wallet)
        if not channels:  # otherwise their lines show their age
            warn_of_stale_channels(call, synced)
    _print_balance(call.output, funds, freshness, channels, others)


def _balances_at_node(call: Call, own: str) -> dict[str, Balance]:
    """Return the balances of the other channel wallets, on a device that has no client."""
    from assent._client.datadir.wallets import running_channel_wallets

    balances = {}
    for name in sorted(set(running_channel_wallets(call.locate("client"))) - {own}):
        try:
            if (report := relayed_overview(call, name)) is not None:
                balances[name] = report.balance
            else:
                with watching(call, name) as synced:
                    warn_of_stale_channels(call, synced)
                    balances[name] = holdings.balance(synced)
        except ClusterError as error:
            call.output.talk(f"wallet {name} is left out: {error}", Level.WARNING)
    return balances


def relayed_overview(call: Call, wallet: str, *, with_history: bool = False) -> Overview | None:
    """Return the wallet service's report, or None if this device reads the wallet itself."""
    if is_approver(call):
        from assent._client.relayed.reading import fetch_report
        from assent.cli.approver_reader import reading

        with reading(call, wallet) as reader:
            return fetch_report(reader, with_history=with_history)
    if not is_relayed(call):
        return None
    from assent.cli.money.relayed import relayed_report

    return relayed_report(call, wallet, with_history=with_history)


def _print_balance(
    output: Output,
    funds: Balance,
    freshness: Freshness,
    channels: Mapping[str, Capacity | None],
    elsewhere: Mapping[str, Balance],
) -> None:
    sync_facts = report_freshness(output, freshness)
    for warning in funds.leaf_warnings:
        output.talk(output.amounts(f"{warning.describe()}; {warning.cure(funds.wallet)}"), Level.WARNING)
    if not sys.stdout.isatty() and _parts(funds).keys() - {"available", "unconfirmed"}:
        output.talk(_listed(_parts(funds)))
    facts, lines = {**asdict(funds), **sync_facts}, [_balance_text(output, funds)]
    for name in dict.fromkeys((*channels, *elsewhere)):
        owned = [f"wallet {name}: {_listed(_parts(elsewhere[name]))}"] if name in elsewhere else []
        movable = _capacity_lines(name, channels[name]) if name in channels else []
        for line in map(output.amounts, owned + movable):
            lines.append(line) if sys.stdout.isatty() else output.talk(line)
    if (channels or elsewhere) and not (sys.stdout.isatty() or output.as_json):
        output.talk(f"wallet {funds.wallet}, on chain:")
    if elsewhere:
        facts["channel_wallets"] = list(elsewhere.values())
    output.give(
        {**facts, "channels": list(filter(None, channels.values()))} if channels else facts, "\n".join(lines)
    )


def _capacity_lines(name: str, capacity: Capacity | None) -> list[str]:
    if capacity is None:
        return [f"channels of wallet {name}: `assent channel list` shows what they can send and receive"]
    is_old = time.time() - capacity.as_of_ms / 1000 > _CURRENT_S
    age = (
        f", as of {_age(capacity.as_of_ms // 1000)} ago (`assent channel list` updates this)"
        if is_old
        else ""
    )
    sendable, receivable = sats(capacity.sendable_msat // 1000), sats(capacity.receivable_msat // 1000)
    figures = f"channels of wallet {name}: can send {sendable} and receive {receivable}{age}"
    return [figures, *(f"  {warning.message}" for warning in capacity.warnings)]


@click.command()
@common
@passphrase_options
@wallet_option
def coins(call: Call, *, wallet: str) -> None:
    """List the wallet's coins (UTXOs), and when each timelocked recovery leaf opens for them.

    Only an approver's device needs the passphrase, to ask the wallet service.

    \b
    Examples:
      assent coins
    """
    freshness, utxos = _read_coins(call, wallet)
    sync_facts = report_freshness(call.output, freshness)
    call.output.give({"coins": utxos, **sync_facts}, _coins_text(utxos) if utxos else "no coins")


def _read_coins(call: Call, wallet: str) -> tuple[Freshness, Sequence[Utxo]]:
    if is_approver(call):
        from assent._client.relayed.reading import fetch_coins, fetch_report
        from assent.cli.approver_reader import reading

        with reading(call, wallet) as reader:
            return fetch_report(reader, with_history=False).freshness, fetch_coins(reader)
    with watching(call, wallet) as synced:
        return holdings.freshness(synced), holdings.utxos(synced)


def report_freshness(output: Output, state: Freshness) -> dict[str, object]:
    """Tell the user how current the wallet's chain data is, and return the same facts as JSON fields.

    The message gives the last synced block, and the reason if syncing failed.
    """
    height = state.height or 0
    facts = {"height": height, "online": state.tip_time is not None, "trouble": state.trouble}
    if state.tip_time is None:
        age = "" if state.synced_time is None else f", {_age(state.synced_time)} old"
        known = (
            "never synced, so the wallet's funds are not shown"
            if state.height is None
            else f"as of block {height:,}{age}, which may be out of date"
        )
        output.talk(one_line(f"{known}; cannot reach the chain backend: {state.trouble}"), Level.WARNING)
        return facts if state.synced_time is None else {**facts, "synced_time": state.synced_time}
    output.talk(f"as of block {height:,}, {_age(state.tip_time)} old")
    return {**facts, "tip_time": state.tip_time}


def _age(time_s: int) -> str:
    return remaining(max(0, int(time.time()) - time_s) * 1000)


def _parts(funds: Balance) -> dict[str, int]:
    """Return the available sum, and the other sums that are not 0, by name."""
    others = {
        "reserved by payments": funds.reserved_sats - funds.channel_reserve_sats,
        "kept to close channels": funds.channel_reserve_sats,
        "unconfirmed": funds.unconfirmed_sats,
        "frozen": funds.frozen_sats,
        "in swaps": funds.in_swaps_sats,
    }
    parts = {"available": funds.available_sats} | {name: amount for name, amount in others.items() if amount}
    if held := _channel_parts(funds.in_channels):
        parts |= held | {"in all": sum(parts.values()) + sum(held.values())}
    return parts


def _channel_parts(funds: ChannelFunds | None) -> dict[str, int]:
    if funds is None:
        return {}
    parts = {
        "in channels that are opening": funds.opening_sats,
        "in open channels": funds.open_sats,
        "in Lightning payments under way": funds.in_flight_sats,
        "in channels that are closing (before fees)": funds.closing_sats,
    }
    return {name: amount for name, amount in parts.items() if amount}


def _listed(parts: Mapping[str, int]) -> str:
    return ", ".join(f"{sats(amount)} {name}" for name, amount in parts.items())


def _balance_text(output: Output, funds: Balance) -> str:
    if not sys.stdout.isatty():  # scripts parse this line
        waiting = f"; {sats(funds.waiting_sats)} more waits for the chain" if funds.waiting_sats else ""
        return sats(funds.ready_sats) + waiting
    parts = _parts(funds)
    if len(parts) == 1:
        return output.amounts(sats(funds.available_sats))
    return table(amount_column(list(parts.values())), list(parts))


def _coins_text(utxos: Sequence[Utxo]) -> str:
    if not sys.stdout.isatty():
        return "\n".join(
            joined(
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
    return joined(
        quoted(utxo.label),
        "(frozen)" if utxo.frozen else "",
        f"({reserved})" if utxo.promised else "",
        *map(_opening_note, utxo.leaves),
    )


def _opening_note(opens: LeafOpening) -> str:
    return f"(leaf {opens.leaf} {'is open' if opens.is_open else f'opens about {day(opens.opens_time)}'})"


def quoted(label: str) -> str:
    """Return a label in quotation marks, or "" if there is none."""
    return f"“{one_line(label)}”" if label else ""


def joined(*cells: str) -> str:
    """Join the cells that are not empty into one line."""
    return "  ".join(filter(None, cells))

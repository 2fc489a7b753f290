"""`assent swap`: the steps of paying an invoice, one by one."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import click

from assent._client.fees import rate_of
from assent._client.lightning.offers import every_swap, facts_of, lines_of, offer_for, state_of
from assent._client.lightning.refund import refunded
from assent._client.lightning.status import provider_says, refresh_reports, what_next
from assent._client.records import wallet_of
from assent._client.state import Known, SyncedWallet, synced_wallet
from assent._client.values import duration_s
from assent.cli.call import Call, common, passphrase_options
from assent.cli.client import as_client
from assent.cli.known_wallet import known_wallet
from assent.cli.lightning.invoice import invoice_of
from assent.cli.lightning.swap_take import take
from chain.source import Seen
from cluster.errors import ChainError, UsageError, Waiting
from cluster.settings.brought import read_brought
from cluster.walletdb.states import SwapState
from cluster.walletdb.swaps import Offered, locked_by
from policy.profile.wording import sats
from taproot import OutPoint

__all__ = ["swap"]

_wallet = click.option("--wallet", default="", help="The wallet (only needed if there are several).")
_id = click.argument("name", metavar="ID")


@click.group()
def swap() -> None:
    """The steps of paying a Lightning invoice; `assent pay INVOICE` takes all of them."""


swap.add_command(take)


@swap.command()
@common
@_wallet
@click.argument("text", metavar="INVOICE")
@click.option(
    "--provider", default="", metavar="URL", help="Who swaps (default: the one that was asked last)."
)
def offer(call: Call, *, wallet: str, text: str, provider: str) -> None:
    """Ask a provider what to lock for an invoice, prove its answer, and keep it.

    Any wallet that watches can then make the PSBT; `assent sign FILE --swap ID` adds the proof.
    """
    with _synced_wallet(call, wallet) as found:
        _give(call, found, offer_for(found, invoice_of(text, found.known.wallet.public.network), provider))


@swap.command("list")
@common
@_wallet
def listed(call: Call, *, wallet: str) -> None:
    """List the swaps of a wallet, the newest last."""
    with _synced_wallet(call, wallet) as found:
        known = every_swap(found)
        refresh_reports(found, known)
        lines = [line for one in known for line in _list_entry(found, one)]
        call.output.give({"swaps": [facts_of(found, one) for one in known]}, "\n".join(lines) or "no swaps")


def _list_entry(found: SyncedWallet, one: Offered) -> Iterator[str]:
    swaps = found.swaps
    yield f"{one.id}  {state_of(found, one):8}  {sats(one.sats)} for node:{one.swap.invoice.payee.hex()}" + (
        f"  (coins can come back from block {one.swap.timeout:_} on)" if swaps.locked(one) else ""
    )
    if says := provider_says(found, one):
        yield f"  {says}"
    is_failed = swaps.state(one) is SwapState.LOCKED and swaps.report(one).says_failed
    if is_failed or swaps.claims_without_receipt(one):
        yield f"  {what_next(found, one)}"


@swap.command()
@common
@_wallet
@_id
def show(call: Call, *, wallet: str, name: str) -> None:
    """Show one swap, with its receipt once it is paid."""
    with _synced_wallet(call, wallet) as found:
        one = found.followed(found.swaps.named(name))
        refresh_reports(found, [one])
        _give(call, found, one)


@swap.command()
@common
@_wallet
@_id
@click.argument("tx")
def claimed(call: Call, *, wallet: str, name: str, tx: str) -> None:
    """Find the preimage in the provider's claim (TX: hex, or a file), and keep it as the receipt."""
    with _synced_wallet(call, wallet) as found:
        one = found.swaps.named(name)
        if not found.swaps.receive_claim(one, _transaction(tx)):
            raise UsageError(
                f"this transaction does not show the preimage of swap {one.id}: is it another's claim?"
            )
        _give(call, found, found.swaps.named(name))


@swap.command()
@common
@passphrase_options
@_wallet
@_id
@click.option(
    "--lockup",
    "lockups",
    multiple=True,
    metavar="TX",
    help="What locked the coins: hex, or a file (default: found on the chain).",
)
@click.option(
    "--fee", default="", help="The fee rate, such as 3sat/vB; a higher one replaces an earlier refund."
)
@click.option("--wait", default="10m", show_default=True, help="How long to wait for the nodes.")
def refund(call: Call, *, wallet: str, name: str, lockups: tuple[str, ...], fee: str, wait: str) -> None:
    """Take back what the provider did not claim; print the transaction, and send it where the chain is reached."""
    wait_s, given = duration_s(wait, "--wait"), [_transaction(one) for one in lockups]
    with as_client(call, pays=True) as client:
        known = Known.of(wallet_of(client.book, wallet))
        with synced_wallet(call.output.report, client.party.datadir, known, client.party) as found:
            one = found.followed(found.swaps.named(name))
            locked, height = _locked(found, one, given), one.swap.timeout
            if found.source is not None and found.book.height < height:
                raise Waiting(
                    f"the coins can come back from block {height:_} on; the newest is {found.book.height:_}"
                )
            anew = replace(one, refund=b"") if fee else one
            back = refunded(client, found, anew, locked, lambda: rate_of(found, fee, 6), wait_s)
            is_sent = found.source is not None
    if not is_sent:
        call.output.talk(f"not sent: the network takes it from block {height:_} on")
    facts = {"id": one.id, "txid": back.txid_hex, "refund_height": height, "sent": is_sent}
    call.output.give({**facts, "transaction": back.tx.hex()}, back.tx.hex())


def _locked(found: SyncedWallet, one: Offered, given: list[Seen]) -> dict[OutPoint, int]:
    if not all(locked_by(seen, one) for seen in given):
        raise UsageError(f"--lockup: this transaction locks nothing in swap {one.id}")
    spent = found.swaps.spent(one)
    named = {
        point: amount
        for seen in given
        for point, amount in locked_by(seen, one).items()
        if point not in spent
    }
    locked = named if given else found.swaps.locked(one)
    if not locked and found.source is None and not given:
        raise ChainError(f"no word from the chain: {found.trouble}; --lockup and --fee do without it")
    if not locked and found.swaps.claims_without_receipt(one):
        raise ChainError(f"swap {one.id} has nothing to refund: {what_next(found, one)}")
    if not locked:
        raise ChainError(
            f"no block has coins that are locked in swap {one.id}: it is {found.swaps.state(one)}"
        )
    return locked


@contextmanager
def _synced_wallet(call: Call, wallet: str) -> Iterator[SyncedWallet]:
    datadir = call.locate("client")
    with synced_wallet(call.output.report, datadir, known_wallet(datadir, wallet)) as found:
        yield found


def _give(call: Call, found: SyncedWallet, one: Offered) -> None:
    call.output.give(facts_of(found, one), "\n".join(lines_of(found, one)))


def _transaction(typed: str) -> Seen:
    data = (
        read_brought(Path(typed), max_bytes=8_000_000)
        if typed == "-" or os.path.exists(typed)
        else os.fsencode(typed)
    )
    try:
        return Seen.read(bytes.fromhex(data.decode()) if data.isascii() else data)
    except Exception:  # the library has errors of several kinds
        raise UsageError(
            f"{typed[:40]}: give a whole transaction, as hex or in a file; its id is not enough"
        ) from None

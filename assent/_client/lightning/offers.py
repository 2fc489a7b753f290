"""One swap for one invoice: the one that is under way, or a provider's new offer; and how it stands."""

from __future__ import annotations

import time

from assent._client.lightning.status import (
    POLL_S,
    connector_of,
    provider_says,
    refresh_reports,
    summary,
    what_next,
)
from assent._client.state import SyncedWallet
from assent.cli.lightning import invoice as shown
from cluster.errors import Refused, UsageError
from cluster.walletdb.provider import LEAST_BLOCKS, ask_provider
from cluster.walletdb.states import SwapState
from cluster.walletdb.swaps import Offered
from policy.profile.wording import sats
from taproot import Invoice, script_to_address
from taproot.invoices import NotProven

__all__ = ["check_payable", "every_swap", "facts_of", "lines_of", "lockup_notes", "offer_for", "state_of"]

_LATE = 4_032
"""So many blocks after its timeout an offer is still looked for; `assent swap show` always looks."""

LEAST_S = 600
"""A provider pays once the coins are in a block; nodes refuse an invoice that ends before that can be."""


def every_swap(found: SyncedWallet) -> list[Offered]:
    """All of a wallet, the oldest first; the chain is asked about those that have not ended."""

    def is_open(one: Offered) -> bool:
        swaps, state = found.swaps, found.swaps.state(one)
        if state is SwapState.OFFERED:
            return swaps.read_to(one) <= one.swap.timeout + _LATE
        return state is SwapState.LOCKED or bool(swaps.locked(one)) or swaps.has_reorged_refund(one)

    return [found.followed(one) if is_open(one) else one for one in found.swaps.all()]


def lockup_notes(found: SyncedWallet) -> dict[str, str]:
    """Return what became of each swap, for a phone's history, by the txid of its lockup."""
    swaps = every_swap(found)
    refresh_reports(found, [one for one in swaps if found.swaps.coins(one)], max_age_s=POLL_S)
    return {point.txid[::-1].hex(): summary(found, one) for one in swaps for point in found.swaps.coins(one)}


def check_payable(found: SyncedWallet, invoice: Invoice) -> None:
    """Refused or UsageError, unless coins may be locked for it: a second lockup would be the provider's to take."""
    for one in found.swaps.of(invoice):
        current = found.followed(one)
        state = found.swaps.state(current)
        if found.swaps.claims_without_receipt(current):
            raise Refused(f"swap {one.id}: {what_next(found, current)}")
        if state is not SwapState.OFFERED:
            raise Refused(
                f"this invoice is {state} already (`assent swap show {one.id}`): to pay anew takes a new one"
            )
    if not invoice.amount_sats:
        raise UsageError("this invoice names no amount: ask for one that does")
    if invoice.expires_s <= time.time() + LEAST_S:
        raise UsageError(
            "this invoice has expired, or does within ten minutes: ask for one that lasts some hours"
        )


def offer_for(found: SyncedWallet, invoice: Invoice, provider: str) -> Offered:
    """A proven offer, on the disk: that provider's earlier one, or a new one. Without a provider, the last is asked."""
    check_payable(found, invoice)
    found.online()
    every_swap(found)  # the proof shows their receipts
    provider, height = provider or found.swaps.last_provider(), found.book.height
    if not provider:
        raise UsageError("name who swaps coins for the invoice, once: `assent pay INVOICE --provider URL`")
    for one in found.swaps.of(invoice):
        if (one.provider, one.swap.invoice) == (
            provider,
            invoice,
        ) and one.swap.timeout >= height + LEAST_BLOCKS:
            refresh_reports(found, [one])
            if found.swaps.report(one).says_failed:
                raise Refused(
                    f"swap {one.id}: {provider_says(found, one)}; lock no coins in it. "
                    "If none were sent, name another --provider"
                )
            return one
    try:
        swap, amount, provider_id = ask_provider(
            provider, invoice, found.known.wallet.public, height, connector_of(found)
        )
    except NotProven as wrong:
        raise UsageError(str(wrong)) from None
    kept = found.swaps.keep(swap, amount, provider, height, provider_id)
    if kept.swap != swap:
        raise Refused(
            f"another invoice has the same payment hash (`assent swap show {kept.id}`): ask for a new one"
        )
    return kept


def facts_of(found: SyncedWallet, one: Offered) -> dict[str, object]:
    """A swap, for scripts."""
    address = script_to_address(one.script, found.known.wallet.public.network)
    report, claims = found.swaps.report(one), found.swaps.claims_without_receipt(one)
    return {
        "id": one.id,
        "state": found.swaps.state(one),
        **shown.facts_of(one.swap.invoice),
        "provider": one.provider,
        "address": address,
        "lock_sats": one.sats,
        "provider_fee_sats": one.sats - one.swap.invoice.amount_sats,
        "uri": f"bitcoin:{address}?amount={one.sats // 10**8}.{one.sats % 10**8:08}"
        if one.provider
        else None,
        "refund_height": one.swap.timeout,
        "locked_sats": sum(found.swaps.locked(one).values()),
        "preimage": one.preimage.hex() or None,
        "claims_without_receipt": [txid[::-1].hex() for txid in claims],
        "provider_swap_id": report.id or None,
        "provider_status": report.status or None,
        "provider_reports_failure": report.says_failed,
        "provider_failure_reason": report.reason or None,
        "provider_error": report.error or None,
    }


def lines_of(found: SyncedWallet, one: Offered) -> list[str]:
    """A swap, for people."""
    facts, locked = facts_of(found, one), sum(found.swaps.locked(one).values())
    state, report = found.swaps.state(one), found.swaps.report(one)
    claims = found.swaps.claims_without_receipt(one)
    lines = [
        f"swap     {one.id}, {state_of(found, one)}",
        *shown.lines_of(one.swap.invoice),
        f"fee      {sats(one.sats - one.swap.invoice.amount_sats)} for the provider",
    ]
    if report.id:
        lines.append(f"provider {one.provider}, which calls it {report.id}")
    if says := provider_says(found, one):
        lines.append(f"status   {says}")
    if state is SwapState.OFFERED and one.provider and not report.says_failed:
        lines += [f"lock     exactly {sats(one.sats)} at {facts['address']}", f"         {facts['uri']}"]
    if locked or state is SwapState.OFFERED:
        lines.append(
            f"back     {sats(locked or one.sats)} from block {one.swap.timeout:_} on: assent swap refund {one.id}"
        )
    lines += [f"claim    {txid[::-1].hex()}" for txid in claims]
    if claims or (state is SwapState.LOCKED and report.says_failed):
        lines.append(f"next     {what_next(found, one)}")
    return [*lines, *([f"receipt  {one.preimage.hex()}"] if one.preimage else [])]


def state_of(found: SyncedWallet, one: Offered) -> str:
    """Return a swap's state for people. JSON has `locked` for `claimed`, so that scripts keep waiting."""
    return "claimed" if found.swaps.claims_without_receipt(one) else found.swaps.state(one)

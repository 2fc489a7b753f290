"""Asks providers about open swaps, and describes a swap that has no receipt yet."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from threading import Thread

from assent._client.state import SyncedWallet
from chain.connector import Connector
from cluster.walletdb.provider import Report, ask_status, host_of
from cluster.walletdb.states import SwapState
from cluster.walletdb.swaps import Offered

__all__ = ["connector_of", "provider_says", "refresh_reports", "summary", "what_next"]

STATUS_WAIT_S = 3.0
"""All providers together get this long, and longer by the Dialer's factor through a proxy."""

POLL_S = 30
"""A command that waits, or a phone that refreshes, asks about a swap at most this often."""


def connector_of(found: SyncedWallet) -> Connector:
    """Return the route to providers, with the SOCKS proxy of config.yaml."""
    return Connector(found.socks)


def refresh_reports(found: SyncedWallet, swaps: Sequence[Offered], *, max_age_s: int = 0) -> None:
    """Ask the providers about those of these swaps that are open, and store the answers. Failures are stored too."""
    now_s = int(time.time())
    due: dict[str, list[tuple[Offered, Report]]] = {}
    for one in reversed(swaps):  # the newest first, in case time runs out
        report = found.swaps.report(one)
        if report.id and not 0 <= now_s - report.asked_s < max_age_s and _is_open(found, one):
            due.setdefault(one.provider, []).append((one, report))
    if not due:
        return
    connector, answers = connector_of(found), dict[bytes, Report]()
    deadline = time.monotonic() + max(connector.timeout_s(host_of(url), STATUS_WAIT_S) for url in due)

    def ask(url: str) -> None:
        for one, report in due[url]:
            if time.monotonic() < deadline:
                answers[one.script] = ask_status(url, report, connector, STATUS_WAIT_S)

    # Daemon threads: no socket timeout bounds a name lookup, and one dead provider must not hide the others.
    threads = [Thread(target=ask, args=(url,), daemon=True) for url in due]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(max(0, deadline - time.monotonic()))
    for one, report in (pair for pairs in due.values() for pair in pairs):
        answer = answers.get(one.script, replace(report, error="it did not answer in time"))
        found.swaps.keep_report(one, replace(answer, asked_s=now_s))


def _is_open(found: SyncedWallet, one: Offered) -> bool:
    state = found.swaps.state(one)
    return state is SwapState.LOCKED or (state is SwapState.OFFERED and found.book.height < one.swap.timeout)


def provider_says(found: SyncedWallet, one: Offered) -> str:
    """Describe the provider's last answer about an open swap; "" if there is none."""
    report = found.swaps.report(one)
    if not _is_open(found, one):
        return ""
    parts = []
    if report.status:
        meaning = "failure, " if report.says_failed else "payment, " if report.says_paid else ""
        reason = f": “{report.reason}”" if report.reason else ""
        verb = "last reported" if report.error else "reports"
        parts.append(f"the provider {verb} {meaning}“{report.status}”{reason} (unverified)")
    if report.error:
        parts.append(f"no current status from the provider: {report.error}")
    return "; ".join(parts)


def what_next(found: SyncedWallet, one: Offered) -> str:
    """Say how an open swap can end, judging by the chain alone."""
    if found.swaps.claims_without_receipt(one):
        return (
            "the provider claimed the coins, which is only possible with the preimage: do not pay again. "
            "The chain backend left the receipt out; use another backend, or give the whole claim to "
            f"`assent swap claimed {one.id} TX`"
        )
    command, blocks = f"`assent swap refund {one.id}`", one.swap.timeout - found.book.height
    if blocks <= 0:
        when = "now"
    else:
        when = f"from block {one.swap.timeout:_} on"
        when += f" (in about {_duration(blocks)})" if found.book.height >= 0 else ""
    return f"{command} takes the coins back {when}; until a refund is confirmed the provider can still pay and claim"


def _duration(blocks: int) -> str:
    if blocks < 12:
        return f"{10 * blocks} minutes"
    return f"{round(blocks / 6)} hours" if blocks < 288 else f"{round(blocks / 144)} days"


def summary(found: SyncedWallet, one: Offered) -> str:
    """Describe a swap for a phone's history, which shows 400 characters: the provider's free text comes last."""
    state, report = found.swaps.state(one), found.swaps.report(one)
    if state is SwapState.PAID:
        return "The invoice is paid."
    if state is SwapState.REFUNDED:
        return "The provider did not claim; the coins came back."
    if found.swaps.claims_without_receipt(one):
        return (
            "The provider claimed the coins: do not pay again. "
            f"`assent swap show {one.id}` on the first device says how to get the receipt."
        )
    head = (
        "The provider reports failure, but can still pay until the refund."
        if report.says_failed
        else "No receipt yet."
    )
    says = provider_says(found, one)
    return (
        f"{head} From block {one.swap.timeout} on, `assent swap refund {one.id}` on the first device "
        f"takes the coins back.{f' Status: {says}' if says else ''}"
    )

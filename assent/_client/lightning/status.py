"""Ask swap providers for the status of open swaps, and describe swaps whose invoice is not yet proven paid."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from threading import Thread

from assent._client.syncing.state import SyncedWallet
from chain.connector import Connector
from cluster.io.walletdb.provider import Report, ask_status, host_of
from cluster.io.walletdb.swap_history import SwapState
from cluster.io.walletdb.swaps import StoredSwap

__all__ = ["connector_of", "provider_status", "refresh_reports", "summary", "next_step"]

STATUS_WAIT_S = 3.0
"""The time limit for all providers together. The connector extends it for connections through a proxy."""

POLL_S = 30
"""The minimum number of seconds between two status queries about a swap, while a command or phone is polling."""


def connector_of(wallet: SyncedWallet) -> Connector:
    """Return the connector through which swap providers are reached. It uses the SOCKS proxy in config.yaml."""
    return Connector(wallet.socks)


def refresh_reports(wallet: SyncedWallet, swaps: Sequence[StoredSwap], *, max_age_s: int = 0) -> None:
    """Ask each swap's provider for the swap's current status, and store the reply or the error.

    Finished swaps are skipped, and so are swaps that were queried in the last `max_age_s` seconds.
    """
    now_s = int(time.time())
    due: dict[str, list[tuple[StoredSwap, Report]]] = {}
    for offer in reversed(swaps):  # the newest first, in case time runs out
        report = wallet.swaps.report(offer)
        if report.id and not 0 <= now_s - report.asked_s < max_age_s and _is_open(wallet, offer):
            due.setdefault(offer.provider, []).append((offer, report))
    if not due:
        return
    connector, answers = connector_of(wallet), dict[bytes, Report]()
    deadline = time.monotonic() + max(connector.timeout_s(host_of(url), STATUS_WAIT_S) for url in due)

    def ask(url: str) -> None:
        for offer, report in due[url]:
            if time.monotonic() < deadline:
                answers[offer.script] = ask_status(url, report, connector, STATUS_WAIT_S)

    # Daemon threads: no socket timeout bounds a name lookup, and one dead provider must not hide the others.
    threads = [Thread(target=ask, args=(url,), daemon=True) for url in due]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(max(0, deadline - time.monotonic()))
    for offer, report in (pair for pairs in due.values() for pair in pairs):
        answer = answers.get(offer.script, replace(report, error="it did not answer in time"))
        wallet.swaps.store_report(offer, replace(answer, asked_s=now_s))


def _is_open(wallet: SyncedWallet, offer: StoredSwap) -> bool:
    state = wallet.swaps.state(offer)
    return state is SwapState.LOCKED or (
        state is SwapState.OFFERED and wallet.book.height < offer.swap.timeout
    )


def provider_status(wallet: SyncedWallet, offer: StoredSwap) -> str:
    """Describe the provider's last answer about an open swap; "" if there is none."""
    report = wallet.swaps.report(offer)
    if not _is_open(wallet, offer):
        return ""
    parts = []
    if report.status:
        meaning = "failure, " if report.reports_failure else "payment, " if report.reports_payment else ""
        reason = f": “{report.reason}”" if report.reason else ""
        verb = "last reported" if report.error else "reports"
        parts.append(f"the provider {verb} {meaning}“{report.status}”{reason} (unverified)")
    if report.error:
        parts.append(f"no current status from the provider: {report.error}")
    return "; ".join(parts)


def next_step(wallet: SyncedWallet, offer: StoredSwap) -> str:
    """Return advice for the user on an unfinished Lightning swap, based only on chain data.

    Normally it says when the coins can be refunded. If the provider has claimed the coins, it says how to
    obtain the proof of payment (the preimage).
    """
    if wallet.swaps.claims_without_receipt(offer):
        return (
            "the provider claimed the coins, which is only possible with the preimage: do not pay again. "
            "The chain backend left the receipt out; use another backend, or give the whole claim to "
            f"`assent swap claimed {offer.id} TX`"
        )
    command, blocks = f"`assent swap refund {offer.id}`", offer.swap.timeout - wallet.book.height
    if blocks <= 0:
        when = "now"
    else:
        when = f"from block {offer.swap.timeout:_} on"
        when += f" (in about {_duration(blocks)})" if wallet.book.height >= 0 else ""
    return f"{command} takes the coins back {when}; until a refund is confirmed the provider can still pay and claim"


def _duration(blocks: int) -> str:
    if blocks < 12:
        return f"{10 * blocks} minutes"
    return f"{round(blocks / 6)} hours" if blocks < 288 else f"{round(blocks / 144)} days"


def summary(wallet: SyncedWallet, offer: StoredSwap) -> str:
    """Return a Lightning swap's status as text for the phone app's history.

    The app shows only 400 characters, so any text from the swap provider comes last.
    """
    state, report = wallet.swaps.state(offer), wallet.swaps.report(offer)
    if state is SwapState.PAID:
        return "The invoice is paid."
    if state is SwapState.REFUNDED:
        return "The provider did not claim; the coins came back."
    if wallet.swaps.claims_without_receipt(offer):
        return (
            "The provider claimed the coins: do not pay again. "
            f"`assent swap show {offer.id}` on the first device shows how to get the receipt."
        )
    head = (
        "The provider reports failure, but can still pay until the refund."
        if report.reports_failure
        else "No receipt yet."
    )
    status = provider_status(wallet, offer)
    return (
        f"{head} From block {offer.swap.timeout} on, `assent swap refund {offer.id}` on the first device "
        f"takes the coins back.{f' Status: {status}' if status else ''}"
    )

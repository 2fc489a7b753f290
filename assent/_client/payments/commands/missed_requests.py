"""Asks the coordinators, and the node beside a client, whether a later copy of that client has made requests."""

from __future__ import annotations

from assent._client.datadir.stamps import file_stamp
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.missed import MissedSpends
from assent._client.payments.commands.returned_stops import apply_stops
from assent._client.requests.activity import TimedQuestion
from assent._client.requests.lost_requests import LostRequests, NodeAnswer, find_lost_requests
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from cluster.process.control_socket import process_at
from taproot import CHANGE

__all__ = ["ask_for_missed", "record_missed"]

_PARTLY = " partly"
"""Marks a run of the service that has gone on without some answer, so that its later workers ask but do not wait."""


def ask_for_missed(
    client: ClientSession | None,
    wallet: SyncedWallet,
    *,
    awaits_node: bool = False,
    awaits_all: bool = False,
    timed: TimedQuestion | None = None,
) -> bool:
    """Ask, and hold the client if it has missed anything. Return False if asking the node again may tell more.

    Without `client`, only the node is asked. `ledger.has_asked` is set once a coordinator has answered and, with
    `awaits_node`, the node knows whether its own data is the latest. With `awaits_all`, every coordinator must have
    answered, unless this run of the service has already gone on without one.
    """
    ledger, run = wallet.ledger, _service_run(wallet.ledger)
    is_viewer = ledger.party is None or ledger.party.config.role != "client"
    # No folder is restored under a running service, so the answers of all serve all processes until it stops.
    if is_viewer or (client is not None and _is_noted(wallet, run)):
        ledger.has_asked = True
        if timed is not None:
            timed.unheard = frozenset()
        return True
    lost = find_lost_requests(client, wallet, timed)
    record_missed(ledger, lost)
    if client is not None:
        apply_stops(client, ledger)
    is_node_sure = lost.node not in (NodeAnswer.SILENT, NodeAnswer.UNPROVEN)
    has_all = not (lost.silent if timed is None or timed.unheard is None else timed.unheard)
    has_enough = has_all or (bool(lost.answered) and (not awaits_all or _is_noted(wallet, run + _PARTLY)))
    ledger.has_asked |= has_enough and (is_node_sure or not awaits_node)
    if run and has_all and is_node_sure:
        _note(wallet, run)
    elif run and has_enough and timed is not None:
        _note(wallet, run + _PARTLY)
    return is_node_sure


def _is_noted(wallet: SyncedWallet, run: str) -> bool:
    return bool(run and wallet.book.rows("SELECT 1 FROM asked_in WHERE run = ?", run))


def _note(wallet: SyncedWallet, run: str) -> None:
    if not _is_noted(wallet, run):
        with wallet.book.writing() as db:
            db.execute("REPLACE INTO asked_in VALUES (1, ?)", (run,))


def _service_run(ledger: Ledger) -> str:
    """Return a text that differs for each start of the wallet service, or "" if it is not running."""
    socket = None if ledger.party is None else ledger.party.datadir.control_socket
    return "" if socket is None or not process_at(socket) else str(file_stamp(socket) or "")


def record_missed(ledger: Ledger, lost: LostRequests) -> None:
    """Hold the client if `lost` shows that it has missed anything."""
    if not lost.requests and not lost.quarantined_ms:
        return
    with ledger.locked():
        missed = MissedSpends(ledger)
        records = missed.node_quarantined(lost.quarantined_ms)
        for request in lost.requests:
            spend = request.subject.spend
            paid = (output for output in spend.outputs if output.path is None or output.path.branch != CHANGE)
            outputs = tuple((output.script_pubkey, output.amount_sats) for output in paid)
            # Only the expiry is signed. It limits how long a coordinator can pass an old request off as new.
            before_ms = min(request.seen_ms or request.expires_at_ms, request.expires_at_ms)
            records += missed.requested(spend.txid, outputs, before_ms)
        if records:
            ledger.append(records)

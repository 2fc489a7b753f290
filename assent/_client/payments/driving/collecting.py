"""Fetches the signatures of payments that were approved while no process followed them."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress

from assent._client.keeping import is_kept
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.driving.signer import open_request
from assent._client.session import ClientSession
from assent._client.signing.verdicts import last_answers
from assent._client.syncing.state import SyncedWallet
from cluster.devices.client_views import SigningView
from cluster.errors import ClusterError
from cluster.protocol.messages.states import StatusState

__all__ = ["collect_signatures"]

_COLLECT_S = 2.0

_UNANSWERED = (StatusState.ASKED_BEFORE, StatusState.FINAL)
"""The states of a request whose status, or whose announced signature, has yet to arrive."""


def collect_signatures(client: ClientSession, wallet: SyncedWallet, skip: Collection[bytes] = ()) -> None:
    """Fetch the signatures of other payments that were approved after their commands ended. Request nothing."""
    state = wallet.ledger.state()
    unattended = (
        p for p in state.holders() if p.id not in skip and not wallet.locks.is_driven_elsewhere(p.id)
    )
    # A coordinator that lacks a request is sent it, but the state store may lack it too.
    attempts = [
        (attempt, payment.is_urgent(attempt) or is_kept(client.party.datadir, attempt.request.height + 1))
        for payment in unattended
        if (attempt := state.to_request(payment)) and attempt.request
    ]
    if not attempts:
        return
    with wallet.ledger.locked():  # once for all, because the record log is verified each time it is opened
        views = [
            SigningView(asked, state=StatusState.ASKED_BEFORE, may_send=may_send)
            for attempt, may_send in attempts
            if (asked := open_request(wallet, attempt))
        ]
    if not views:
        return
    with suppress(ClusterError), client.line() as connection:
        connection.client.signing.update({view.subject.request_id: view for view in views})

        def is_answered(view: SigningView) -> bool:
            # A status that arrives before the reply to our Hello is old, and the signature may still follow it.
            is_current = connection.client.cluster.greeted and view.state not in _UNANSWERED
            return view.final is not None or is_current

        answered = 0
        while not connection.wait(lambda: all(map(is_answered, views)), _COLLECT_S):
            before, answered = answered, sum(map(is_answered, views))
            if answered <= before:
                break
    refresh(wallet.ledger)
    roster = client.party.need_roster()
    for view in views:
        wallet.ledger.index.add_last_answers(view.subject.request_id, last_answers(roster, view))
    wallet.ledger.record_facts()

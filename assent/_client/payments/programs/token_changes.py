"""Bumps or cancels a token's payment without waiting for the nodes. The wallet service does the rest."""

from __future__ import annotations

from dataclasses import replace

from msgspec import structs

from assent._client.payment_state.rules.model import Status
from assent._client.payments.authority import Authority
from assent._client.payments.planning.plan import Plan, commit
from assent._client.payments.planning.replacing import ReplacementPlanner
from assent._client.payments.programs.accepting import check_owner
from assent._client.payments.programs.request_share import RequestShare
from assent._client.payments.results.paging import payment_with_id
from assent._client.payments.results.results import PaymentInfo
from cluster.errors import UsageError
from cluster.protocol.records.client.payments import Role
from cluster.protocol.records.client.tokens import TokenRecord

__all__ = ["change_payment"]

_ENDED = (Status.WITHDRAWN, Status.CANCELLED, Status.FAILED)


def change_payment(planner: ReplacementPlanner, authority: Authority, token: TokenRecord) -> PaymentInfo:
    """Store the planner's bump or cancellation, and return the payment. To cancel one that has ended does nothing.

    A wallet that is not connected can only withdraw, or repeat an instruction. Anything else raises ChainError with
    the code `backend-unreachable`, and stores nothing.
    """
    wallet, payment_id = planner.wallet, planner.payment_id
    payment_with_id(wallet, payment_id)

    def plan(earlier: Plan | None) -> Plan:
        check_owner(wallet, token, payment_id)  # again under the lock, in case the token was just revoked
        planned = planner(earlier)
        if planned.attempt is not None:
            RequestShare(wallet.ledger).check(token.id)
        if planned.attempt is not None and planned.role is Role.BUMP:
            return replace(planned, attempt=structs.replace(planned.attempt, is_by_token=True))
        return planned

    try:
        commit(wallet, plan(None), plan, authority, was_shown=False)
    except UsageError as error:
        is_repeat = planner.role is Role.CANCEL and error.code == "no-unconfirmed-payment"
        if not is_repeat or payment_with_id(wallet, payment_id).status not in _ENDED:
            raise
    finally:
        wallet.locks.close()  # a member's bump locks its batch
    return payment_with_id(wallet, payment_id)

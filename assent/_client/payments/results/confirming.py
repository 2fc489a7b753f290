"""Lets a client call a payment withdrawn or not paid only after a fresh answer of its store."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from assent._client.keeping import NotKept, keep, keep_all
from assent._client.payment_state.rules.model import Status
from assent._client.payments.results.results import Outcome, PaymentInfo
from assent._client.payments.results.unkept import Unkept
from assent._client.payments.wording import NOT_KEPT
from assent._client.stored_log.remote import local_log
from assent._client.stored_log.uploader import uploader_of
from cluster.errors import ClusterError, UsageError, WrongPassphrase
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.party import Party
from cluster.protocol.records.client.payment_terms import PaymentCondition
from cluster.protocol.records.client.payments import Origin, PaymentKind

__all__ = ["await_payment", "confirm_error", "confirmed_payments", "unconfirmed"]

_UNPAID = (Status.WITHDRAWN, Status.FAILED, Status.CANCELLED)
_UNSIGNED = (Status.QUEUED, Status.AWAITING_APPROVAL)
_URGENT = (PaymentKind.RESCUE, PaymentKind.REFUND)
_UNCONFIRMED = "it is stopped here, but the state store has not confirmed that; do not pay another way yet"


def unconfirmed(info: PaymentInfo) -> PaymentInfo:
    """Return a stopped payment as `cancelling`, since another writer may still pay it."""
    if info.status not in _UNPAID:
        return info
    return replace(info, status=Status.CANCELLING, final=False, explanation=_UNCONFIRMED, condition=None)


def confirm_error(party: Party, error: ClusterError, *, has_instructed: bool, is_prompt: bool) -> None:
    """Wait until the store backs the `outcome` of an error. Otherwise remove that outcome, or raise NotKept.

    With `has_instructed`, the error also acknowledges a stored payment or bump. With `is_prompt`, an error without
    a payment does not wait.
    """
    info = _payment_of(error)
    is_unpaid = error.facts["outcome"] == Outcome.NOT_PAID
    if isinstance(error, NotKept):
        if is_unpaid or error.facts["outcome"] == Outcome.PENDING:
            _weaken(error, Outcome.PENDING)
    elif is_unpaid and _must_not_wait(error, is_prompt=is_prompt):
        _weaken(error, None)
    elif is_unpaid or has_instructed:
        try:
            keep(party, fresh=is_unpaid)
        except NotKept as pending:
            if info is None and isinstance(error, UsageError):
                return _weaken(error, None)  # no repeat would help
            pending.facts = {"payment": info}
            _weaken(pending, Outcome.PENDING)
            raise pending from None
    return None


def _must_not_wait(error: ClusterError, *, is_prompt: bool) -> bool:
    """Return True if the owner must see the error at once, or would first be asked for the passphrase."""
    if isinstance(error, WrongPassphrase):
        return True
    info = _payment_of(error)
    return is_prompt if info is None else info.kind in _URGENT


def _payment_of(error: ClusterError) -> PaymentInfo | None:
    info = error.facts.get("payment")
    return info if isinstance(info, PaymentInfo) else None


def _weaken(error: ClusterError, outcome: Outcome | None) -> None:
    info = _payment_of(error)
    error.facts = {**error.facts, "payment": None if info is None else unconfirmed(info), "outcome": outcome}


def confirmed_payments(party: Party, payments: Sequence[PaymentInfo]) -> list[PaymentInfo]:
    """Return payments for display. A writer that has no way to ask its store shows the stops that it has confirmed."""
    party.leave()
    try:
        if any(info.status in _UNPAID for info in payments) and _ask_if_possible(party):
            return list(payments)
    except NotKept:
        payments = list(map(unconfirmed, payments))
    unkept = _unkept(party.datadir)
    return [_as_kept(info, unkept) for info in payments]


def await_payment(party: Party, info: PaymentInfo) -> None:
    """Wait until the store has an unsigned payment, since a program that is shown one stops repeating its key."""
    party.leave()
    if info.status in _UNSIGNED and _is_unkept(info, _unkept(party.datadir)):
        try:
            keep_all(party.datadir)
        except NotKept as error:
            error.facts = {"payment": info, "outcome": Outcome.PENDING}
            raise


def _ask_if_possible(party: Party) -> bool:
    """Get a fresh answer, or raise NotKept. Return False for a writer that has neither its keys nor a service."""
    access = uploader_of(party.datadir).access
    prompt, access.prompt = access.prompt, None  # reading needs no passphrase
    try:
        keep(party, fresh=True)
    except NotKept as error:
        if (
            access.keys is not None
            or process_at(party.datadir.control_socket)
            or error.code != "store-pending"
        ):
            raise
        return False
    finally:
        access.prompt = prompt
    return True


def _unkept(datadir: DataDir) -> Unkept:
    with local_log(datadir) as log:
        return Unkept.of(datadir, log)


def _is_unkept(info: PaymentInfo, unkept: Unkept) -> bool:
    return info.id in unkept.payments and info.kind not in _URGENT


def _as_kept(info: PaymentInfo, unkept: Unkept) -> PaymentInfo:
    if info.status in _UNSIGNED and _is_unkept(info, unkept):
        return replace(info, explanation=NOT_KEPT, condition=PaymentCondition.NOT_KEPT)
    is_revoked = unkept.has_revoked and info.origin is Origin.TOKEN
    return unconfirmed(info) if is_revoked or unkept.stopped & {info.id, info.batch} else info

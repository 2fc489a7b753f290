"""Lets a client call a payment withdrawn or not paid only after a fresh answer of its store."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from assent._client.keeping import NotKept, keep
from assent._client.payment_state.model import Status
from assent._client.payments.results import Outcome, PaymentInfo
from assent._client.stored_log.uploader import uploader_of
from cluster.errors import ClusterError, UsageError, WrongPassphrase
from cluster.io.state_store.mark import Mark, decode_mark
from cluster.io.state_store.mark_file import MARK_NAME
from cluster.process.control_socket import process_at
from cluster.process.party import Party
from cluster.protocol.records.payments import Origin, PaymentKind, StopRecord
from cluster.protocol.records.table import read

__all__ = ["confirm_error", "confirmed_payments", "unconfirmed"]

_UNPAID = (Status.WITHDRAWN, Status.FAILED, Status.CANCELLED)
_UNCONFIRMED = "it is stopped here, but the state store has not confirmed that; do not pay another way yet"
_OWNER_TAG_BYTES = 16


def unconfirmed(info: PaymentInfo) -> PaymentInfo:
    """Return a stopped payment as `cancelling`, since another writer may still pay it."""
    if info.status not in _UNPAID:
        return info
    return replace(info, status=Status.CANCELLING, final=False, explanation=_UNCONFIRMED)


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
    return is_prompt if info is None else info.kind in (PaymentKind.RESCUE, PaymentKind.REFUND)


def _payment_of(error: ClusterError) -> PaymentInfo | None:
    info = error.facts.get("payment")
    return info if isinstance(info, PaymentInfo) else None


def _weaken(error: ClusterError, outcome: Outcome | None) -> None:
    info = _payment_of(error)
    error.facts = {**error.facts, "payment": None if info is None else unconfirmed(info), "outcome": outcome}


def confirmed_payments(party: Party, payments: Sequence[PaymentInfo]) -> list[PaymentInfo]:
    """Return payments for display. A writer that has no way to ask its store shows the stops that it has confirmed."""
    if all(info.status not in _UNPAID for info in payments):
        return list(payments)
    access = uploader_of(party.datadir).access
    prompt, access.prompt = access.prompt, None  # reading needs no passphrase
    try:
        keep(party, fresh=True)
    except NotKept as error:
        is_locked = access.keys is None and not process_at(party.datadir.control_socket)
        if is_locked and error.code == "store-pending":
            return _without_new_stops(party, payments)
        return list(map(unconfirmed, payments))
    finally:
        access.prompt = prompt
    return list(payments)


def _without_new_stops(party: Party, payments: Sequence[PaymentInfo]) -> list[PaymentInfo]:
    stopped = set[str | None]()
    has_revoked = False
    party.enter()
    for record in party.store.read(min(_last_mark(party).head.height, party.store.height)):
        has_revoked |= record.kind == "token-revoked"
        if record.kind == "payment-stop" and isinstance(stop := read(record), StopRecord):
            stopped.add(stop.payment.hex())
    party.leave()

    def is_new(info: PaymentInfo) -> bool:
        return info.id in stopped or info.batch in stopped or (has_revoked and info.origin is Origin.TOKEN)

    return [unconfirmed(info) if is_new(info) else info for info in payments]


def _last_mark(party: Party) -> Mark:
    try:
        content = (party.datadir.path / MARK_NAME).read_bytes()
    except OSError:
        return Mark()
    return decode_mark(content, content[:_OWNER_TAG_BYTES])  # only the keys could check whose it is

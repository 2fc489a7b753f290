"""What a typed id means, and whether that may be approved without anybody looking at it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from cluster.errors import UsageError, one_line
from policy.profile.wording import shown

if TYPE_CHECKING:
    from assent._client.payments.results.request_ids import PaymentRequest

__all__ = ["Found", "found_proposal", "id_digits", "no_open_request", "unknown_id"]


@dataclass(frozen=True, slots=True)
class Found[T]:
    """The entry that a typed id means.

    Attributes:
        id: the entry's own id.
        doubt: why the typed id may not mean all of this entry, or "". Only the first device knows payment ids and
            keys, and a thief there could answer with any request.
    """

    entry: T
    id: str
    doubt: str = ""

    def require_certain(self) -> None:
        """Raise UsageError if there is a doubt. Call it before an approval that no person confirms."""
        if self.doubt:
            raise UsageError(
                f"{self.doubt}; without a confirmation, check {self.id[:16]} and give that id",
                code="invalid-id",
            )


def found_proposal[T](entry: T, proposal_id: str, digits: str) -> Found[T]:
    """Return a proposed payee or policy change whose id begins with `digits`.

    Its author can try ids until one begins like a few digits that mean something else, such as a payment's key.
    """
    doubt = f"{digits} begins the id of a proposal, but may also mean something else"
    return Found(entry, proposal_id, "" if len(digits) >= 16 else doubt)


def id_digits(typed: str) -> str:
    """Return a typed id in lower case if it has 8 to 64 hex digits, and otherwise ""."""
    digits = typed.lower()
    return digits if 8 <= len(digits) <= 64 and not set(digits) - set("0123456789abcdef") else ""


def unknown_id(typed: str, trouble: str = "") -> UsageError:
    """Return the error for an id that means nothing here. `trouble` says why no payment could be looked up."""
    lookup = f" (a payment's id or key could not be looked up: {one_line(trouble)})" if trouble else ""
    if digits := id_digits(typed):
        return UsageError(
            f"this device knows no id {digits}{lookup}; `assent pending` lists the ids", code="unknown-id"
        )
    return UsageError(
        f"'{shown(typed, 64)}' is no payment's key{lookup}, so ID must be at least 8 hex digits of an id; "
        "`assent pending` lists the ids",
        code="invalid-id",
    )


def no_open_request(payment: PaymentRequest) -> UsageError:
    """Return the error for a payment of which this device knows no request."""
    error = UsageError(
        f"payment {payment.id[:12]} is {payment.status.replace('_', ' ')}, and has no open request here; "
        f"`assent payments {payment.id[:12]}` shows who answered what",
        code="unknown-id",
    )
    error.facts["txid"] = payment.txid or None
    return error

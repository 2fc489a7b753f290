"""Compares a request with earlier ones: payments that it may repeat, and refusals of its payees."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Literal

from msgspec import Struct

from cluster.protocol.messages.spending.closing import Refused
from cluster.protocol.messages.spending.signing import MAX_TOLD_REFUSALS, MAX_TOLD_SECONDS, PayeeRefused
from policy.profile.lock_words import HEIGHT_WARNING
from policy.profile.values import carries_only_data
from taproot import Spend, SpendOutput

if TYPE_CHECKING:
    from cluster.protocol.requests.subject import Subject

_DAY_MS = 86_400_000

REPEAT_MS = 30 * _DAY_MS
"""For how long the same amount to the same payee is pointed out as a repeat."""

BINDS_MS = 7 * _DAY_MS
"""For how long a payment to a refused payee needs the approval of the approver who refused."""

WARNS_MS = 90 * _DAY_MS
"""For how long a refusal is shown with every payment to the same payee."""

MAX_REFUSALS = 128
"""The most refused requests that are kept for one party."""

MAX_REFUSED_PROOFS = 32
"""The same for requests for proofs. They have their own limit, so that they never displace a payment's refusal."""

MAX_CHANGES = 4
"""How often a party can renew or take back its refusal of one PSBT. After that the refusal stays."""

Payments = tuple[tuple[bytes, int], ...]
"""Pairs of a payee and an amount in sats. The payee of an invoice is its node, whether by swap or by channel."""

LABELS = {
    "elsewhere": "REFUSED ELSEWHERE",
    "refused": "REFUSED BEFORE",
    "removed": "REMOVED PAYEE",
    "repeat": "REPEAT",
}
"""What stands before the colon in each kind of warning about an earlier request."""


def paid_outputs(spend: Spend) -> list[SpendOutput]:
    """Return the outputs that pay somebody."""
    return [output for output in spend.outputs_to_others if not carries_only_data(output)]


def payments_in(spend: Spend) -> Payments:
    """Return whom a spend pays, and how much."""
    return tuple((output.payee, output.amount_sats) for output in paid_outputs(spend))


def covered_by_refusal(subject: Subject) -> Payments:
    """Return what a refusal of a request covers: its payments. A proof's text counts as a payee of 0 sat."""
    return payments_in(subject.spend) if subject.proof is None else ((subject.rejection_id, 0),)


def refused_by(subject: Subject) -> Refused:
    """Return the ids and payments that a refusal of a request covers."""
    psbt_id = subject.psbt_id if subject.proof is None else subject.spend_id
    return Refused(subject.request_id, subject.spend_id, psbt_id, covered_by_refusal(subject))


def payees_of(subject: Subject) -> frozenset[bytes]:
    """Return the payees in `covered_by_refusal`."""
    return frozenset(dict(covered_by_refusal(subject)))


def most_refusals(*, of_proofs: bool) -> int:
    """Return how many refused proofs, or refused payments, are kept for one party."""
    return MAX_REFUSED_PROOFS if of_proofs else MAX_REFUSALS


def coins_in(spend: Spend) -> tuple[tuple[bytes, int], ...]:
    """Return what a spend uses up: its coins or, if it pays through channels, its payment hash."""
    if spend.channel_payment is not None:
        return ((spend.channel_payment.invoice.payment_hash, 0),)
    return tuple((coin.outpoint.txid, coin.outpoint.vout) for coin in spend.inputs)


class Precedent(Struct, frozen=True):
    """Another request, which at `at_ms` was made, approved by this device's owner, or signed by this device."""

    how: Literal["open", "approved", "signed"]
    request_id: bytes
    spend_id: bytes
    at_ms: int
    coins: tuple[tuple[bytes, int], ...]
    payments: Payments

    @classmethod
    def open(cls, subject: Subject, at_ms: int) -> Precedent:
        """Describe a request that still waits."""
        spend = subject.spend
        return cls("open", subject.request_id, subject.spend_id, at_ms, coins_in(spend), payments_in(spend))

    def repeated_by(self, spend: Spend) -> list[SpendOutput]:
        """Return the outputs of `spend` with the same payee and amount, or none if only one of the two can be paid."""
        if not (payments := spend.paid.intersection(self.payments)):
            return []
        same = [output for output in paid_outputs(spend) if (output.payee, output.amount_sats) in payments]
        return same if same and set(self.coins).isdisjoint(coins_in(spend)) else []


class EarlierRefusal(Struct, frozen=True):
    """A party's refusal that covers these `payees` of a request. `policy_ms` is its time on the policy clock.

    `is_running` is True for a rejection that the board times, which binds whatever its date.
    """

    identity: bytes
    said_at_ms: int
    policy_ms: int
    payees: frozenset[bytes]
    is_running: bool = False


def refusal_among(spend: Spend, refused: Payments, party: bytes, at_ms: int) -> PayeeRefused | None:
    """Describe the refusal of the payments `refused`, or return None if `spend` pays none of their payees."""
    amounts = dict(refused)
    same = [output for output in paid_outputs(spend) if output.payee in amounts]
    if not same:
        return None
    more = len({output.payee for output in same}) - 1
    at_s = min(at_ms // 1000, MAX_TOLD_SECONDS)
    return PayeeRefused(same[0].index, more, at_s, amounts[same[0].payee], party[:8])


def most_telling(refusals: Iterable[PayeeRefused]) -> list[PayeeRefused]:
    """Return the newest refusals. Each party's newest comes first, so that nobody's many can hide another's one."""
    newest = sorted(refusals, key=lambda refusal: -refusal.at_s)
    firsts = {refusal.party: refusal for refusal in reversed(newest)}
    return sorted(newest, key=lambda refusal: refusal is not firsts[refusal.party])[:MAX_TOLD_REFUSALS]


def labelled(kind: str, text: str) -> str:
    """Return a warning of a kind in `LABELS`."""
    return f"{LABELS[kind]}: {text}"


def warning_kinds(warnings: Iterable[str]) -> list[str]:
    """Return for a page the kind that `labelled` gave each warning, `height` for a locked height, or else ""."""
    kinds = {label: kind for kind, label in LABELS.items()}
    return [
        "height" if it.startswith(HEIGHT_WARNING) else kinds.get(it.partition(": ")[0], "") for it in warnings
    ]

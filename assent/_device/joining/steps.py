"""Number the crossings of the air gap in a set-up. Both sides read the number off the bundle, so they agree.

The numbers only guide the owner; no check relies on them.

A set-up has 12 crossings, in six round trips: the signer's commitment, its opening, its approval, ChillDKG's first
message, its signature of the transcript, and its acknowledgement. Each bundle depends on the answer before it.
Merging the third and fourth would mean signing under a roster that is not approved yet, and ChillDKG assumes that the
host keys are already authenticated.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

from cluster.errors import ClusterError
from cluster.features.airgap.device.envelope import (
    AnswerEnvelope,
    BundleEnvelope,
    Content,
    InvitationEnvelope,
    NewcomerEnvelope,
    ParticipantEnvelope,
    ServerEnvelope,
)
from cluster.features.pairing.protocol.admission.messages import (
    read_inviter_message,
    read_newcomer_message,
)
from cluster.features.pairing.protocol.messages import ServerReply, read_device_message
from cluster.features.pairing.protocol.participant import UNOPENED
from cluster.protocol.messages.codec import BadMessage, decode, header_of, open_inner
from cluster.protocol.messages.kinds import NO_ID, Header, Kind, SignedMessage
from cluster.protocol.messages.spending.offline import Bundle, BundleAnswer

__all__ = ["ADMISSION_STEPS", "SET_UP_STEPS", "Step", "is_last_answer", "step_of"]

SET_UP_STEPS, ADMISSION_STEPS = 12, 6


@dataclass(frozen=True, slots=True)
class Step:
    """One crossing: odd numbers go to the signer. An extra one brings what step `number` could not."""

    number: int
    total: int = SET_UP_STEPS
    is_extra: bool = False

    def __str__(self) -> str:
        return "Extra step" if self.is_extra else f"Step {self.number} of {self.total}"


_KEYGEN_STEPS = {
    Kind.KEYGEN_PROPOSE: Step(7),
    Kind.KEYGEN_COORDINATOR1: Step(9),
    Kind.KEYGEN_CERTIFICATE: Step(11),
    Kind.KEYGEN_FINAL: Step(11, is_extra=True),
    Kind.RECOVERY_ACK: Step(12),
    Kind.KEYGEN_MESSAGE2: Step(10),
    Kind.KEYGEN_FAULT: Step(12, is_extra=True),
    Kind.KEYGEN_CONSENT: Step(8),
}
"""The first of these kinds that a bundle or an answer holds gives its step."""


def step_of(content: Content) -> Step | None:
    """Return the step in which `content` is carried, or None if it is unreadable or no part of a set-up."""
    with suppress(ValueError, BadMessage, ClusterError):
        match content:
            case ServerEnvelope(heard=heard):
                reply = decode(heard, ServerReply)
                if not reply.openings or UNOPENED in reply.openings:
                    return Step(3 if reply.plan else 1)
                return Step(5, is_extra=all(reply.yes))
            case ParticipantEnvelope(said=message):
                said = read_device_message(message)[0]
                return Step(6 if said.yes or said.refuses else 4 if said.plan else 2)
            case BundleEnvelope(bundle=signed) | AnswerEnvelope(answer=signed):
                kinds = {header.kind for header in _headers(signed)}
                return next((step for kind, step in _KEYGEN_STEPS.items() if kind in kinds), None)
            case InvitationEnvelope(heard=heard):
                offer = read_inviter_message(heard)
                return Step(5 if offer.opening else 3 if offer.plan else 1, ADMISSION_STEPS)
            case NewcomerEnvelope(said=message):
                answer = read_newcomer_message(message)
                if answer is not None:
                    has_decided = answer.agrees or answer.refuses or answer.declines
                    return Step(6 if has_decided else 4 if answer.opening else 2, ADMISSION_STEPS)
    return None


def is_last_answer(answer: SignedMessage) -> bool:
    """Return True if the signer of this verified answer has shown the first address."""
    body = open_inner(answer, Kind.BUNDLE_ANSWER).body
    return isinstance(body, BundleAnswer) and body.has_all_acks


def _headers(signed: SignedMessage) -> list[Header]:
    message = open_inner(signed, Kind.BUNDLE, Kind.BUNDLE_ANSWER)
    assert isinstance(message.body, Bundle | BundleAnswer)
    if message.header.request_id != NO_ID:
        return []
    return [header_of(inner.letter) for inner in message.body.letters]

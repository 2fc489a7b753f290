"""Progress events of a signing request."""

from __future__ import annotations

from typing import ClassVar

from assent.events import Event, Level
from cluster.requests.confirmation_code import request_words
from cluster.requests.subject import request_number

__all__ = [
    "CoordinatorNotNotified",
    "NodeReported",
    "NumberNeeded",
    "RemedyKnown",
    "RequestSent",
    "SignatureReused",
]


class SignatureReused(Event, frozen=True):
    """The same request was signed earlier, so no node is asked."""

    def describe(self) -> str:
        """Return a notice."""
        return "this was signed before; reusing the signature"


class RequestSent(Event, frozen=True):
    """A signing request was stored and handed to the connection. `is_repeat` marks one that was sent before."""

    request_id: bytes
    is_repeat: bool

    def describe(self) -> str:
        """Return the request's id and confirmation code."""
        head = (
            "asking again for the same request" if self.is_repeat else f"request {self.request_id.hex()[:16]}"
        )
        return f"{head}\n  match words: {request_words(self.request_id)}"


class NodeReported(Event, frozen=True):
    """A node's verdict or reachability changed."""

    node: str
    status: str

    def describe(self) -> str:
        """Return the node's name and status."""
        return f"  {self.node}: {self.status}"


class NumberNeeded(Event, frozen=True):
    """An owner must type the request's number to approve it (`is_certain`), or may be asked for it."""

    request_id: bytes
    is_certain: bool

    def describe(self) -> str:
        """Return the number."""
        number = request_number(self.request_id)
        if self.is_certain:
            return f"  the number for that owner: {number} (assent approve ID --number {number})"
        return f"  the number, if an owner is asked for it: {number}"


class RemedyKnown(Event, frozen=True):
    """A node is blocked by something that no approval can change, and `remedy` says what helps."""

    level: ClassVar[Level] = Level.WARNING
    remedy: str

    def describe(self) -> str:
        """Return the remedy."""
        return f"  {self.remedy}"


class CoordinatorNotNotified(Event, frozen=True):
    """An external co-signer finished a transaction, but the coordinator did not acknowledge it."""

    level: ClassVar[Level] = Level.WARNING

    def describe(self) -> str:
        """Return how to notify the nodes later."""
        return "the coordinator did not answer; import the PSBT again to notify the nodes"

"""Follow the requests of one proof: report their news, and explain why one is not signed."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from assent._client.proofs.events import ApprovalNeeded, PartSigned, SignerOffline
from assent._client.proofs.refusals import with_way_back
from assent._client.session import ClientSession
from assent._client.signing.errors import RESUME, outcome_error
from assent._client.signing.events import ActsAwaited, ApprovalAwaited, RoundTripNeeded
from assent._client.signing.signing import Followed
from assent.events import Event
from cluster.errors import ClusterError, NoQuorum
from cluster.process.device_connection import ClientConnection

__all__ = ["Parts"]


class Parts:
    """Follows the requests of one proof, and reports once what is the same for all of them."""

    def __init__(self, client: ClientSession, followed: Sequence[Followed], total: int) -> None:
        self.followed = followed
        self.seen_open: set[bytes] = set()
        """The ids of the requests that a coordinator has reported as open during this wait."""
        self._client = client
        self._total = total
        self._unsigned = len(followed)
        self._reported: set[Event] = set()

    def is_done(self) -> bool:
        """Report the news. Return True once all requests are signed, or one has failed."""
        for part in self.followed:
            if part.view.open_at:
                self.seen_open.add(part.view.subject.request_id)
            self._report(part, part.news())
        unsigned = [part.view for part in self.followed if part.view.final is None]
        if len(unsigned) < self._unsigned and self._total > 1:
            self._client.progress(PartSigned(self._total - len(unsigned), self._total))
        self._unsigned = len(unsigned)
        return not unsigned or any(not view.open or view.hopeless for view in unsigned)

    def error(self, connection: ClientConnection) -> ClusterError | None:
        """Return why the proof is not signed, or None if it is."""
        unsigned = [part for part in self.followed if part.view.final is None]
        if not unsigned:
            return None
        part = min(unsigned, key=lambda it: it.view.open and not it.view.hopeless)
        for each in unsigned if part.view.open else [part]:
            self._report(each, each.verdicts.events(each.view))
        heard = connection.client.cluster.heard
        resume = RESUME
        if len(unsigned) > 1:
            resume = (
                f"{len(unsigned)} requests of this proof are unsigned, and each needs its approvals; {RESUME}"
            )
        error = outcome_error(part.view, part.verdicts, connection.silence, heard=heard, resume=resume)
        if isinstance(error, NoQuorum) and part.view.open and (offline := self._offline(part)) is not None:
            return NoQuorum(f"{error}; {offline.describe()}", code=error.code)
        return with_way_back(error, part.view)

    def _report(self, part: Followed, events: Iterable[Event]) -> None:
        """One line says who must act, and one how, in place of a line for each node."""
        advice: list[Event] = []
        for event in events:
            if isinstance(event, ActsAwaited):
                self._client.progress(replace(event, command=""))
            elif not isinstance(event, ApprovalAwaited | RoundTripNeeded):
                self._client.progress(event)
            if isinstance(event, ApprovalAwaited) or (isinstance(event, ActsAwaited) and event.command):
                advice.append(ApprovalNeeded(part.view.subject.request_id))
        is_waiting = part.view.open and part.verdicts.have_answered()
        if is_waiting and (offline := self._offline(part)) is not None and offline.is_known:
            advice.append(offline)
        for event in advice if part.view.open else ():
            if event not in self._reported:
                self._reported.add(event)
                self._client.progress(event)

    def _offline(self, part: Followed) -> SignerOffline | None:
        """A coordinator knows that a signer is air-gapped only once it has seen a bundle of it."""
        view, roster = part.view, self._client.party.need_roster()
        charter, places = view.subject.wallet.charter, view.votes.air_gap[0] if view.votes.air_gap else ()
        known = [roster.name_of(key) for key in view.nodes if charter.participant(key) in places]
        names = known or part.verdicts.reached("unreachable")
        return SignerOffline(tuple(names), view.subject.request_id, bool(known)) if names else None

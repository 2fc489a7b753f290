"""Get a request signed: reuse the stored signature, or ask the nodes and wait for them."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from msgspec.structs import replace

from assent._client.keeping import keep
from assent._client.session import ClientSession
from assent._client.signing.errors import RESUME, outcome_error
from assent._client.signing.events import RequestResumed, RequestSent, RequestSigned, SignatureReused
from assent._client.signing.phones import known_phones
from assent._client.signing.verdicts import Verdicts, report_news
from assent.events import Event, Progress
from cluster.devices.asked import ClientRequest, same_request
from cluster.devices.client_views import ENDED, SigningView
from cluster.errors import ClusterError, Waiting
from cluster.process.device_connection import ClientConnection, now
from cluster.protocol.machine.step import Step
from cluster.protocol.messages.kinds import Decision, SignerPart
from cluster.protocol.requests.subject import Signed, Subject
from policy.judging.tags import awaits_news
from taproot import SignedTransaction

__all__ = [
    "Followed",
    "RequestToSend",
    "SigningResult",
    "StoredRequest",
    "ask",
    "obtain_signature",
    "record_if_ended",
    "send_stored",
    "store_requests",
]

_QUIET_S = 5.0
"""Seconds to delay reporting that a node waits for its owner, while the other nodes may still sign without it."""


@dataclass(frozen=True, slots=True)
class SigningResult:
    """The outcome of a signing request that the nodes have signed.

    Attributes:
        subject: the request that was signed, which may be an identical earlier request.
        final: the finished transaction, or None while an external co-signer has yet to sign.
        signed: the signatures in `final`, or None if `final` is None.
        parts: the nodes' partial signatures, while an external co-signer has yet to sign.
    """

    subject: Subject
    verdicts: Verdicts
    final: SignedTransaction | None = None
    signed: Signed | None = None
    parts: tuple[SignerPart, ...] = ()

    @classmethod
    def of(cls, view: SigningView, verdicts: Verdicts) -> SigningResult:
        """Return the result of a request that the nodes have answered."""
        return cls(view.subject, verdicts, view.final, view.signed, view.parts)

    @property
    def missing_cosigners(self) -> tuple[str, ...]:
        """The names of the external co-signers that have yet to sign."""
        charter = self.subject.wallet.charter
        return tuple(
            charter.outsiders[part.participant - charter.n].name for part in self.parts if not part.psigs
        )


@dataclass(frozen=True, slots=True)
class Followed:
    """A request that was sent, with what has been reported about it. `quiet_until` is a monotonic time."""

    view: SigningView
    verdicts: Verdicts
    quiet_until: float

    @classmethod
    def of(cls, client: ClientSession, view: SigningView) -> Followed:
        """Begin to follow a request."""
        verdicts = Verdicts(client.party.need_roster(), known_phones(client.party.datadir))
        return cls(view, verdicts, time.monotonic() + _QUIET_S)

    def news(self, *, offline: bool = False) -> list[Event]:
        """Return the events since the last call, and queue the request again if the coordinator has lost it."""
        events = self.verdicts.events(self.view, defer_waits=time.monotonic() < self.quiet_until)
        if not offline:
            events += self.verdicts.missing_nodes(self.view)
        self.view.resend_if_lost()
        return events

    def wait(
        self,
        client: ClientSession,
        connection: ClientConnection,
        timeout_s: float,
        *,
        offline: bool,
        until: Callable[[], bool] = lambda: False,
        is_outdated: Callable[[], bool] = lambda: False,
    ) -> None:
        """Report the news until the request has ended, needs an air-gapped signer, or `until()` is true.

        Once `is_outdated()` is true, nobody is told to approve this request any more.
        """
        view = self.view

        def is_done() -> bool:
            if is_outdated():
                return True
            for event in self.news(offline=offline):
                client.progress(event)
            # Messages that arrive before the reply to our Hello are old, and the signature may still follow them.
            is_current = connection.client.cluster.greeted
            is_enough = is_current and (until() or (offline and _needs_a_round_trip(view, self.verdicts)))
            return is_enough or not view.open or view.hopeless

        connection.wait(is_done, timeout_s)

    def failure(
        self, client: ClientSession, connection: ClientConnection, *, offline: bool, resume: str = RESUME
    ) -> ClusterError:
        """Report what was held back so far, and return the error that says why the request is not signed."""
        view, verdicts = self.view, self.verdicts
        report_news(client.progress, verdicts, view)
        if offline and view.open and _needs_a_round_trip(view, verdicts):
            return _round_trip_error(view, verdicts)
        heard = connection.client.cluster.heard
        return outcome_error(view, verdicts, connection.silence, heard=heard, resume=resume)

    def signed_event(self, client: ClientSession) -> RequestSigned:
        """Return the event that names the nodes that approved. A signature can arrive before their verdicts do."""
        roster, charter = client.party.need_roster(), self.view.subject.wallet.charter
        signers = () if self.view.signed is None else self.view.signed.signers
        signing = [
            roster.name_of(node.identity)
            for node in charter.members
            if charter.participant(node.identity) in signers
        ]
        return RequestSigned(tuple(sorted({*signing, *self.verdicts.names(Decision.APPROVE)})))


def obtain_signature(
    client: ClientSession,
    subject: Subject,
    *,
    timeout_s: int,
    life_s: int,
    offline: bool = False,
    history: Sequence[ClientRequest] | None = None,
    before_asking: Callable[[], None] | None = None,
) -> SigningResult:
    """Get the nodes' signatures for the signing request `subject`.

    Repeating a call never signs twice. Stored signatures are reused, and an identical open request is resumed.

    Args:
        timeout_s: how long this call waits for the nodes.
        life_s: how long a new request stays valid.
        offline: an air-gapped signer is needed, so stop waiting once the online nodes have answered.
        history: the result of `client.asked_before(subject.spend)`, to avoid reading it again.
        before_asking: called just before the request is sent. Not called if stored signatures are reused.

    Raises:
        ClusterError: the request is not signed. `outcome_error` chooses the subclass.
        BadRequest: a second, independent parser read the PSBT differently. Any signature is then
            withheld.
    """
    history = client.asked_before(subject.spend) if history is None else history
    earlier = same_request(history, subject, now().wall_ms)
    if earlier is not None and (earlier.signed is not None or earlier.parts):
        keep(client.party)
    if earlier is not None and earlier.signed is not None:
        client.progress(SignatureReused())
        final = SignedTransaction(earlier.subject.finalise(earlier.signed), earlier.subject.spend.txid)
        return SigningResult(earlier.subject, Verdicts(client.party.need_roster()), final, earlier.signed)
    if earlier is not None and earlier.parts:
        return SigningResult(earlier.subject, Verdicts(client.party.need_roster()), parts=earlier.parts)
    if before_asking is not None:
        before_asking()
    result = SigningResult.of(*ask(client, subject, earlier, timeout_s, life_s, offline=offline))
    keep(client.party)
    return result


def ask(
    client: ClientSession,
    subject: Subject,
    earlier: ClientRequest | None,
    timeout_s: int,
    life_s: int,
    *,
    offline: bool = False,
) -> tuple[SigningView, Verdicts]:
    """Send a signing request, or resend `earlier`, and wait for the signatures. See `obtain_signature`."""
    with client.line() as connection:
        [stored] = store_requests(connection, [RequestToSend(subject, earlier, life_s)])
        keep(client.party)
        send_stored(client.progress, connection, [stored])
        view = stored.view
        followed = Followed.of(client, view)
        try:
            followed.wait(client, connection, timeout_s, offline=offline)
        finally:
            parsers_agree = view.read_again()  # already checked, unless nobody answered
            record_if_ended(connection, view)
            if not parsers_agree and view.fault is not None:
                raise view.fault
    if view.final is None and not view.parts:
        raise followed.failure(client, connection, offline=offline)
    client.progress(followed.signed_event(client))
    return view, followed.verdicts


def record_if_ended(connection: ClientConnection, view: SigningView) -> bool:
    """If a request has ended without a signature, record that it must not be resumed, and return True."""
    has_ended = view.final is None and not view.parts and view.state in ENDED
    if has_ended:
        connection.send(connection.client.give_up(view.subject.request_id, now(), os.urandom(32)))
    return has_ended


def _round_trip_error(view: SigningView, verdicts: Verdicts) -> Waiting:
    short_id = view.subject.request_id.hex()[:16]
    asking = ", ".join(verdicts.named(Decision.ASK, Decision.WAIT))
    first = f"once enough of {asking} have approved with `assent approve {short_id}`, " if asking else ""
    awaited, still = verdicts.signers_awaited(), verdicts.still_needed(view)
    if awaited is not None and not (still and set(awaited.nodes) <= set(still.names("carry"))):
        first = f"{awaited.describe()}; to sign without {' and '.join(awaited.nodes)}, approve it, wait, and then "
    return Waiting(
        f"waiting for the air-gapped signer: {first}run `assent offline export {short_id}` and take the bundle to it",
        code="awaiting-round-trip",
    )


def _needs_a_round_trip(view: SigningView, verdicts: Verdicts) -> bool:
    """Return True if all reachable nodes have answered, and too few approve or they demand an air-gapped signer."""
    reachable = [node.verdict for node in view.nodes.values() if node.reach != "unreachable"]
    if any(verdict is not None and awaits_news(verdict.codes) for verdict in reachable):
        return False
    approving = sum(verdict is not None and verdict.decision is Decision.APPROVE for verdict in reachable)
    still = verdicts.still_needed(view)
    is_short = approving < view.subject.route.approvals or bool(still and still.names("carry"))
    return bool(view.nodes) and None not in reachable and is_short


class RequestToSend(NamedTuple):
    """A new signing request, or the request `earlier`, which is to be resumed. An urgent one waits for no store."""

    subject: Subject
    earlier: ClientRequest | None
    life_s: int
    is_urgent: bool = False


class StoredRequest(NamedTuple):
    """A request that is in the record log and unknown to the connection. `step` sends it, unless it is resumed."""

    view: SigningView
    step: Step | None
    is_urgent: bool

    @property
    def id(self) -> bytes:
        """The request's id."""
        return self.view.subject.request_id


def store_requests(connection: ClientConnection, requests: Sequence[RequestToSend]) -> list[StoredRequest]:
    """Store the new requests in one commit. None is sent or resent before it is passed to `send_stored`."""
    client = connection.client
    stored = []
    commits = []
    for subject, earlier, life_s, is_urgent in requests:
        if earlier is not None:
            stored.append(StoredRequest(SigningView(earlier), None, is_urgent))
        else:
            request_id, step = client.ask_for(subject, now(), os.urandom(32), life_ms=life_s * 1000)
            commits.append(replace(step, send=()))
            stored.append(StoredRequest(client.signing.pop(request_id), replace(step, store=()), is_urgent))
    if commits:
        connection.send(*commits)
    return stored


def send_stored(progress: Progress, connection: ClientConnection, requests: Sequence[StoredRequest]) -> None:
    """Send new requests and queue resumed ones for resending. The state store must hold all but the urgent ones."""
    connection.client.signing.update({request.id: request.view for request in requests})
    if steps := [request.step for request in requests if request.step is not None]:
        connection.send(*steps)
    if not all(step.send for step in steps):  # stored before the coordinator's greeting
        connection.send(connection.client.repeat_now(now(), os.urandom(32)))
    for request in requests:
        progress(RequestResumed(request.id) if request.step is None else RequestSent(request.id))

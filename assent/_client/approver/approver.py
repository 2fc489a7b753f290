"""Let an approver (a person who approves payments but holds no share) list, approve and reject signing
requests.

The approver's device does not trust the coordinator's description of a payment. It parses the client's signed
request itself, using the wallet's public data. Two things stay unverified: the note that the client attached,
and the request's state as a coordinator reports it.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import ClassVar, Protocol

from assent._client.approver.shown_ids import check_prefix, store_shown
from assent._client.parsing.values import rescue_coordinator_of
from assent.events import Event, Level, Progress
from cluster.admin.control.pending import Approvals, ProofShown
from cluster.admin.signing.precedent_lines import precedents_at_approver
from cluster.admin.signing.proof_shown import proof_of
from cluster.admin.signing.request_details import approvals_at_approver
from cluster.devices.approver.person_requests import RequestView, without_renewed
from cluster.devices.client_views import ENDED
from cluster.errors import PeerError, Refused, UsageError, Waiting
from cluster.features.pairing.process.carrier import carry
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import PersonConnection, now
from cluster.process.party import opened
from cluster.protocol.keys.seed import Seed
from cluster.protocol.messages.states import StatusState
from cluster.protocol.roster.roster import Roster, match_words
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.spend_words import Earlier

__all__ = [
    "LOOK_S",
    "ClocksDiffer",
    "ListIncomplete",
    "OpenRequest",
    "OpenRequests",
    "WalletFirstSeen",
    "approver_connection",
    "check_delivered",
    "find_request",
    "find_shown",
    "list_requests",
    "require_list",
    "send_reply",
    "wallet_title",
]


LOOK_S = 30.0
"""Seconds to wait for a coordinator to send its list of requests or policy changes, and the listed items."""

_RECEIPTS_S = 10.0
_ANSWERS_S = 2.0

_REJECTIONS = {
    "person-clock": "this machine's clock is ahead of the coordinator's; correct it and try again",
    "person-expired": "this machine's clock is far behind the coordinator's; correct it and try again",
    "person-too-often": "you changed your reply to this request too often; only a rejection is accepted now",
    "request-final": "the request is already signed",
    "request-expired": "the request has expired",
    "request-closed": "the request is closed",
    "request-unknown": "the coordinator no longer knows this request",
}


class WalletFirstSeen(Event, frozen=True):
    """A coordinator sent a wallet that is new to this device. The user must compare its fingerprint to trust it."""

    title: str
    fingerprint: tuple[str, ...]

    def describe(self) -> str:
        """Return a message that asks the user to check that a node's owner sees the same wallet fingerprint."""
        return f"{self.title} is new on this device. Compare its fingerprint with a node owner's:"


class ListIncomplete(Event, frozen=True):
    """A coordinator did not send its whole list before the timeout."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return a warning that the coordinator's list may be incomplete, with the reason."""
        return (
            f"the list may be incomplete: {self.reason or 'the coordinator did not send all of it in time'}"
        )


class ClocksDiffer(Event, frozen=True):
    """This device's clock differs from the coordinator's, which affects when an approval expires."""

    level: ClassVar[Level] = Level.WARNING
    seconds: int

    def describe(self) -> str:
        """Return a warning that says by how many seconds the two clocks differ."""
        return (
            f"  this machine's clock and the coordinator's differ by {self.seconds} s; "
            "the age of your approval is measured from your clock"
        )


@dataclass(frozen=True, slots=True)
class OpenRequest:
    """A signing request that an approver can review.

    `replaces` lists the transactions that were signed earlier and spend some of the same coins. `precedents`
    are the warnings about earlier refusals of its payees, and about payments that it repeats.
    """

    view: RequestView
    replaces: tuple[Earlier, ...]
    approvals: Approvals
    precedents: tuple[str, ...] = ()
    proof: ProofShown | None = None

    @classmethod
    def of(cls, connection: PersonConnection, view: RequestView) -> OpenRequest:
        """Add to a downloaded request what this device knows about it."""
        approvals = approvals_at_approver(connection.person, view)
        waiting = (other.subject for other in connection.person.views.values() if other.state not in ENDED)
        earlier = precedents_at_approver(connection.person, view, connection.answered, now().wall_ms)
        if proof := proof_of(view.subject, waiting):
            return cls(view, (), approvals, tuple(earlier), proof)
        return cls(view, tuple(connection.replaced_by(view.subject.spend)), approvals, tuple(earlier))


@dataclass(frozen=True, slots=True)
class OpenRequests:
    """The signing requests that an approver's device fetched from the coordinators.

    `readable` holds the requests that could be parsed. `unreadable` maps the id of every other request to an
    error code.
    """

    readable: tuple[OpenRequest, ...]
    unreadable: Mapping[bytes, str]


class Listing[View](Protocol):
    """The interface shared by an approver's two downloaded lists: signing requests, and proposed policy changes."""

    @property
    def views(self) -> Mapping[bytes, View]:
        """The signing requests or policy changes that were parsed successfully, by id."""

    @property
    def unread(self) -> Mapping[bytes, str]:
        """The error code of each signing request or policy change that could not be parsed, by id."""


@contextmanager
def approver_connection(
    datadir: DataDir, unlock: Callable[[DataDir], Seed], progress: Progress, rescuer: str = ""
) -> Iterator[PersonConnection]:
    """Open an approver's data directory, connect to the coordinators, and yield the connection.

    Its roster changes when it catches up, so take `connection.person.roster` after fetching.

    `rescuer` is for an emergency sweep of the wallet when no coordinator is available. It has the form
    `NAME=tcp://HOST:PORT`, and names a node or client to connect to instead.
    """
    with opened(datadir, "person") as party:
        entry = rescue_coordinator_of(rescuer, party.need_roster(), "--rescue") if rescuer else None
        keys = party.keys(unlock(party.datadir))
        with PersonConnection(party, keys, carry, entry) as connection:
            known_ids = set(connection.person.wallets)
            try:
                yield connection
            finally:
                roster = connection.person.roster
                for wallet_id, wallet in connection.person.wallets.items():
                    if wallet_id not in known_ids:
                        fingerprint = match_words("wallet", wallet.recovery_data)
                        progress(WalletFirstSeen(wallet_title(wallet, roster), tuple(fingerprint)))


def wallet_title(wallet: Wallet, roster: Roster) -> str:
    """Return a wallet's name, threshold and nodes, such as `wallet vault (2 of 3: a, b, c)`."""
    charter = wallet.charter
    members = ", ".join(roster.name_of(member.identity) for member in charter.members)
    return f"wallet {charter.name} ({charter.t} of {charter.n}: {members})"


def list_requests(connection: PersonConnection, progress: Progress, *, include_ended: bool) -> OpenRequests:
    """Fetch the open requests from every coordinator. Raise PeerError if no coordinator replies."""
    person, ids, faults = connection.person, dict[bytes, None](), dict[bytes, str]()
    for _ in connection.rounds():
        _fetch(connection, None, progress)
        entries = [entry for entry in person.listed or () if include_ended or entry.state == StatusState.OPEN]
        ids |= dict.fromkeys(entry.request_id for entry in entries)
        faults |= person.unread
    require_list(connection)
    store_shown(connection.datadir, ids)
    views = without_renewed(person.views[request_id] for request_id in ids if request_id in person.views)
    unparsed = [request_id for request_id in ids if request_id in faults and request_id not in person.views]
    return OpenRequests(
        tuple(OpenRequest.of(connection, view) for view in views),
        {request_id: faults[request_id] for request_id in unparsed},
    )


def find_request(connection: PersonConnection, prefix: str, progress: Progress) -> RequestView:
    """Download and return the signing request whose id starts with the hex digits `prefix`.

    The coordinators are tried in turn until one supplies the request.

    Raises:
        UsageError: the prefix is invalid, or does not match exactly one request.
        Refused: the request cannot be parsed.
        PeerError: no coordinator replies.
    """
    prefix = prefix.lower()
    if not 8 <= len(prefix) <= 64 or set(prefix) - set("0123456789abcdef"):
        raise UsageError(
            "ID must be at least 8 hex digits of a request id; `assent requests` lists the ids",
            code="invalid-id",
        )

    def fetch(ids: set[bytes]) -> Iterable[bytes]:
        _fetch(connection, ids, progress)
        return [entry.request_id for entry in connection.person.listed or ()]

    view, codes = find_shown(connection, prefix, fetch, connection.person)
    if view is not None:
        return view
    require_list(connection)
    if not codes:
        raise UsageError(f"no request {prefix} is open; `assent requests` lists the ids", code="unknown-id")
    if len(codes) > 1:
        raise UsageError(f"several ids start with {prefix}; give more digits", code="ambiguous-id")
    raise Refused(f"cannot read the request ({codes[0]}), so no reply was sent", code="request-unreadable")


def find_shown[View](
    connection: PersonConnection,
    prefix: str,
    fetch: Callable[[set[bytes]], Iterable[bytes]],
    listing: Listing[View],
) -> tuple[View | None, list[str]]:
    """Look up a signing request or a policy change by the hex `prefix` of its id, trying each coordinator in
    turn.

    Args:
        fetch: downloads the given ids from the current coordinator, and returns every id that it has.
        listing: where `fetch` puts the downloaded entries.

    Returns:
        `(entry, [])` if exactly one id matches and its entry is valid.
        `(None, codes)` otherwise, with one error code for each matching id.
    """
    codes: dict[bytes, str] = {}
    for _ in connection.rounds():
        matches = {item_id for item_id in fetch(set()) if item_id.hex().startswith(prefix)}
        if len(matches) == 1:
            fetch(matches)
            view = listing.views.get(min(matches))
            if view is not None:
                check_prefix(connection.datadir, prefix, min(matches))
                store_shown(connection.datadir, matches)
                return view, []
        codes |= {item_id: listing.unread.get(item_id, "no answer") for item_id in matches}
    return None, list(codes.values())


def send_reply(connection: PersonConnection, view: RequestView, progress: Progress, *, approve: bool) -> None:
    """Sign the approver's approval or rejection of the request `view`, and send it to the nodes.

    Then wait briefly for the reachable nodes to acknowledge the reply.
    """
    try:
        connection.send(connection.person.says(view.subject.request_id, approve, now(), os.urandom(32)))
    except ValueError as error:
        raise Refused(f"{error}; no reply was sent", code="reply-not-allowed") from None
    reachable = sum(node.reach != "unreachable" for node in view.nodes.values())
    expected = max(1, min(reachable, len(view.subject.wallet.charter.members)))
    # A statement also counts after its request has ended, and leaves this device only while it runs.
    connection.wait(
        lambda: (view.over and not view.statements) or len(view.acknowledged_nodes()) >= expected, _RECEIPTS_S
    )
    if not approve:  # the verdicts that follow from a rejection arrive after its receipts
        connection.wait(lambda: view.over or view.state in ENDED, _ANSWERS_S)
    if behind_s := -connection.person.clock_differs_ms // 1000:
        progress(ClocksDiffer(abs(behind_s)))


def check_delivered(view: RequestView, roster: Roster, *, approve: bool) -> None:
    """Raise Refused or Waiting unless the approver's approval or rejection has reached enough nodes.

    One node is enough for an approval. A rejection needs n - t + 1 nodes, so that the remaining nodes cannot
    reach the threshold t.
    """
    if view.fault and not (view.is_delivered and view.acknowledged_nodes()):
        default = f"the coordinator did not accept the reply ({view.fault})"
        raise Refused(_REJECTIONS.get(view.fault, default), code="reply-rejected")
    if view.is_delivered:
        return
    charter, receipts = view.subject.wallet.charter, view.acknowledged_nodes()
    stored = f"{len(receipts)} of {charter.n} nodes have your reply"
    if view.state == StatusState.FINAL:
        raise Refused(
            f"the coordinator reports that the request is already signed, and {stored}; check with a node's owner",
            code="reply-too-late",
        )
    needs = "an approval needs 1" if approve else f"a rejection needs {charter.n - charter.t + 1}"
    missing = map(roster.name_of, view.unconfirmed_nodes())
    raise Waiting(
        f"{stored}, and {needs}; the coordinator forwards it to {', '.join(missing)} once they are online "
        "(`assent run` there, or the app on a phone); run this command again to check",
        code="reply-undelivered",
    )


def _fetch(connection: PersonConnection, ids: set[bytes] | None, progress: Progress) -> None:
    """Download the current coordinator's list of request ids, and the full requests in `ids` (None: all)."""
    connection.send(connection.person.look(ids, now(), os.urandom(32)))
    person = connection.person
    if not connection.wait(lambda: person.is_loaded, LOOK_S):
        progress(ListIncomplete(person.trouble))
    # The nodes' verdicts follow each request in a message of their own.
    connection.wait(lambda: all(view.nodes for view in person.views.values()), _ANSWERS_S)


def require_list(connection: PersonConnection) -> None:
    """Raise PeerError if the coordinator has not sent its list."""
    if not connection.person.has_listed:
        raise PeerError(connection.silence, code="coordinator-unreachable")

"""Get a text signed for a wallet's addresses: find the earlier requests for it, send the others, and wait for all."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from msgspec import Struct

from assent._client.datadir.records import reading_records
from assent._client.keeping import keep
from assent._client.proofs.events import AskingAnew, KeyPathNotUsed
from assent._client.proofs.following import Parts
from assent._client.proofs.refusals import claim_error
from assent._client.session import ClientSession
from assent._client.signing.closing import close_requests, report_receipts
from assent._client.signing.events import SignatureReused
from assent._client.signing.signing import (
    Followed,
    RequestToSend,
    record_if_ended,
    send_stored,
    store_requests,
)
from cluster.devices.asked import ClientRequest, proofs_with
from cluster.devices.client_views import SigningView
from cluster.errors import Refused, UsageError
from cluster.process.device_connection import now
from cluster.protocol.messages.kinds import NO_ID, Request
from cluster.protocol.messages.states import StatusState
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.proof_requests import MAX_PATHS, witnesses_of, write_claim
from cluster.protocol.requests.subject import Subject, read_once
from cluster.protocol.wallets.outputs import quorums
from cluster.protocol.wallets.wallet import Wallet
from taproot import WalletPath
from taproot.messages.message_proofs import encode_signature
from taproot.spend import Claim

__all__ = [
    "Asking",
    "SignedText",
    "Withdrawn",
    "claim_of",
    "close_open",
    "earlier_requests",
    "is_open",
    "renewing",
    "sign_text",
    "withdraw",
]

_LATE_WAIT_S = 10.0
"""How long the coordinators get to say whether an expired request was signed in time."""


class _RefusedEarlier(Exception):
    """A resumed request had been refused before this call. The argument is its id."""


@dataclass(frozen=True, slots=True)
class Asking:
    """How long to wait for the nodes, how long a new request stays open, and whether to leave out the prefix `smp`.

    `again` makes a new proof unless an earlier one is still waiting. `before_asking` may raise. It is not
    called if stored signatures are reused. With `renews`, a request that was refused since the last call
    is replaced. Otherwise that refusal is raised, since a program that polls must learn of it.
    """

    timeout_s: int
    life_s: int
    bare: bool = False
    again: bool = False
    before_asking: Callable[[], None] = lambda: None
    renews: bool = False

    def usable(self, earlier: list[ClientRequest]) -> list[ClientRequest]:
        """Return those of a proof's earlier requests that may be reused or resumed."""
        return [] if self.again and not any(map(is_open, earlier)) else earlier


class Withdrawn(Struct, frozen=True):
    """The ids of a withdrawn proof's requests in hex, and the nodes with and without a receipt for that.

    `is_confirmed` is True if there is at least one receipt.
    """

    request_ids: tuple[str, ...]
    is_confirmed: bool
    confirmed_by: tuple[str, ...] = ()
    unconfirmed_by: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class SignedText:
    """The encoded signature for each path, and the ids of the requests in hex."""

    signatures: dict[WalletPath, str]
    request_ids: tuple[str, ...]
    by_key_path: bool


def claim_of(request: ClientRequest) -> Claim:
    """Return the text and the paths of a proof's request."""
    claim = request.subject.proof
    assert claim is not None  # callers pass only proofs
    return claim


def is_open(request: ClientRequest) -> bool:
    """Return True if this client has stored no outcome of a request."""
    return request.signed is None and not request.closed


def earlier_requests(client: ClientSession, wallet: Wallet, words: str) -> list[ClientRequest]:
    """Return this client's requests for proofs whose texts may contain `words`, oldest first.

    The outcome of those that have expired is fetched first, since they may have been approved in time.
    """
    with reading_records(client.party):
        requests = proofs_with(client.party.records, wallet, words)
    if expired := [it for it in requests if is_open(it) and it.expires_at_ms <= now().wall_ms]:
        with client.line() as connection:
            views = [SigningView(request) for request in expired]
            connection.client.signing.update({view.subject.request_id: view for view in views})
            connection.wait(lambda: not any(view.open for view in views), _LATE_WAIT_S)
            for view in views:
                record_if_ended(connection, view)
    return requests


def close_open(client: ClientSession, requests: Iterable[ClientRequest]) -> bool:
    """Withdraw those of one wallet's requests that are open. Return False if no coordinator has confirmed that."""
    waiting = [request for request in requests if is_open(request)]
    request_ids = [request.subject.request_id for request in waiting]
    expires_at_ms = max((request.expires_at_ms for request in waiting), default=0)
    return not waiting or close_requests(
        client, waiting[0].subject.wallet.wallet_id, request_ids, expires_at_ms
    )


def withdraw(client: ClientSession, requests: Sequence[ClientRequest]) -> Withdrawn:
    """Withdraw the open requests of a proof. Raise UsageError if there is none."""
    request_ids = tuple(request.subject.request_id.hex() for request in requests if is_open(request))
    if not request_ids:
        signed = "; it is signed already" if requests and requests[-1].signed is not None else ""
        raise UsageError(f"no such proof is waiting on this client{signed}", code="proof-not-waiting")
    close_open(client, requests)
    receipts = report_receipts(client, list(map(bytes.fromhex, request_ids)))
    keep(client.party)
    return Withdrawn(request_ids, bool(receipts.confirmed), receipts.confirmed, receipts.unconfirmed)


def renewing[T](client: ClientSession, prove: Callable[[Asking], T], asking: Asking) -> T:
    """Call `prove`, and once more if it only found an earlier refusal, which may have been taken back since."""
    try:
        return prove(asking)
    except _RefusedEarlier as refused:
        client.progress(AskingAnew(refused.args[0], "was refused"))
    return prove(replace(asking, renews=False))


def sign_text(
    client: ClientSession,
    wallet: Wallet,
    text: str,
    paths: Collection[WalletPath],
    earlier: Sequence[ClientRequest],
    asking: Asking,
) -> SignedText:
    """Have `text` signed for each path. Those of `earlier` that ask the same are reused or resumed."""
    subjects = _subjects(client, wallet, text, sorted(paths))
    same = [_same_request(earlier, subject) for subject in subjects]
    requests = [request for request in same if request is not None and request.signed is not None]
    unsigned = [
        RequestToSend(subject, request, asking.life_s)
        for subject, request in zip(subjects, same, strict=True)
        if request is None or request.signed is None
    ]
    if unsigned:
        asking.before_asking()
        if earlier and _has_expired(earlier[-1]):
            client.progress(AskingAnew(earlier[-1].subject.request_id, "has expired"))
        requests += _ask(client, unsigned, len(subjects), asking)
    else:
        client.progress(SignatureReused())
    keep(client.party)
    signed = _signed_text(sorted(requests, key=lambda request: claim_of(request).paths), bare=asking.bare)
    if not signed.by_key_path:
        client.progress(KeyPathNotUsed(_key_path_signers(client, wallet)))
    return signed


def _has_expired(request: ClientRequest) -> bool:
    is_late = is_open(request) and request.expires_at_ms <= now().wall_ms
    return is_late or (request.signed is None and request.closed == StatusState.EXPIRED)


def _key_path_signers(client: ClientSession, wallet: Wallet) -> tuple[str, ...]:
    roster, charter = client.party.need_roster(), wallet.charter
    names = [roster.name_of(member.identity) for member in charter.members]
    names += [outsider.name for outsider in charter.outsiders]
    return tuple(names[participant] for participant in sorted(quorums(charter)[0]))


def _subjects(client: ClientSession, wallet: Wallet, text: str, paths: Sequence[WalletPath]) -> list[Subject]:
    parts = [tuple(paths[first : first + MAX_PATHS]) for first in range(0, len(paths), MAX_PATHS)]
    subjects = []
    for number, part in enumerate(parts, 1):
        note = f"part {number} of {len(parts)}" if len(parts) > 1 else ""
        request = Request(write_claim(Claim(text, part)), note, NO_ID)
        try:
            subjects.append(read_once(wallet, request, client.party.part.identity))
        except BadRequest as bad:
            raise claim_error(bad) from None
    return subjects


def _same_request(earlier: Sequence[ClientRequest], subject: Subject) -> ClientRequest | None:
    for request in reversed(earlier):
        is_alive = is_open(request) and request.expires_at_ms > now().wall_ms
        if request.subject.psbt == subject.psbt and (is_alive or request.signed is not None):
            return request
    return None


def _signed_text(requests: Sequence[ClientRequest], *, bare: bool) -> SignedText:
    witnesses: dict[WalletPath, tuple[bytes, ...]] = {}
    for request in requests:
        assert request.signed is not None
        witnesses.update(
            zip(claim_of(request).paths, witnesses_of(request.subject, request.signed), strict=True)
        )
    return SignedText(
        {path: encode_signature(witness, bare=bare) for path, witness in witnesses.items()},
        tuple(request.subject.request_id.hex() for request in requests),
        by_key_path=all(len(witness) == 1 for witness in witnesses.values()),
    )


def _ask(
    client: ClientSession, requests: Sequence[RequestToSend], total: int, asking: Asking
) -> list[ClientRequest]:
    """Store and send the requests together, and return them once signed. `total` includes those signed before."""
    with client.line() as connection:
        stored = store_requests(connection, requests)
        keep(client.party)
        send_stored(client.progress, connection, stored)
        parts = Parts(client, [Followed.of(client, request.view) for request in stored], total)
        try:
            connection.wait(parts.is_done, asking.timeout_s)
        finally:
            for part in parts.followed:
                record_if_ended(connection, part.view)
        error = parts.error(connection)
    if error is None:
        client.progress(parts.followed[-1].signed_event(client))
        return [request.view.asked for request in stored]
    if isinstance(error, Refused):
        # Nobody must be asked any longer for a proof that has failed.
        unsigned = [request.id for request in stored if request.view.signed is None]
        close_requests(client, requests[0].subject.wallet.wallet_id, unsigned)
    for request in stored if asking.renews else ():
        is_old_news = request.step is None and request.id not in parts.seen_open
        if is_old_news and request.view.state == StatusState.REFUSED:
            raise _RefusedEarlier(request.id)
    error.facts["request_ids"] = [request.id.hex() for request in stored]
    raise error

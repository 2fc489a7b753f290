"""Keeps the effect of the rejections that a node of release 15 stored with their requests (`kept-reply`).

The node also stored the payees of each one that it could parse, and those records bind by themselves. What is left
is the rejected transaction, and a request that it could not parse, which covers every payee until it can.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass

from msgspec import structs

from cluster.protocol.messages.codec import Message, stored_message
from cluster.protocol.messages.kinds import ApproverReply, Header, Request
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.precedents import KeptReplyRecord, RefusalRecord
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.precedents import BINDS_MS, EarlierRefusal, payees_of
from cluster.protocol.requests.proof_requests import carries_proof
from cluster.protocol.requests.psbt_id import without_signing_fields
from cluster.protocol.requests.subject import Subject, read_once
from cluster.protocol.wallets.wallet import Wallet


@dataclass(slots=True)
class _Rejection:
    record: KeptReplyRecord
    header: Header
    reply: ApproverReply
    request: Message
    parsed_with: Wallet | None = None
    payees: frozenset[bytes] | None = None

    def payees_in(self, wallet: Wallet) -> frozenset[bytes] | None:
        """Return the request's payees, or None while it does not parse."""
        if self.payees is None and self.parsed_with is not wallet:
            self.parsed_with = wallet
            self.payees = next(map(payees_of, self._readings(wallet)), None)
        return self.payees

    def _readings(self, wallet: Wallet) -> Iterator[Subject]:
        body = self.request.body
        assert isinstance(body, Request)
        # The request's id does not cover the leaf, so the client could have signed a copy with another.
        for leaf in dict.fromkeys((body.leaf, *wallet.routes)):
            with suppress(BadRequest):
                subject = read_once(wallet, structs.replace(body, leaf=leaf), self.request.header.sender)
                if subject.request_id == self.header.request_id:
                    yield subject


class KeptRejections:
    """The stored rejections that were not taken back, by approver, spend and PSBT."""

    def __init__(self, wallets: Mapping[bytes, Wallet]) -> None:
        self._wallets = wallets
        self._standing: dict[tuple[bytes, bytes, bytes], _Rejection] = {}

    def apply(self, entry: Body) -> None:
        """Note a new or replayed record."""
        standing = self._standing.items()
        match entry:
            case KeptReplyRecord():
                self._add(entry)
            case RefusalRecord(payments=()) if any(entry.psbt_id):
                self._standing = {key: it for key, it in standing if not _is_taken_back(it, entry)}
            case SnapshotRecord():
                self._standing = {key: it for key, it in standing if entry.at_ms < it.record.at_ms + BINDS_MS}
            case _:
                pass

    def _add(self, entry: KeptReplyRecord) -> None:
        reply, request = stored_message(entry.passed.reply), stored_message(entry.passed.request)
        assert isinstance(reply.body, ApproverReply)
        assert isinstance(request.body, Request)
        key = reply.header.sender, reply.body.spend_id, without_signing_fields(request.body.psbt)
        if reply.body.yes:
            self._standing.pop(key, None)
        else:
            self._standing[key] = _Rejection(entry, reply.header, reply.body, request)

    def needs(self, entry: KeptReplyRecord) -> bool:
        """Return True if start-up must replay this record."""
        return any(rejection.record == entry for rejection in self._standing.values())

    def refusals_of(self, subject: Subject) -> Iterator[EarlierRefusal]:
        """Yield the rejections that cover a request."""
        for rejection in self._standing.values():
            if covered := self._covered(rejection, subject):
                yield EarlierRefusal(rejection.header.sender, rejection.reply.said_at_ms, 0, covered)

    def _covered(self, rejection: _Rejection, subject: Subject) -> frozenset[bytes]:
        if rejection.reply.spend_id == subject.spend_id:
            return frozenset([subject.spend_id])
        wallet = self._wallets.get(rejection.header.wallet_id)
        if wallet is None or carries_proof(rejection.request) != (subject.proof is not None):
            return frozenset()
        refused = rejection.payees_in(wallet)
        return payees_of(subject) if refused is None else payees_of(subject) & refused

    def times(self, person: bytes, spend_id: bytes) -> list[int]:
        """Return when an approver has rejected a spend."""
        return [it.reply.said_at_ms for key, it in self._standing.items() if key[:2] == (person, spend_id)]


def _is_taken_back(rejection: _Rejection, entry: RefusalRecord) -> bool:
    is_same = (rejection.header.sender, rejection.reply.spend_id) == (entry.party, entry.spend_id)
    return is_same and rejection.reply.said_at_ms < entry.said_at_ms

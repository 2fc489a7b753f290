"""An index of the signing requests in a node's or approver's records, and of what the device answered."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Literal

from cluster.protocol.messages.codec import header_of, stored_message
from cluster.protocol.messages.kinds import ApproverReply, Decision, SignedMessage
from cluster.protocol.records.journal import (
    AnswerRecord,
    ApproverReplyRecord,
    FinalRecord,
    JudgedRecord,
    RequestRecord,
    SignedRecord,
)
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.rejections import RejectionRecord
from cluster.protocol.records.signer.sources import RefusedSpend
from cluster.protocol.records.table import read
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import parse_request
from cluster.protocol.wallets.wallet import Wallet
from policy.judging.tags import OWNER_NO
from taproot import Spend

__all__ = ["Answered", "Asked"]

_KINDS = frozenset(
    {"request", "judged", "answer", "unlocked-answer", "person-said", "signed", "final", "spent-refused"}
) | {"rejection"}


@dataclass(slots=True)
class Asked:
    """One stored request. `is_final` is True if the device has seen it fully signed or mined."""

    id: bytes
    wallet_id: bytes
    at_ms: int
    request: SignedMessage
    spend_id: bytes = b""
    is_final: bool = False
    _spend: Spend | None = None

    def mentions(self, parts: Iterable[bytes]) -> bool:
        """Return True if the request contains one of these scripts or txids. That is much cheaper than parsing it."""
        return any(part in self.request.letter for part in parts)

    def spend(self, wallets: Mapping[bytes, Wallet]) -> Spend | None:
        """Return the transaction, or None if the request is for a proof or no longer parses."""
        if self._spend is None and self.wallet_id in wallets:
            try:
                self._spend = parse_request(wallets[self.wallet_id], stored_message(self.request)).spend
            except BadRequest:
                return None
        return self._spend if self._spend is not None and self._spend.proof is None else None


class Answered:
    """A device's requests, and its last word on each transaction. `me` is its identity key."""

    def __init__(self, me: bytes) -> None:
        self.me = me
        self.count = 0
        """How many records have been read."""
        self.revision = 0
        """How many of those were about requests."""
        self.requests: dict[bytes, Asked] = {}
        self.replied_at_ms: dict[bytes, int] = {}
        """The time of an approver's latest reply, by spend id."""
        self.allowed: set[bytes] = set()
        """The spend ids that a node's policy has approved, whether or not the node was needed to sign."""
        self._owner: dict[bytes, bool] = {}
        self._policy_refused: set[bytes] = set()
        self._signed: set[bytes] = set()

    def catch_up(self, records: Sequence[Record]) -> Answered:
        """Read the records that were appended to `records` since the last call."""
        return self.add(records[self.count :])

    def add(self, records: Iterable[Record], *, since_ms: int = 0) -> Answered:
        """Read the next records, and skip those from before `since_ms`."""
        for record in records:
            self.count += 1
            if record.kind in _KINDS and (entry := read(record)).at_ms >= since_ms:
                self.revision += 1
                self._apply(entry, record.wallet_id)
        return self

    def newest(self, count: int | None = None) -> Iterator[Asked]:
        """Yield the requests, newest first."""
        return islice(reversed(self.requests.values()), count)

    def refused_by(self, asked: Asked) -> Literal["owner", "policy", ""]:
        """Return who refused a request's transaction, unless that was taken back or the device signed it."""
        if asked.spend_id in self._signed:
            return ""
        if self._owner.get(asked.spend_id) is False:
            return "owner"
        return "policy" if asked.spend_id in self._policy_refused else ""

    def is_approved(self, asked: Asked) -> bool:
        """Return True if the device signed a request's transaction, or its owner's approval stands."""
        is_wanted = self._owner.get(asked.spend_id, False) and not self.refused_by(asked)
        return is_wanted or asked.spend_id in self._signed

    def has_signature(self, asked: Asked) -> bool:
        """Return True if the device signed a request's transaction, or saw it signed and did not refuse it."""
        return asked.spend_id in self._signed or (asked.is_final and not self.refused_by(asked))

    def signed_spends(self, wallet: Wallet, parts: Collection[bytes]) -> Iterator[tuple[Asked, Spend]]:
        """Yield a wallet's signed requests that contain one of these scripts or txids, newest first."""
        for asked in self.newest():
            is_wanted = self.has_signature(asked) and asked.mentions(parts)
            if is_wanted and (spend := asked.spend({wallet.wallet_id: wallet})) is not None:
                yield asked, spend

    def sharing_coins(self, wallet: Wallet, given: Spend) -> Iterator[Spend]:
        """Yield a wallet's requested transactions, signed or not, that spend a coin of `given`."""
        coins = {coin.outpoint for coin in given.inputs}
        parents = {coin.txid for coin in coins}
        for asked in self.newest():
            spend = asked.spend({wallet.wallet_id: wallet}) if asked.mentions(parents) else None
            if spend is not None and any(coin.outpoint in coins for coin in spend.inputs):
                yield spend

    def _apply(self, entry: Body, wallet_id: bytes) -> None:
        match entry:
            case RequestRecord(request=request):
                request_id = header_of(request.letter).request_id
                self.requests.setdefault(request_id, Asked(request_id, wallet_id, entry.at_ms, request))
            case JudgedRecord():
                self._judged(entry)
            case AnswerRecord():
                self._answered(entry.request_id, entry.spend_id, yes=entry.yes)
            case ApproverReplyRecord(word=word) if header_of(word.letter).sender == self.me:
                reply = stored_message(word)
                assert isinstance(reply.body, ApproverReply)
                self._answered(reply.header.request_id, reply.body.spend_id, yes=reply.body.yes)
                self.replied_at_ms[reply.body.spend_id] = reply.body.said_at_ms
            case RejectionRecord():
                statement, rejected = entry.opened()
                if statement.author == self.me:
                    self._answered(statement.subject, rejected.spend_id, yes=False)
                    self.replied_at_ms[rejected.spend_id] = rejected.said_at_ms
            case SignedRecord():
                self._signed.add(entry.spend_id)
            case FinalRecord() | RefusedSpend() if entry.request_id in self.requests:
                self.requests[entry.request_id].is_final = True

    def _judged(self, entry: JudgedRecord) -> None:
        if entry.request_id in self.requests:
            self.requests[entry.request_id].spend_id = entry.spend_id
        if Decision(entry.decision) is Decision.APPROVE:
            self.allowed.add(entry.spend_id)
        if Decision(entry.decision) is not Decision.REFUSE:
            self._policy_refused.discard(entry.spend_id)
        # Other codes say only that the node could not judge, for example just after a restore.
        elif any(code.startswith("policy-") and code != OWNER_NO for code in entry.codes):
            self._policy_refused.add(entry.spend_id)

    def _answered(self, request_id: bytes, spend_id: bytes, *, yes: bool) -> None:
        if request_id in self.requests:
            self.requests[request_id].spend_id = spend_id
        self._owner[spend_id] = yes

"""Follows each request through a node's records, and keeps its entry in the listing up to date.

An entry is dated when this node signed, or else when the request ended here, or else when it arrived. Its names,
approvals and policy are those of that moment.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from msgspec.structs import replace

from assent._device.node_log.describing import request_entry
from assent._device.node_log.entries import Outcome
from assent._device.node_log.outline import as_signed, outline_of
from assent._device.node_log.overlaps import Overlaps
from assent._device.node_log.replies import Replies, When
from assent._device.node_log.scratch import Scratch
from assent._device.node_log.selection import Selection
from assent._device.node_log.state import NodeState
from assent._device.node_log.trail import Overlap, Trail
from cluster.protocol.messages.codec import stored_message
from cluster.protocol.messages.kinds import ApproverReply, Decision, Request
from cluster.protocol.messages.spending.closing import REFUSED_BY_OTHERS, WITHDRAWN
from cluster.protocol.messages.types import SignedMessage
from cluster.protocol.records.channel.channels import ChannelVerdictRecord, PaymentBooked, PaymentsEnded
from cluster.protocol.records.journal import (
    AnswerRecord,
    ApproverReplyRecord,
    ClosedRecord,
    FinalRecord,
    JudgedRecord,
    RequestRecord,
    SignedRecord,
)
from cluster.protocol.records.log import Body
from cluster.protocol.records.rejections import RejectionLifted, RejectionRecord
from cluster.protocol.records.signer.precedents import KeptReplyRecord, RefusalRecord
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.psbt_id import without_signing_fields
from cluster.protocol.wallets.charter_summary import participant_names
from cluster.signer.node.requests.tickets import MAX_REQUEST_LIFE_MS
from curve import tagged_hash
from policy.judging import tags
from taproot import PsbtRefused, Spend
from taproot.framing import sized
from taproot.lightning.invoices import NotProven

__all__ = ["Requests"]

_MAX_OUTDATED = 64

_CLOSED = {
    "request-expired": Outcome.EXPIRED,
    WITHDRAWN: Outcome.WITHDRAWN,
    REFUSED_BY_OTHERS: Outcome.REFUSED_BY_OTHERS,
}


class Requests:
    """The requests in the records so far."""

    def __init__(self, state: NodeState, scratch: Scratch, selection: Selection) -> None:
        self._state = state
        self._scratch = scratch
        self._selection = selection
        self._replies = Replies(state, scratch)
        self._trails = scratch.table("trail", Trail)
        self._overlaps = Overlaps(scratch)
        self._funded = scratch.table("funded", bytes)
        """By txid, the channel that a transaction funds."""
        self._live = scratch.table("live", bytes)
        """By the id of a PSBT, the requests for it that can still be signed."""
        self._outdated: dict[bytes, int] = {}
        """The open requests whose entries lag behind, with the time of their last record. Most end before `flush`."""

    def flush(self) -> None:
        """Bring all entries up to date. Call this before the node's state changes, and after the last record."""
        for request_id, now_ms in list(self._outdated.items()):
            trail = self._trails.get(request_id)
            assert trail is not None
            self._list(trail, now_ms)

    def apply(self, number: int, entry: Body, wallet_id: bytes) -> None:
        """Take the next record."""
        if len(self._outdated) > _MAX_OUTDATED:
            self.flush()
        match entry:
            case RequestRecord():
                self._add(number, entry, wallet_id)
            case (
                JudgedRecord()
                | AnswerRecord()
                | SignedRecord()
                | PaymentBooked()
                | FinalRecord()
                | ClosedRecord()
            ):
                if (trail := self._trails.get(entry.request_id)) is not None:
                    self._advance(trail, entry)
                    self._trails.put(trail.request_id, trail)
            case ChannelVerdictRecord():
                self._note_funding(entry)
            case PaymentsEnded():
                for request_id, _, left_sats in entry.ends:
                    self._end_channel_payment(request_id, left_sats)
            case _:
                self._take_reply(entry)

    def _take_reply(self, entry: Body) -> None:
        match entry:
            case ApproverReplyRecord():
                message = stored_message(entry.word)
                if (trail := self._trails.get(message.header.request_id)) is not None:
                    self._replies.add_approver(message, entry, trail)
                    self._list_if_open(trail, entry.at_ms)
            case RefusalRecord() if entry.party != self._state.me:
                self._replies.add_refusal(entry)
            case RejectionRecord():
                self._replies.add_statement(entry)
                if (trail := self._trails.get(entry.opened()[0].subject)) is not None:
                    self._list_if_open(trail, entry.at_ms)
            case RejectionLifted():
                self._replies.add_release(entry)
            case KeptReplyRecord():
                message = stored_message(entry.passed.reply)
                if isinstance(reply := message.body, ApproverReply) and not reply.yes:
                    when = When(entry.at_ms, reply.said_at_ms)
                    self._replies.add_rejection(reply.spend_id, message.header.sender, when)
            case _:
                pass

    def _add(self, number: int, entry: RequestRecord, wallet_id: bytes) -> None:
        message = stored_message(entry.request)
        request, header = message.body, message.header
        if not isinstance(request, Request):
            raise ValueError("it holds no request")
        spend, (note, names) = self._spend_in(request, wallet_id), _note_and_names(request, entry.request)
        trail = Trail(
            number=number,
            request_id=header.request_id,
            wallet_id=wallet_id,
            client=header.sender,
            requested_ms=entry.at_ms,
            expires_ms=min(header.expires_at_ms, entry.at_ms + MAX_REQUEST_LIFE_MS),
            psbt_id=self._psbt_id(request, wallet_id),
            note=note,
            names=names,
            spend=spend,
            is_verified=spend is not None and (self._state.keys[wallet_id] is not None or not spend.inputs),
            overlap=Overlap() if spend is None else self._overlaps.of(header.request_id, spend),
            share_epoch=self._state.holders(wallet_id)[0],
            at_ms=entry.at_ms,
        )
        self._trails.put(trail.request_id, trail)
        self._live.put(trail.psbt_id + trail.request_id, trail.request_id)
        self._list_if_open(trail, entry.at_ms)

    def _spend_in(self, request: Request, wallet_id: bytes) -> Spend | None:
        state = self._state
        try:
            return outline_of(
                request.psbt, state.network, state.keys[wallet_id], partial(state.path_of, wallet_id)
            )
        except (PsbtRefused, BadRequest, NotProven):
            return None

    def _psbt_id(self, request: Request, wallet_id: bytes) -> bytes:
        """Return an id that two requests share if one approval covers both."""
        has_outsiders = bool(self._state.roster_store.charters[wallet_id].outsiders)
        content = without_signing_fields(request.psbt) if has_outsiders else request.psbt
        return tagged_hash("assent/psbt", wallet_id, sized(request.leaf.encode()), content)

    def _advance(self, trail: Trail, entry: Body) -> None:
        match entry:
            case JudgedRecord() if trail.outcome in {Outcome.OPEN, Outcome.REFUSED}:
                self._judged(trail, entry)
            case AnswerRecord():
                self._replies.add_owner(entry, trail)
                self._list_if_open(trail, entry.at_ms)
            case SignedRecord() | PaymentBooked() if trail.outcome is Outcome.OPEN:
                self._signed(trail, entry)
            case FinalRecord():
                self._finished(trail, entry)
            case ClosedRecord() if trail.outcome is Outcome.OPEN:
                self._end(trail, _CLOSED.get(entry.code, Outcome.CLOSED), entry.at_ms)
                if entry.code in {WITHDRAWN, REFUSED_BY_OTHERS} and not self._live.has_under(trail.psbt_id):
                    self._replies.end_approvals(trail)
            case _:
                pass

    def _judged(self, trail: Trail, entry: JudgedRecord) -> None:
        policy = self._state.policy_for(trail.wallet_id)
        trail.spend_id = entry.spend_id
        trail.decision = Decision(entry.decision)
        trail.codes = entry.codes
        trail.policy = None if policy is None else policy.used
        if trail.decision is Decision.ASK and not {tags.ASK, tags.ASK_NUMBER}.isdisjoint(entry.codes):
            trail.asked_under = trail.policy
        if trail.decision is Decision.REFUSE:
            self._end(trail, Outcome.REFUSED, entry.at_ms)
            return
        if trail.outcome is Outcome.REFUSED:  # the owner has taken back a rejection
            self._live.put(trail.psbt_id + trail.request_id, trail.request_id)
            trail.outcome = Outcome.OPEN
            trail.at_ms = trail.requested_ms
        self._list_if_open(trail, entry.at_ms)

    def _signed(self, trail: Trail, entry: SignedRecord | PaymentBooked) -> None:
        policy = self._state.policy_for(trail.wallet_id)
        trail.policy = None if policy is None else policy.used
        trail.grant = entry.grant
        if isinstance(entry, PaymentBooked):
            self._end(trail, Outcome.APPROVED, entry.at_ms, entry.budget_ms)
            return
        if trail.spend is not None:
            trail.spend = as_signed(trail.spend, entry.payments)
            trail.is_verified = True
        self._note_signed(trail)
        trail.outcome = Outcome.PARTLY_SIGNED
        trail.at_ms = entry.at_ms
        self._list(trail, entry.at_ms, entry.budget_ms)

    def _finished(self, trail: Trail, entry: FinalRecord) -> None:
        if trail.outcome is not Outcome.PARTLY_SIGNED:
            self._note_signed(trail)
            self._end(trail, Outcome.SIGNED_BY_OTHERS, entry.at_ms)
        else:
            self._live.remove(trail.psbt_id + trail.request_id)
            trail.outcome = Outcome.SIGNED
        self._amend(trail, reported_signers=self._signers(trail, entry.signers))

    def _signers(self, trail: Trail, signers: tuple[int, ...]) -> tuple[str, ...]:
        """Name the signers, unless the shares moved meanwhile, since the list does not say which epoch it means."""
        epoch, charter = self._state.holders(trail.wallet_id)
        names = participant_names(charter, self._state.roster) if epoch == trail.share_epoch else ()
        return tuple(names[index] if index < len(names) else f"participant {index}" for index in signers)

    def _end_channel_payment(self, request_id: bytes, left_sats: int | None) -> None:
        if (trail := self._trails.get(request_id)) is not None:
            trail.outcome = Outcome.FAILED if left_sats is None else Outcome.SETTLED
            self._trails.put(request_id, trail)
            self._amend(trail, left_sats=left_sats)

    def _note_funding(self, entry: ChannelVerdictRecord) -> None:
        # Imported late, since most wallets have no channels.
        from cluster.features.channels.signer import decisions
        from lightning.values import decode

        made = decode(entry.payload, decisions.Decision).made
        if isinstance(made, decisions.SignedSpend) and made.channel is not None:
            self._funded.put(made.txid, made.channel)

    def _note_signed(self, trail: Trail) -> None:
        if (spend := trail.spend) is not None and spend.inputs:
            trail.funds_channel = self._funded.get(spend.txid) is not None
            # Compared again, since another request may have been signed while this one waited.
            trail.overlap = self._overlaps.of(trail.request_id, spend)
            if not trail.overlap.repeats:
                self._overlaps.add(trail.request_id, spend)

    def _end(self, trail: Trail, outcome: Outcome, at_ms: int, policy_ms: int | None = None) -> None:
        self._live.remove(trail.psbt_id + trail.request_id)
        trail.outcome = outcome
        trail.at_ms = at_ms
        self._list(trail, at_ms, policy_ms)

    def _list_if_open(self, trail: Trail, now_ms: int) -> None:
        if trail.outcome is Outcome.OPEN:
            self._outdated[trail.request_id] = now_ms

    def _list(self, trail: Trail, now_ms: int, policy_ms: int | None = None) -> None:
        self._outdated.pop(trail.request_id, None)
        if self._is_selected(trail):
            replies = self._replies.counted(trail, now_ms, policy_ms)
            self._scratch.list(request_entry(trail, self._state, replies), trail.at_ms)
        else:
            self._scratch.unlist(trail.number)

    def _amend(self, trail: Trail, **fields: Any) -> None:
        """Add how a request ended to its entry, which keeps its date, names and approvals."""
        if (listed := self._scratch.listed(trail.number)) is not None:
            self._scratch.list(replace(listed, outcome=trail.outcome, **fields), trail.at_ms)

    def _is_selected(self, trail: Trail) -> bool:
        if digits := self._selection.digits:
            txid = b"" if trail.spend is None else trail.spend.txid[::-1]
            return any(key.hex().startswith(digits) for key in (trail.request_id, txid, trail.spend_id))
        return self._selection.has_time(trail.at_ms)


def _note_and_names(request: Request, signed: SignedMessage) -> tuple[str, dict[int, str]]:
    from assent_migrations.note_names import split_names, was_stored_before_names

    if was_stored_before_names(signed):
        return split_names(request.note)
    return request.note, {claim.output: claim.name for claim in request.names}

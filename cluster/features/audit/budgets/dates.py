"""Dates a node's spends and its joining by other machines' records, for rule N4. Its own dates are only claims."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field

from cluster.features.audit.record_logs import RecordLog
from cluster.features.audit.run import Run
from cluster.protocol.messages.codec import BadMessage, header_of
from cluster.protocol.records.channel.channels import PaymentBooked
from cluster.protocol.records.journal import RequestRecord, SignedRecord
from cluster.protocol.records.members import LinkSigned
from cluster.protocol.records.offline import OfflineRunRecord
from cluster.protocol.records.signer.clocks import HourRecord
from cluster.protocol.records.signer.sources import UnrequestedSpend
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS
from policy.budget.clock import SPREAD_MS

_SLACK_MS = SPREAD_MS + CLOCK_SKEW_MS
"""How far an honest node's policy clock, less its lead, can be from another honest machine's clock."""


@dataclass(slots=True)
class Dates:
    """The wall time of each spend in one log, by the height of its record."""

    by_height: dict[int, int] = field(default_factory=dict)
    differ: bool = False
    """True if the node counted some spend at another time."""
    are_own: bool = True
    """True if the node's own records have each of these times, so that no other machine needs to be believed."""


class Witnesses:
    """When other machines received each request, and when they signed it."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self._air_gapped = {log.identity for log in run.of_role("node") if any(log.of(OfflineRunRecord))}
        self._received: dict[bytes, list[tuple[bytes, int]]] = {}
        self._expiries: dict[bytes, int] = {}
        for log in run.of_role("node", "coordinator"):
            for _, record in log.of(RequestRecord):
                with suppress(BadMessage):  # reported under N6
                    header = header_of(record.request.letter)
                    self._received.setdefault(header.request_id, []).append((log.identity, record.at_ms))
                    expiry_ms = max(header.expires_at_ms, self._expiries.get(header.request_id, 0))
                    self._expiries[header.request_id] = expiry_ms

    def dates(self, log: RecordLog) -> Dates:
        """Return the times of a node's spends, each moved into the span that the other machines allow."""
        dates, ahead_ms, last_ms = Dates(), 0, 0
        for entry in log.entries:
            match body := entry.body:
                case HourRecord():
                    ahead_ms = body.ahead_ms
                case UnrequestedSpend():
                    dates.by_height[entry.height] = last_ms
                case SignedRecord() | PaymentBooked():
                    at_ms, is_own = self._date(log.identity, body, ahead_ms)
                    last_ms = dates.by_height[entry.height] = max(last_ms, at_ms)
                    dates.differ |= at_ms != body.budget_ms
                    dates.are_own &= is_own
                case _:
                    pass
        return dates

    def _date(self, node: bytes, record: SignedRecord | PaymentBooked, ahead_ms: int) -> tuple[int, bool]:
        claims = record.budget_ms - ahead_ms, record.at_ms
        received = (at_ms for who, at_ms in self._received.get(record.request_id, ()) if who != node)
        first_ms = min(received, default=0) - _SLACK_MS
        last_ms = min(self._latest(node, record), default=claims[0]) + _SLACK_MS
        for at_ms in claims:
            if first_ms <= at_ms <= last_ms:
                return at_ms, True
        return max(0, min(max(claims[0], first_ms), last_ms)), False

    def _latest(self, node: bytes, record: SignedRecord | PaymentBooked) -> Iterator[int]:
        """Yield the times after which a node cannot have signed. An air-gapped signer signs days apart from others."""
        if record.request_id in self._expiries:
            yield self._expiries[record.request_id]
        if isinstance(record, SignedRecord):
            session = self._run.sessions[record.spend_id][record.session_id]
            others = [entry.body.at_ms for who, (_, entry) in session.items() if who != node]
            if others and self._air_gapped.isdisjoint(session):
                yield max(others)


def joined_ms(run: Run, node: bytes) -> int:
    """Return a time before which a later node cannot have joined, by two other nodes' records, or else 0."""
    epochs = run.history.epochs.values()
    admitting = {it.proposal_id for it in epochs if any(new.entry.identity == node for new in it.edits.nodes)}
    signed = [
        (log.identity, record.at_ms)
        for log in run.of_role("node")
        if admitting and log.identity != node
        for _, record in log.of(LinkSigned)
        if record.proposal_id in admitting
    ]
    return max(0, min(at_ms for _, at_ms in signed) - _SLACK_MS) if len(dict(signed)) > 1 else 0

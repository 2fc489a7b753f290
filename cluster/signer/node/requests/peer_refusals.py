"""Other nodes' refusals, which end a policy's wait for those nodes (`quorum.or_after`).

A refusal ends the request that it answers. It also covers the transaction for good: a later request for it needs
the awaited nodes however long it waits. Every refusal by policy counts, and not only the owner's rejection,
because an owner cannot reject what the node has already refused. For a proof, the id of its text takes the
place of the spend id.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress

from cluster.protocol.board.votes import is_policy_refusal
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import SignedMessage, Verdict
from cluster.protocol.records.journal import PeerRefusedRecord
from cluster.protocol.requests.approvals import check_verdict_about
from cluster.protocol.requests.subject import Subject


def refusing_nodes(verdicts: Iterable[SignedMessage], subject: Subject) -> Iterator[bytes]:
    """Yield the nodes whose policies or owners have refused this very spend. An expired verdict still counts."""
    for signed in verdicts:
        with suppress(BadMessage):
            message = check_verdict_about(signed, subject.wallet.charter, subject.request_id)
            verdict = message.body
            assert isinstance(verdict, Verdict)
            if verdict.spend_id == subject.spend_id and is_policy_refusal(verdict):
                yield message.header.sender


class PeerRefusals:
    """The stored refusals, by spend id. Each keeps the role that its node had, so a removal does not void it."""

    def __init__(self) -> None:
        self._by_spend: dict[bytes, list[PeerRefusedRecord]] = {}

    def add(self, record: PeerRefusedRecord) -> None:
        """Apply a new or replayed record."""
        self._by_spend.setdefault(record.spend_id, []).append(record)

    def roles(self, spend_id: bytes, request_id: bytes | None = None) -> frozenset[str]:
        """Return the roles that refused one request for a spend, or any request for it if `request_id` is None."""
        records = self._by_spend.get(spend_id, ())
        return frozenset(record.role for record in records if request_id in (None, record.request_id))

    def is_first(self, record: PeerRefusedRecord) -> bool:
        """Return True if `record` is its role's first refusal of the spend, which must never be archived."""
        return record == next(item for item in self._by_spend[record.spend_id] if item.role == record.role)

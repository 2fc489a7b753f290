"""The other nodes' signed verdicts on a request. They are only displayed, and affect no decision."""

from __future__ import annotations

from collections.abc import Callable

from cluster.protocol.messages.codec import BadMessage, header_of, open_inner
from cluster.protocol.messages.kinds import Decision, Kind, SignedMessage, Verdict
from cluster.protocol.roster.roster import Roster

__all__ = ["Others", "kind_of"]

MOST = 4_096


def kind_of(message: bytes) -> Kind | None:
    """Return the kind that an unverified message claims to be, or None if its header is malformed."""
    try:
        return header_of(message).kind
    except BadMessage:
        return None


class Others:
    """Each node's latest verdict on each request, held in memory."""

    def __init__(self, roster: Callable[[], Roster]) -> None:
        self._roster = roster
        self._verdicts: dict[tuple[str, str], Verdict] = {}

    def receive(self, signed: SignedMessage) -> bool:
        """Store another node's verdict if it is validly signed and the newest. Return True if its decision changed."""
        try:
            message = open_inner(signed, Kind.VERDICT)
        except BadMessage:
            return False
        header, verdict, roster = message.header, message.body, self._roster()
        assert isinstance(verdict, Verdict)
        if header.cluster_id != roster.cluster_id or roster.node(header.sender) is None:
            return False
        key = header.request_id.hex(), roster.name_of(header.sender)
        old = self._verdicts.get(key)
        if old is not None and (old.lineage, old.chain_height) > (verdict.lineage, verdict.chain_height):
            return False
        self._verdicts[key] = verdict
        if len(self._verdicts) > MOST:
            del self._verdicts[next(iter(self._verdicts))]
        return old is None or old.decision != verdict.decision

    def of(self, request_id: str) -> dict[str, str]:
        """Return each node's decision on a request, by node name."""
        verdicts = {
            name: verdict for (request, name), verdict in self._verdicts.items() if request == request_id
        }
        return {name: Decision(verdicts[name].decision).name.lower() for name in sorted(verdicts)}

"""What the other nodes said of a request, under their own signatures. It is shown, and decides nothing."""

from __future__ import annotations

from cluster.messages.codec import BadMessage, header_of, open_inner
from cluster.messages.kinds import Decision, Kind, SignedMessage, Verdict
from cluster.roster.roster import Roster

__all__ = ["Others", "is_verdict"]

MOST = 4_096


def is_verdict(message: bytes) -> bool:
    """Whether the door shows a copy: nobody writes a verdict to a node."""
    try:
        return header_of(message).kind is Kind.VERDICT
    except BadMessage:
        return False


class Others:
    """The newest verdict of each node on each request, in memory."""

    def __init__(self, roster: Roster) -> None:
        self._roster = roster
        self._said: dict[tuple[str, str], Verdict] = {}

    def receive(self, signed: SignedMessage) -> bool:
        """Take a verdict, if a node of this cluster signed it and none is newer; whether that changes what is shown."""
        try:
            message = open_inner(signed, Kind.VERDICT)
        except BadMessage:
            return False
        header, verdict = message.header, message.body
        assert isinstance(verdict, Verdict)
        if header.cluster_id != self._roster.cluster_id or self._roster.node(header.sender) is None:
            return False
        key = header.request_id.hex(), self._roster.name_of(header.sender)
        old = self._said.get(key)
        if old is not None and (old.lineage, old.chain_height) > (verdict.lineage, verdict.chain_height):
            return False
        self._said[key] = verdict
        if len(self._said) > MOST:
            del self._said[next(iter(self._said))]
        return old is None or old.decision != verdict.decision

    def of(self, request_id: str) -> dict[str, str]:
        """Each node's decision, by its name."""
        said = {name: verdict for (about, name), verdict in self._said.items() if about == request_id}
        return {name: Decision(said[name].decision).name.lower() for name in sorted(said)}

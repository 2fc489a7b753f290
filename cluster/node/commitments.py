"""Which nonces of outsiders a node has signed with: each serves one request, and no other for ever.

An outsider signs last, by file, and has one secret half for each nonce. Two requests with the same nonces would be two
files, and completing both gives its key away. Within a request there may be several sessions, as nodes restart
and two coordinators may order at once; its client lets only the first one out (`SigningView.receive_parts`).
"""

from __future__ import annotations

from cluster.records.held import SessionRecord
from cluster.requests.subject import Subject


class Commitments:
    """The request of each nonce. It rests on records that every start reads, and on no index."""

    def __init__(self) -> None:
        self._requests: dict[bytes, bytes] = {}

    def add(self, kept: SessionRecord, nodes: int) -> None:
        """This node signed with these; participants from the number `nodes` on are outsiders."""
        for part in kept.signers:
            for pubnonce in part.pubnonces if part.participant >= nodes else ():
                self._requests.setdefault(pubnonce, kept.request_id)

    def needs(self, kept: SessionRecord) -> bool:
        """Whether a start must read it, however long ago its request ended: an outsider took part."""
        return any(pubnonce in self._requests for part in kept.signers for pubnonce in part.pubnonces)

    def serve_another(self, subject: Subject) -> bool:
        """Whether an outsider's nonce in this request has served another one."""
        mine = subject.request_id
        return any(self._requests.get(pubnonce, mine) != mine for pubnonce in subject.offers.pubnonces)

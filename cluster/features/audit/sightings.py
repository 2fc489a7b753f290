"""What nodes have stored of each other's log heads. That orders a node's records without trusting its dates."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable

from cluster.features.audit.messages import Stated
from cluster.features.audit.record_logs import Entry, RecordLog
from cluster.protocol.messages.kinds import Heartbeat
from cluster.protocol.records.heads import PeerHeads


class Sightings:
    """The validly signed heads in each log, by the node that signed them."""

    def __init__(self, logs: Iterable[RecordLog], heads: Iterable[Stated]) -> None:
        by_message = {head.letter.signed: head for head in heads}
        self._seen: dict[bytes, dict[str, list[tuple[Entry, Stated]]]] = {}
        for log in logs:
            for entry, record in log.of(PeerHeads):
                for head in filter(None, (by_message.get(kept.letter) for kept in record.heads)):
                    self._seen.setdefault(head.sender, {}).setdefault(log.file, []).append((entry, head))

    def lineage(self, node: bytes, log: RecordLog, height: int) -> int:
        """Return the lineage in which `log` had last seen a node when it wrote the record at `height`."""
        seen = self._seen.get(node, {}).get(log.file, [])
        count = bisect_right(seen, height, key=lambda sighting: sighting[0].height)
        return seen[count - 1][1].lineage if count else 0

    def last_ms(self, node: bytes, before_lineage: int) -> int:
        """Return the latest time at which a node ran in an earlier lineage, by both its own clock and a peer's."""
        times = (
            min(head.letter.body.clock_ms, entry.body.at_ms)
            for seen in self._seen.get(node, {}).values()
            for entry, head in seen
            if head.lineage < before_lineage and isinstance(head.letter.body, Heartbeat)
        )
        return max(times, default=0)

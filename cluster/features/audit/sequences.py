"""Shows from a co-signer's log that a node went on signing after a request was complete. No date is used."""

from __future__ import annotations

from cluster.features.audit.record_logs import RecordLog
from cluster.features.audit.run import Run
from cluster.protocol.records.heads import LineageRecord
from cluster.protocol.records.journal import FinalRecord, JudgedRecord, SignedRecord


class Sequences:
    """The order of requests in each log, computed when it is first needed."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self._finals: dict[str, dict[bytes, int]] = {}
        self._last_judged: dict[tuple[bytes, int, str], int] = {}

    def signed_after(self, node: bytes, lineage: int, request_id: bytes, witness: RecordLog) -> bool:
        """Return True if a node has recorded, by `lineage`, a signature that it made after a request was complete.

        That holds if a co-signer first judged the later request after it had stored the earlier one's transaction.
        """
        if witness.file not in self._finals:
            finals = reversed(list(witness.of(FinalRecord)))
            self._finals[witness.file] = {record.request_id: entry.height for entry, record in finals}
        key = node, lineage, witness.file
        if key not in self._last_judged:
            shared = self._signed_with(node, lineage, witness.identity)
            verdicts = reversed(list(witness.of(JudgedRecord)))
            first = {record.request_id: entry.height for entry, record in verdicts}
            self._last_judged[key] = max((first[it] for it in shared if it in first), default=-1)
        height = self._finals[witness.file].get(request_id)
        return height is not None and height < self._last_judged[key]

    def _signed_with(self, node: bytes, lineage: int, cosigner: bytes) -> set[bytes]:
        requests = set()
        sessions = self._run.sessions
        for log in self._run.chains_of(node):
            for body in (entry.body for entry in log.entries):
                if isinstance(body, LineageRecord) and body.lineage > lineage:
                    break
                if isinstance(body, SignedRecord) and cosigner in sessions[body.spend_id][body.session_id]:
                    requests.add(body.request_id)
        return requests

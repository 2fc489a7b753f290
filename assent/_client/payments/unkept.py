"""Finds the payments, stops and signatures that the state store has yet to confirm. This needs no key."""

from __future__ import annotations

from dataclasses import dataclass, field

from assent._client.keeping import may_drive
from assent._client.payment_state.model import Attempt
from assent._client.stored_log.remote import last_writer
from cluster.io.state_store.mark import Mark, decode_mark
from cluster.io.state_store.mark_file import MARK_NAME
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.records.payments import AttemptRecord, PaymentRecord, StopRecord
from cluster.protocol.records.table import read
from cluster.protocol.records.tokens import TokenRevokedRecord

__all__ = ["Resendable", "Unkept"]

_OWNER_TAG_BYTES = 16


@dataclass(slots=True)
class Unkept:
    """What the records after the mark file's height hold. `payments` and `stopped` have ids in hex."""

    payments: set[str] = field(default_factory=set)
    stopped: set[str] = field(default_factory=set)
    transactions: set[bytes] = field(default_factory=set)
    has_revoked: bool = False

    @classmethod
    def of(cls, datadir: DataDir, log: Store) -> Unkept:
        """Read the end of a client's log."""
        unkept = cls()
        for record in log.read(min(_last_mark(datadir).head.height, log.height)):
            match entry := read(record):
                case PaymentRecord():
                    unkept.payments.add(entry.id.hex())
                case StopRecord():
                    unkept.stopped.add(entry.payment.hex())
                case FinalRecord() | AttemptRecord():
                    unkept.transactions.add(entry.transaction)
                case TokenRevokedRecord():
                    unkept.has_revoked = True
        return unkept


class Resendable:
    """Judges attempts that count as sent but have no evidence, as in a rebuilt index or if signed elsewhere."""

    def __init__(self, datadir: DataDir, log: Store) -> None:
        self.height = log.height
        self._unkept = Unkept.of(datadir, log).transactions
        self._is_writer = may_drive(datadir)
        writer = last_writer(log) if self._is_writer else None
        self._writes_since_ms = 0 if writer is None else writer.at_ms

    def has(self, signed: Attempt, now_ms: int) -> bool:
        """Return False if another copy may have stopped the attempt as unsigned, unsent or rejected."""
        if signed.checked:  # this copy has sent it; a standby's log is too old to go on for ever
            return self._is_writer or now_ms < signed.deadline_ms
        # Every writer since a takeover counts the attempts from before it as sent.
        return signed.raw not in self._unkept and signed.record.at_ms < self._writes_since_ms


def _last_mark(datadir: DataDir) -> Mark:
    try:
        content = (datadir.path / MARK_NAME).read_bytes()
    except OSError:
        return Mark()
    return decode_mark(content, content[:_OWNER_TAG_BYTES])  # only the keys could check whose it is

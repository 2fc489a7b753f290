"""Finds the payments, stops and signatures that the state store has yet to confirm. This needs no key."""

from __future__ import annotations

from contextlib import closing
from dataclasses import dataclass, field
from itertools import takewhile

from assent._client.keeping import may_drive
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.model import Attempt
from cluster.io.state_store.mark import Mark, decode_mark
from cluster.io.state_store.mark_file import MARK_NAME
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.process.party import Party
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.payments import AttemptRecord, PaymentRecord, StopRecord
from cluster.protocol.records.client.tokens import TokenRevokedRecord
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.table import read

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
    """Judges attempts that count as sent but have no evidence. It searches the log once for each.

    A rebuilt index counts every signed attempt as sent, although another copy may have stopped it as unsigned,
    unsent or rejected. Only the writers since a takeover stop none that was signed before it.
    """

    def __init__(self, ledger: Ledger, party: Party) -> None:
        self._ledger = ledger
        self._party = party
        self._takeover_height: int | None = None
        self._is_taken_over: dict[bytes, bool] = {}

    def has(self, signed: Attempt) -> bool:
        """Return True if an attempt may go out without the store."""
        is_writer = may_drive(self._party.datadir)
        if signed.checked:  # this copy has sent it, but a standby's log is too old to go on for ever
            return is_writer or self._ledger.now_ms() < signed.deadline_ms
        if is_writer and signed.txid not in self._is_taken_over:
            with self._ledger.locked():
                self._is_taken_over[signed.txid] = self._precedes_takeover(self._party.store, signed.raw)
        return is_writer and self._is_taken_over[signed.txid]

    def _precedes_takeover(self, log: Store, raw: bytes) -> bool:
        if raw in Unkept.of(self._party.datadir, log).transactions:
            return False
        # An open cursor would keep the database locked after the client's lock is released.
        if (takeover := self._takeover_height) is None:
            with closing(log.heights_backwards("writer", NO_WALLET)) as writers:
                takeover = self._takeover_height = next(writers, 0)
        with closing(log.heights_backwards("final", self._ledger.wallet_id)) as finals:
            since = takewhile(lambda height: height > takeover, finals)
            return all(decode(log.at(height)[0].body, FinalRecord).transaction != raw for height in since)


def _last_mark(datadir: DataDir) -> Mark:
    try:
        content = (datadir.path / MARK_NAME).read_bytes()
    except OSError:
        return Mark()
    return decode_mark(content, content[:_OWNER_TAG_BYTES])  # only the keys could check whose it is

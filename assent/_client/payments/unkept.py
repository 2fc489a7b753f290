"""Finds the payments, stops and signatures that the state store has yet to confirm. This needs no key."""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import takewhile

from assent._client.keeping import may_drive
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.model import Attempt
from cluster.io.state_store.mark import Mark, decode_mark
from cluster.io.state_store.mark_file import MARK_NAME
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.process.party import Party
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.payments import AttemptRecord, PaymentRecord, StopRecord
from cluster.protocol.records.table import read
from cluster.protocol.records.tokens import TokenRevokedRecord

__all__ = ["Unkept", "may_resend"]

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


def may_resend(ledger: Ledger, party: Party, signed: Attempt) -> bool:
    """Return True if an attempt that counts as sent, but has no evidence, may go out without the store.

    A rebuilt index counts every signed attempt as sent, although another copy may have stopped it as unsigned,
    unsent or rejected. Only the writers since a takeover stop none that was signed before it.
    """
    is_writer = may_drive(party.datadir)
    if signed.checked:  # this copy has sent it, but a standby's log is too old to go on for ever
        return is_writer or ledger.now_ms() < signed.deadline_ms
    if not is_writer:
        return False
    with ledger.locked():
        log = party.store
        if signed.raw in Unkept.of(party.datadir, log).transactions:
            return False
        takeover = next(log.heights_backwards("writer", NO_WALLET), 0)
        since = takewhile(lambda height: height > takeover, log.heights_backwards("final", ledger.wallet_id))
        return all(decode(log.at(height)[0].body, FinalRecord).transaction != signed.raw for height in since)


def _last_mark(datadir: DataDir) -> Mark:
    try:
        content = (datadir.path / MARK_NAME).read_bytes()
    except OSError:
        return Mark()
    return decode_mark(content, content[:_OWNER_TAG_BYTES])  # only the keys could check whose it is

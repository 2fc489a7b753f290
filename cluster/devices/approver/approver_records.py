"""An approver's persistent state: the wallets that it has verified and the replies that it has signed."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from cluster.protocol.machine.restoring import replaying
from cluster.protocol.members.roster_store import later_roster
from cluster.protocol.messages.codec import decode, open_inner
from cluster.protocol.messages.kinds import ApproverReply, Kind
from cluster.protocol.records.journal import ApproverReplyRecord, WalletRecord
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.rejections import RejectionRecord
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.origin import as_in
from cluster.protocol.wallets.wallet import Wallet, known_keys, read_wallet


@dataclass(slots=True)
class ApproverRecords:
    """An approver's state, changed only by records, whether newly written or replayed at start.

    Attributes:
        wallets: the wallets by id, without their used address indexes.
        said_ms: the time of the latest reply to each spend, by spend id. The next reply must be later.
        approved: the ids of the approved spends.
    """

    wallets: dict[bytes, Wallet] = field(default_factory=dict)
    said_ms: dict[bytes, int] = field(default_factory=dict)
    approved: set[bytes] = field(default_factory=set)

    @classmethod
    def of(cls, records: Iterable[Record]) -> ApproverRecords:
        """Replay an approver's records in order. Raise ValueError if one is invalid."""
        book, records = cls(), list(records)
        for height, record in enumerate(records):
            with replaying(record, height):
                book.apply(read(record), record.wallet_id)
        if roster := later_roster(records):
            book.follow(roster)
        return book

    def follow(self, roster: Roster) -> None:
        """Give each wallet the members and threshold that it has in this roster."""
        self.wallets.update({key: as_in(roster, wallet) for key, wallet in self.wallets.items()})

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the approver's stored wallets and replies from one record of its log."""
        match entry:
            case WalletRecord():
                charter = decode(entry.charter, Charter)
                wallet = read_wallet(charter, entry.recovery_data, known_keys(self.wallets))
                self.wallets[wallet_id] = wallet.with_acks()
            case ApproverReplyRecord(word=word):
                body = open_inner(word, Kind.PERSON_SAYS).body
                assert isinstance(body, ApproverReply)
                self.said_ms[body.spend_id] = max(self.said_ms.get(body.spend_id, 0), body.said_at_ms)
                self.approved |= {body.spend_id} if body.yes else set()
            case RejectionRecord():
                _, rejected = entry.opened()
                self.said_ms[rejected.spend_id] = rejected.said_at_ms
            case _:
                pass

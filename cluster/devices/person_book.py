"""What a person's device remembers: the wallets that were shown to it, and what its person said."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from cluster.machine.restoring import sense_made_of
from cluster.messages.codec import decode, open_inner
from cluster.messages.kinds import Kind, PersonSays
from cluster.records.changes import ChangeAnswered
from cluster.records.journal import PersonSaidRecord, WalletRecord, read
from cluster.records.log import Body, Record
from cluster.wallets.charter import Charter
from cluster.wallets.wallet import Wallet, known_keys, read_wallet


@dataclass(slots=True)
class PersonBook:
    """Changes by records alone: as each is written, and again when a start reads them.

    Attributes:
        wallets: by wallet id, as they were made; which addresses are used is not remembered.
        said_ms: when the newest word about each spend was said, by spend id: the next one must be newer.
        answers: yes or no to each change of a policy, by change id.
        approved: the ids of the spends that were said yes to.
    """

    wallets: dict[bytes, Wallet] = field(default_factory=dict)
    said_ms: dict[bytes, int] = field(default_factory=dict)
    answers: dict[bytes, bool] = field(default_factory=dict)
    approved: set[bytes] = field(default_factory=set)

    @classmethod
    def of(cls, records: Iterable[Record]) -> PersonBook:
        """Read a person's records in order; ValueError when one makes no sense."""
        book = cls()
        for height, record in enumerate(records):
            with sense_made_of(record, height):
                book.apply(read(record), record.wallet_id)
        return book

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take one record into account."""
        match entry:
            case WalletRecord():
                charter = decode(entry.charter, Charter)
                wallet = read_wallet(charter, entry.recovery_data, known_keys(self.wallets))
                self.wallets[wallet_id] = wallet.with_acks()
            case PersonSaidRecord(word=word):
                body = open_inner(word, Kind.PERSON_SAYS).body
                assert isinstance(body, PersonSays)
                self.said_ms[body.spend_id] = max(self.said_ms.get(body.spend_id, 0), body.said_at_ms)
                self.approved |= {body.spend_id} if body.yes else set()
            case ChangeAnswered(change_id=change_id, yes=yes):
                self.answers[change_id] = yes
            case _:
                pass

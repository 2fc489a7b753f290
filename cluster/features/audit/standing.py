"""Who was a member, and who was suspended, as one node knew it at a place in its log."""

from __future__ import annotations

from cluster.features.audit.record_logs import Entry
from cluster.features.audit.run import Run
from cluster.features.audit.sharings import fits
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import WalletRecord
from cluster.protocol.records.members import LinkRecord, Resumed, SharesKept, StatementRecord, Suspended


class Standing:
    """Follows the changes of members and the suspensions in one node's log."""

    def __init__(self, run: Run, node: bytes) -> None:
        self._run = run
        self.roster_store = RosterStore(run.history.first, node)
        self.suspended: set[bytes] = set()

    def apply(self, entry: Entry) -> None:
        """Take the log's next record."""
        match entry.body:
            case LinkRecord(link=link) if link not in self._run.false_links:
                if fits(self.roster_store.history, link):
                    self.roster_store.apply(entry.body)
            case StatementRecord(statement=statement) if self._run.statement(statement) is not None:
                self.roster_store.apply(entry.body)
            case SharesKept():
                self.roster_store.apply(entry.body)
            case WalletRecord() if wallet := self._run.wallets.get(entry.wallet_id):
                self.roster_store.apply(WalletRecord(0, encode(wallet.charter), b""))
            case Suspended(member=member):
                self.suspended.add(member)
            case Resumed(member=member):
                self.suspended.discard(member)
            case _:
                pass

    def counts(self, who: bytes, wallet_id: bytes) -> bool:
        """Return True if a party's approval or consent counts in a wallet."""
        return who not in self.suspended and self.roster_store.roster.standing(who, wallet_id).may_consent

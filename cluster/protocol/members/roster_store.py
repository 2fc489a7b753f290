"""A device's copy of everything about roster changes: the links, the open proposals, the votes and the dealings.

Copies converge in any order. Each proposer has one proposal and each voter one vote on it, the newest of each
wins, and a link only gains signatures.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from cluster.protocol.members.attempt import Said
from cluster.protocol.members.dealings import Dealings
from cluster.protocol.members.effective import current_charter, effective_roster, missing_signatures
from cluster.protocol.members.epoch import Epoch
from cluster.protocol.members.history import History
from cluster.protocol.members.statements import (
    NO_EDITS,
    Countdown,
    Edits,
    NodeEdits,
    NodeProposal,
    Proposal,
    Vote,
    read_statement,
    statement_id,
)
from cluster.protocol.messages.changes.members import Statement
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.held import WalletHeld
from cluster.protocol.records.journal import CharterRecord, RosterRecord, WalletRecord
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.members import LinkRecord, RosterSplit, SharesKept, StatementRecord
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import Roster, RosterError, Standing, digest
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.origin import Origin

RECORD_KINDS = frozenset(
    {
        "roster",
        "roster-link",
        "roster-split",
        "member-statement",
        "charter",
        "wallet",
        "wallet-held",
        "shares-kept",
    }
)
"""The kinds of record from which a roster store is rebuilt."""

MAX_VERSIONS = 16
PROPOSAL_WINDOW_MS = 86_400_000
VOTE_WINDOW_MS = 3_600_000
"""At most MAX_VERSIONS proposals of one author are stored a day, and as many versions of one vote an hour."""


@dataclass(frozen=True, slots=True)
class Signed[S: Proposal | Vote | Countdown]:
    """A verified statement with its decoded body. `stored_ms` has the times at which its last versions arrived."""

    id: bytes
    statement: Statement
    body: S
    stored_ms: tuple[int, ...] = ()

    @property
    def author(self) -> bytes:
        """The identity key that signed it."""
        return self.statement.author

    @property
    def rank(self) -> tuple[int, bytes]:
        """The order of versions: the one with the highest rank counts."""
        return self.body.serial, self.id

    def is_crowded(self, wall_ms: int) -> bool:
        """Return True if so many versions have arrived lately that no other is stored for now."""
        window_ms = PROPOSAL_WINDOW_MS if isinstance(self.body, Proposal) else VOTE_WINDOW_MS
        return len(self.stored_ms) >= MAX_VERSIONS and abs(wall_ms - self.stored_ms[0]) < window_ms


Change = Signed[Proposal]
Versioned = Signed[Proposal | Vote | Countdown]


class RosterStore:
    """The links, proposals and votes known to the device with the identity key `me`. Only records change it."""

    def __init__(self, first: Roster, me: bytes) -> None:
        self.me = me
        self.history = History(first, digest(encode(first)))
        self.charters: dict[bytes, Charter] = {}
        """The first charter of each wallet that this device has, by wallet id."""
        self.highest_number = 0
        """The highest number in any proposal about nodes that this device remembers, even a withdrawn one."""
        self.proposals: dict[bytes, Change] = {}
        """The newest proposal of each author, whether open or not."""
        self.knows_holders = True
        """False on a newcomer's roster store that lacks the share links of earlier changes."""
        self.version = 0
        """A counter that rises with every change of the roster store."""
        self._votes: dict[bytes, dict[bytes, Signed[Vote]]] = {}
        self._countdowns: dict[bytes, dict[bytes, Signed[Countdown]]] = {}
        self._proposed_charters: set[bytes] = set()
        self.removed_before: dict[bytes, frozenset[bytes]] = {}
        """By wallet id, the keys that had been removed when this device helped to make that wallet."""
        self.kept: dict[bytes, SharesKept] = {}
        """By wallet id, the share epoch that a channel wallet's log has reached here."""
        self._roster: Roster | None = None
        self._open: dict[bytes, Change] | None = None
        self._dealings = Dealings(self.history)
        self._dealings_for: Mapping[bytes, Change] | None = None

    @classmethod
    def of(cls, records: Iterable[Record], me: bytes) -> RosterStore | None:
        """Rebuild a roster store from a device's records, or return None if they have no roster. Raises ValueError."""
        entries = [read(record) for record in records if record.kind in RECORD_KINDS]
        rosters = [entry.roster for entry in entries if isinstance(entry, RosterRecord)]
        if not rosters:
            return None
        roster_store = cls(decode(rosters[-1], Roster), me)
        for entry in entries:
            roster_store.apply(entry)
        return roster_store

    # Records.

    def apply(self, entry: Body) -> None:
        """Update the roster store from a new or replayed record."""
        if isinstance(entry, StatementRecord):
            self._add_statement(entry)
        elif isinstance(entry, LinkRecord):
            self.history.add(entry.link)
            self._roster = self._open = None
        elif isinstance(entry, RosterSplit):
            self.history.split = entry.link
        elif isinstance(entry, WalletRecord | WalletHeld):
            self._add_wallet(entry)
        elif isinstance(entry, SharesKept):
            self.kept[entry.wallet_id], self._roster = entry, None
        else:
            if isinstance(entry, CharterRecord):
                self._proposed_charters.add(digest(entry.charter))
            return
        self.version += 1

    def _add_wallet(self, entry: WalletRecord | WalletHeld) -> None:
        charter = decode(entry.charter, Charter)
        # Only a device that took part in making a wallet knows that the wallet is newer than its links.
        if isinstance(entry, WalletRecord) and digest(entry.charter) in self._proposed_charters:
            self.removed_before.setdefault(charter.wallet_id, frozenset(self.history.removed))
        self.charters[charter.wallet_id] = charter
        self._roster = self._open = None

    def _add_statement(self, entry: StatementRecord) -> None:
        statement, body = entry.statement, read_statement(entry.statement)
        key = statement_id(statement)
        if not isinstance(body, Proposal | Vote | Countdown):
            self._dealings.add(Said(key, statement, body))
            return
        old = self.replaced_by(statement, body)
        if old is not None and old.rank >= (body.serial, key):
            return  # another process of this device stored a newer one
        stored_ms = (*(() if old is None else old.stored_ms), entry.at_ms)[-MAX_VERSIONS:]
        if isinstance(body, Vote):
            self._votes.setdefault(body.proposal_id, {})[statement.author] = Signed(
                key, statement, body, stored_ms
            )
            return
        if isinstance(body, Countdown):
            said = Signed(key, statement, body, stored_ms)
            self._countdowns.setdefault(body.proposal_id, {})[statement.author] = said
            return
        self.proposals[statement.author] = Signed(key, statement, body, stored_ms)
        self.highest_number = max(self.highest_number, body.edits.number)
        self._open = None
        if old is not None and not self.history.signers(old.id):
            self._votes.pop(old.id, None)
            self._countdowns.pop(old.id, None)

    def needs(self, entry: Body) -> bool:
        """Return False for a record that later ones have made needless, and True for any other."""
        if not isinstance(entry, StatementRecord):
            return True
        body = read_statement(entry.statement)
        if not isinstance(body, Proposal | Vote | Countdown):
            return self.dealings.is_live(body.topic)
        if not isinstance(body, Proposal) and body.proposal_id not in self.open:
            return False
        newest = self.replaced_by(entry.statement, body)
        return newest is not None and newest.statement == entry.statement

    # Queries.

    @property
    def roster(self) -> Roster:
        """The roster that this device must obey."""
        if self._roster is None:
            self._roster = effective_roster(
                self.history, self.charters.values(), self.me, self.removed_before, self.kept
            )
        return self._roster

    @property
    def is_empty(self) -> bool:
        """True if nobody is known to have proposed a change."""
        return not self.proposals and not self.history.links

    @property
    def open(self) -> Mapping[bytes, Change]:
        """The proposals that can still be voted on, by id. That includes links that a wallet still waits for."""
        if self._open is None:
            waiting = (change for change in self.proposals.values() if not self.obstacle(change))
            self._open = {change.id: change for change in (*waiting, *self._unfinished())}
        return self._open

    @property
    def dealings(self) -> Dealings:
        """The attempts to deal keys that can still succeed, with the statements about them."""
        if self._dealings_for is not self.open:
            self._dealings_for = self.open
            current = self.history.current
            self._dealings.refresh(current.after(c.id, c.body.edits) for c in self.unlinked_node_changes())
        return self._dealings

    def unlinked_node_changes(self) -> list[Change]:
        """Return the open proposals about nodes that are not part of the current epoch yet."""
        return [c for c in self.open.values() if isinstance(c.body, NodeProposal) and not self.linked(c.id)]

    def current_charters(self) -> list[Charter]:
        """Return the charters of this device's wallets, with their present members and thresholds."""
        return [current_charter(self.history, first) for first in self.charters.values()]

    def votes(self, proposal_id: bytes) -> Mapping[bytes, Signed[Vote]]:
        """Return the newest votes on a proposal, by author."""
        return self._votes.get(proposal_id, {})

    def countdowns(self, proposal_id: bytes) -> Mapping[bytes, Signed[Countdown]]:
        """Return the nodes' newest countdowns for a proposal, by author."""
        return self._countdowns.get(proposal_id, {})

    def replaced_by(self, statement: Statement, body: Proposal | Vote | Countdown) -> Versioned | None:
        """Return the stored statement of which this one is another version, or None."""
        if isinstance(body, Proposal):
            return self.proposals.get(statement.author)
        if isinstance(body, Countdown):
            return self.countdowns(body.proposal_id).get(statement.author)
        return self.votes(body.proposal_id).get(statement.author)

    def linked(self, proposal_id: bytes) -> bytes | None:
        """Return the id of the link by which a proposal became part of the current epoch, or None."""
        return next((e.id for e in self.history.current.line() if e.proposal_id == proposal_id), None)

    def may_vote(self, identity: bytes) -> bool:
        """Return True if this key may propose changes and vote on them."""
        return self.hears(identity) and self.roster.standing(identity).may_consent

    def voting_nodes(self) -> list[bytes]:
        """Return the nodes that may vote, in the roster's order."""
        return [node.identity for node in self.roster.nodes if self.may_vote(node.identity)]

    def hears(self, identity: bytes) -> bool:
        """Return True if statements are exchanged with this party. A node that is leaving needs them to deal."""
        is_leaving = self.roster.standing(identity) is Standing.LEAVING
        return is_leaving or self.roster.role_of(identity) in {"node", "person"}

    def obstacle(self, change: Change) -> str:
        """Return why a proposal cannot lead to a new epoch or end a suspension now, or "" if it can."""
        current = self.history.current
        if change.body.edits == NO_EDITS:
            return "the change was withdrawn"
        if self.linked(change.id):
            return "the change has been made"
        if not current.has(change.author):
            return "its proposer has left the cluster"
        try:
            self.check(change.body.edits)
        except RosterError as error:
            return str(error)
        return ""

    def check(self, edits: Edits) -> None:
        """Raise RosterError, with the reason, unless these edits can be made in the current epoch."""
        current = self.history.current
        if any(current.nodes.entry(key) is None for key in edits.spares):
            raise RosterError("only a node can be a spare")
        newcomers = (
            *(member.identity for member in edits.added),
            *(new.entry.identity for new in edits.nodes),
        )
        if not self.history.removed.isdisjoint(newcomers):
            raise RosterError("a removed key cannot come back; use a new seed phrase")
        if not edits.resumed or edits.added or edits.removed or isinstance(edits, NodeEdits):
            self._check_coordinators(current.after(b"", edits))
        elif not all(current.has(key) or self.roster.node(key) for key in edits.resumed):
            raise RosterError("the suspended party has left the cluster")

    def _check_coordinators(self, after: Epoch) -> None:
        """Refuse to remove the last coordinator that no rival link has removed."""
        removed = after.former.keys() & after.edits.removed
        is_removed = any(after.former[key].kind == "coordinator" for key in removed)
        left = {key for key, member in after.members.items() if member.kind == "coordinator"}
        if is_removed and left <= self.history.removed:
            raise RosterError("the change would leave no coordinator; replace the last one instead")

    def short_wallets(self, change: Change) -> dict[str, int]:
        """Return how many more nodes must sign a change before it applies to each wallet, by the wallet's name."""
        history, edits = self.history, change.body.edits
        missing = {
            first.name: missing_signatures(history, change.id, edits, first, self.removed_before.get(key, ()))
            for key, first in self.charters.items()
        }
        return {name: count for name, count in missing.items() if count}

    def undealt_wallets(self, proposal_id: bytes) -> Iterator[Origin]:
        """Yield the wallets that wait for new shares from dealers who have signed this change, perhaps late."""
        for key_id, target in self.history.current.targets.items():
            chain = self.history.shares[key_id]
            if proposal_id in target.changes - chain.current.target.changes and not chain.has_reached(target):
                yield target.origin

    def _unfinished(self) -> Iterator[Change]:
        for epoch in self.history.current.line():
            if link := self.history.links.get(epoch.id):
                body = read_statement(link.proposal)
                assert isinstance(body, Proposal)  # checked when the link was added
                change = Signed(epoch.proposal_id, link.proposal, body)
                if any(self.undealt_wallets(change.id)) or self.short_wallets(change):
                    yield change


def later_roster(records: Sequence[Record]) -> Roster | None:
    """Return the roster in the records of a device that holds no share, or None if they have no link."""
    has_links = any(record.kind == "roster-link" for record in records)
    roster_store = RosterStore.of(records, b"") if has_links else None
    return None if roster_store is None else roster_store.roster

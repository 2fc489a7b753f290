"""Collects the evidence of lies in resharing from a whole record log, which keeps what the roster store has dropped."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.protocol.evidence.dealing import DealingEvidence
from cluster.protocol.members.attempt import Attempt, Lie, LieKind, Said
from cluster.protocol.members.history import History
from cluster.protocol.members.lies import contradictions, false_copies, lies_in, rival_acknowledgements
from cluster.protocol.members.roster_store import RECORD_KINDS, RosterStore
from cluster.protocol.members.share_chain import ShareEpoch, is_share_link
from cluster.protocol.members.statements import Countdown, Proposal, Vote, read_statement, statement_id
from cluster.protocol.messages.changes.members import Link
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.log import Record
from cluster.protocol.records.members import LinkRecord, StatementRecord
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import Roster


@dataclass(frozen=True, slots=True)
class Caught:
    """A lie, and when the last of its proof was stored.

    `target` is the id of the change's holders. `epochs` has the share epoch that was dealt from, or two rivals.
    """

    lie: Lie
    at_ms: int
    target: bytes = NO_ID
    epochs: tuple[ShareEpoch, ...] = ()


class Archive:
    """All the links and statements about dealing that a machine has ever stored."""

    def __init__(self, first: Roster, records: Iterable[Record]) -> None:
        self._roster_store = RosterStore(first, NO_ID)
        self._said: dict[bytes, dict[bytes, Said]] = {}
        self._attempts: dict[bytes, Attempt] = {}
        self._stored_ms: dict[bytes, int] = {}
        for record in records:
            if record.kind in RECORD_KINDS:
                self._roster_store.apply(entry := read(record))
                if isinstance(entry, StatementRecord):
                    self._add_statement(entry)
                elif isinstance(entry, LinkRecord) and is_share_link(entry.link):
                    for signed in entry.link.acknowledgements:
                        self._stored_ms.setdefault(signed.signature, entry.at_ms)

    @property
    def history(self) -> History:
        """The links."""
        return self._roster_store.history

    def _add_statement(self, entry: StatementRecord) -> None:
        statement, body = entry.statement, read_statement(entry.statement)
        if isinstance(body, Proposal | Vote | Countdown):
            return
        key = statement_id(statement)
        self._said.setdefault(body.topic, {})[key] = Said(key, statement, body)
        self._stored_ms.setdefault(statement.signature, entry.at_ms)
        if attempt := self._roster_store.dealings.attempts.get(body.topic):
            self._attempts[body.topic] = attempt

    def lies(self) -> list[Caught]:
        """Return one proof for each liar, kind of lie and attempt, oldest first."""
        found: dict[tuple[bytes, bytes, LieKind], Caught] = {}
        for topic in self._said:
            for caught in self._about(topic):
                found.setdefault((topic, caught.lie.liar, caught.lie.what), caught)
        for key_id, chain in self.history.shares.items():
            for lie, *rivals in rival_acknowledgements(chain):
                acks = (signed for epoch in rivals for signed in chain.links[epoch.id].acknowledgements)
                at_ms = max(self._stored_ms[signed.signature] for signed in acks if signed.node == lie.liar)
                found.setdefault((key_id, lie.liar, lie.what), Caught(lie, at_ms, epochs=tuple(rivals)))
        return sorted(found.values(), key=lambda caught: caught.at_ms)

    def _about(self, topic: bytes) -> Iterator[Caught]:
        said, attempt = self._said[topic].values(), self._attempts.get(topic)
        yield from (self._caught(lie) for lie in contradictions(said))
        if target := self.history.targets.get(topic):
            yield from (self._caught(lie, topic) for lie in false_copies(said, target.origin))
        elif attempt is not None and attempt.target.id in self.history.targets:
            yield from (self._caught(lie, attempt.target.id, attempt.parent) for lie in lies_in(attempt))

    def _caught(self, lie: Lie, target: bytes = NO_ID, *epochs: ShareEpoch) -> Caught:
        return Caught(
            lie, max(self._stored_ms[statement.signature] for statement in lie.proof), target, epochs
        )

    def evidence(self, caught: Caught) -> DealingEvidence:
        """Return the proof of a lie, with the roster links and the share links that it needs."""
        history, lie = self.history, caught.lie
        links = [replace(link, acknowledgements=()) for link in history.links.values()]
        links += self._share_links(caught)
        parent = caught.epochs[0].id if len(caught.epochs) == 1 else NO_ID
        return DealingEvidence(
            lie.what.code, lie.liar, encode(history.first), tuple(links), parent, caught.target, lie.proof
        )

    def _share_links(self, caught: Caught) -> Iterator[Link]:
        needed = {earlier.id for epoch in caught.epochs for earlier in epoch.line()}
        rivals = {epoch.id for epoch in caught.epochs if caught.lie.what is LieKind.ACKNOWLEDGED_RIVALS}
        for chain in self.history.shares.values():
            for key, link in chain.links.items():
                if key in needed:
                    own = (s for s in link.acknowledgements if key in rivals and s.node == caught.lie.liar)
                    yield replace(link, acknowledgements=tuple(own))

"""Tells the owner of a node or coordinator when its roster store proves that somebody lied while a key was dealt."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.attempt import Attempt, Lie
from cluster.protocol.members.dealing_statements import WalletCopy
from cluster.protocol.members.lies import false_copies, lies_in, rival_acknowledgements
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.records.journal import ComplaintRecord
from cluster.protocol.records.log import Body

LIE_PROVEN = "lie-proven"
"""The code of the notice."""


class LieWatch:
    """Gives one notice for each liar and kind of lie. The proof stays in the records of statements and links."""

    def __init__(self, roster_store: RosterStore) -> None:
        self._roster_store = roster_store
        self._version = -1
        self._attempts: Mapping[bytes, Attempt] = {}
        self._counts: dict[bytes, int] = {}
        self._copies: set[bytes] = set()
        self._told: set[tuple[bytes, str]] = set()

    def apply(self, entry: Body) -> None:
        """Note from a new or replayed record what the owner has been told."""
        if isinstance(entry, ComplaintRecord):
            self._told.add((entry.about, entry.code))

    def tick(self, turn: Turn) -> None:
        """Give the notices that are due."""
        roster_store = self._roster_store
        if self._version == roster_store.version or not (
            roster_store.history.shares or roster_store.highest_number
        ):
            return
        self._version = roster_store.version
        for wallet, lie in list(self._new_lies()):
            if (lie.liar, lie.what.code) not in self._told:
                turn.store(ComplaintRecord(turn.now.wall_ms, lie.liar, lie.what.code, ()))
                name = f"{roster_store.roster.name_of(lie.liar)} (key {lie.liar.hex()[:8]})"
                text = f"{name} {lie.what} during a change of nodes; see `assent evidence list`"
                turn.notify(Notice(lie.liar, wallet, text, LIE_PROVEN))

    def _new_lies(self) -> Iterator[tuple[str, Lie]]:
        history, dealings = self._roster_store.history, self._roster_store.dealings
        # An attempt may have ended in the step that brought the lie.
        attempts, self._attempts = {**self._attempts, **dealings.attempts}, dealings.attempts
        counts, self._counts = self._counts, {topic: len(attempt.said) for topic, attempt in attempts.items()}
        for topic, attempt in attempts.items():
            if len(attempt.said) != counts.get(topic, 0):
                yield from ((attempt.target.origin.name, lie) for lie in lies_in(attempt))
        for said in dealings.live():
            if isinstance(said.body, WalletCopy) and said.id not in self._copies:
                self._copies.add(said.id)
                origin = history.targets[said.body.topic].origin
                yield from ((origin.name, lie) for lie in false_copies((said,), origin))
        for chain in history.shares.values():
            yield from ((chain.origin.name, lie) for lie, _, _ in rival_acknowledgements(chain))

"""The part of a roster store that holds the statements about dealing keys, for as long as they are needed."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from cluster.protocol.members.attempt import Attempt, Said
from cluster.protocol.members.dealing_statements import DealersChosen, WalletCopy
from cluster.protocol.members.epoch import Epoch
from cluster.protocol.members.history import History
from cluster.protocol.members.share_chain import ShareChain
from cluster.protocol.members.targets import Target, first_target

MAX_VERSIONS = 2
"""The most statements of one kind by one author about one topic. An honest one makes one, and two prove a lie."""


class Dealings:
    """The statements about dealing by topic, and the attempts that they can belong to."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._said: dict[bytes, dict[bytes, Said]] = {}
        self.attempts: Mapping[bytes, Attempt] = {}
        """The attempts that can still lead to a link, by the id of their proposal."""
        self._copied: dict[bytes, Target] = {}

    def add(self, said: Said) -> None:
        """Take in a statement that `admits` has accepted, now or before a restart."""
        self._said.setdefault(said.body.topic, {})[said.id] = said

    def refresh(self, proposed: Iterable[Epoch]) -> None:
        """Derive the attempts from the links, and from the epochs that open proposals would lead to."""
        history, attempts = self._history, dict[bytes, Attempt]()
        for epoch in (history.current, *proposed):
            for key_id, target in epoch.targets.items():
                chain = history.shares.get(key_id) or ShareChain(first_target(target.origin, epoch.nodes))
                proposal = None if chain.has_reached(target) else chain.current.proposal_for(target)
                if proposal is not None and proposal.id not in attempts:
                    said = self._said.setdefault(proposal.id, {})
                    attempt = self.attempts.get(proposal.id) or Attempt(target, chain.current, proposal, said)
                    attempt.is_linked = epoch is history.current
                    attempts[proposal.id] = attempt
        self.attempts = attempts
        counting = (
            chain.current.target for chain in history.shares.values() if chain.current is not chain.final
        )
        dealt = (attempt.target for attempt in attempts.values() if attempt.is_linked)
        self._copied = {target.id: target for target in (*counting, *dealt)}

    def is_live(self, topic: bytes) -> bool:
        """Return True if statements about this topic are still needed."""
        return topic in self.attempts or topic in self._copied

    def live(self) -> Iterator[Said]:
        """Yield the statements that are still needed. A contribution comes before any accusation against it."""
        for topic in (*self.attempts, *self._copied):
            yield from self._said.get(topic, {}).values()

    def admits(self, said: Said) -> bool:
        """Return True if an authentic statement is new and worth storing."""
        author, body = said.statement.author, said.body
        known = self._said.get(body.topic, {})
        same = (
            old for old in known.values() if old.statement.author == author and type(old.body) is type(body)
        )
        if said.id in known or sum(1 for _ in same) >= MAX_VERSIONS:
            return False
        if isinstance(body, WalletCopy):
            target = self._copied.get(body.topic)
            return target is not None and self._history.has_held(target.key_id, author)
        attempt = self.attempts.get(body.topic)
        if attempt is not None and isinstance(body, DealersChosen):
            return attempt.is_linked and self._history.is_coordinator(author)
        return attempt is not None and attempt.admits(said)

    def copies(self, key_id: bytes) -> Iterator[tuple[bytes, WalletCopy]]:
        """Yield the author and body of each stored copy of a key's wallet. Nobody has verified them."""
        for topic, target in self._history.targets.items():
            for said in self._said.get(topic, {}).values() if target.key_id == key_id else ():
                if isinstance(said.body, WalletCopy):
                    yield said.statement.author, said.body

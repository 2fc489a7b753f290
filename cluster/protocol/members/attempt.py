"""One attempt to deal a key from a share epoch to a target, and what the statements about it show.

Everything here is public, so every device reaches the same result from the same statements.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from cluster.protocol.members.dealing_statements import (
    Accused,
    Certified,
    Contributed,
    DealersChosen,
    Dealing,
    Declined,
)
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import ShareEpoch, wrapped
from cluster.protocol.members.targets import Target
from cluster.protocol.messages.changes.members import Link, Statement
from frost.reshare import (
    Contribution,
    ReshareProposal,
    combine,
    convicts,
    make_link,
    read_contribution,
    verify_certificate,
)


@dataclass(frozen=True, slots=True)
class Said:
    """An authentic statement about dealing, with its id and decoded body."""

    id: bytes
    statement: Statement
    body: Dealing


class LieKind(StrEnum):
    """What a liar did. The names are stored as codes."""

    CONTRIBUTION_INVALID = "sent an invalid contribution"
    CONTRIBUTION_TWICE = "sent two different contributions"
    SHARE_WRONG = "dealt a wrong share"
    CHOICE_MALFORMED = "chose contributions that cannot be combined"
    CERTIFICATE_INVALID = "sent an invalid certificate"
    CERTIFICATE_TWICE = "signed two transcripts"
    CERTIFICATE_FALSE = "signed a transcript that is not its dealers'"
    WALLET_COPY_FALSE = "passed on a wallet that the change does not name"
    ACKNOWLEDGED_RIVALS = "acknowledged two rival share versions"

    @property
    def code(self) -> str:
        """The code in evidence files, such as `share-wrong`."""
        return self.name.lower().replace("_", "-")


@dataclass(frozen=True, slots=True)
class Lie:
    """A party whose own signed statements prove that it cheated, what it did, and those statements."""

    liar: bytes
    what: LieKind
    proof: tuple[Statement, ...]


@dataclass(eq=False)
class Attempt:
    """The dealing of `proposal`. `said` has the statements about it by id, and grows as they arrive.

    `is_linked` is False while the roster change still lacks signatures.
    """

    target: Target
    parent: ShareEpoch
    proposal: ReshareProposal
    said: Mapping[bytes, Said]
    is_linked: bool = True
    _read: dict[bytes, Contribution | None] = field(default_factory=dict)

    @property
    def dealers(self) -> tuple[bytes, ...]:
        """The old holders that may deal: all but the lost and the stolen."""
        barred = self.target.gone(Exit.LOST)
        return tuple(key for key in self.parent.target.holders if key not in barred)

    @property
    def is_forced(self) -> bool:
        """True if exactly t may deal, so that nobody has to choose among them."""
        return len(self.dealers) == self.parent.target.t

    @property
    def newcomers(self) -> frozenset[bytes]:
        """The new holders that hold no share now."""
        return frozenset(self.target.holders).difference(self.parent.target.holders)

    @property
    def changes(self) -> frozenset[bytes]:
        """The roster changes that a dealer's owner must have approved."""
        return self.target.changes - self.parent.target.changes

    def of_kind[D: Dealing](self, kind: type[D]) -> Iterator[tuple[bytes, Said, D]]:
        """Yield the author, the statement and the body of each statement of one kind, in the order of their ids."""
        for _, said in sorted(self.said.items()):
            if isinstance(said.body, kind):
                yield said.statement.author, said, said.body

    def admits(self, said: Said) -> bool:
        """Return True if this statement is worth storing. A lie is, as evidence, but a false accusation is not."""
        author, body = said.statement.author, said.body
        if isinstance(body, Contributed):
            return author in self.dealers and (self.is_linked or self._contribution(said) is not None)
        if isinstance(body, Accused):
            return author in self.target.holders and self._convicts(body)
        return self.is_linked and isinstance(body, Certified | Declined) and author in self.target.holders

    # Contributions.

    def contribution(self, statement_id: bytes) -> Contribution | None:
        """Return the contribution in a stored statement, or None if there is none that passes the public checks."""
        if statement_id not in self._read and statement_id in self.said:
            self._read[statement_id] = self._contribution(self.said[statement_id])
        return self._read.get(statement_id)

    def _contribution(self, said: Said) -> Contribution | None:
        if not isinstance(said.body, Contributed):
            return None
        try:
            found = read_contribution(self.parent.public, self.proposal, said.body.contribution)
        except ValueError:
            return None
        return found if self.parent.target.holders[found.dealer] == said.statement.author else None

    def _convicts(self, body: Accused) -> bool:
        contribution = self.contribution(body.contribution)
        return contribution is not None and convicts(self.proposal, contribution, body.accusation)

    def dealt(self) -> dict[bytes, bytes]:
        """Return the id of each dealer's statement, in the order of the dealers. Liars are left out."""
        liars = {lie.liar for lie in self._dealers_lies()}
        found = {author: said.id for author, said, _ in self.of_kind(Contributed) if author not in liars}
        return {dealer: found[dealer] for dealer in self.dealers if dealer in found}

    def chosen(self, coordinators: Sequence[bytes]) -> tuple[bytes, ...]:
        """Return the ids of the t statements whose transcript a new holder signs, or () if it has to wait.

        A holder signs only one transcript, so it follows any holder that has signed, and else a coordinator.
        """
        dealt, t = self.dealt(), self.parent.target.t
        choices = {author: body.contributions for author, _, body in self.of_kind(DealersChosen)}
        offers = (
            *([tuple(dealt.values())] if self.is_forced else []),
            *(body.contributions for body in self.certificates().values()),
            *(choices[key] for key in coordinators if key in choices),
        )
        ids = next(iter(offers), ())
        is_whole = len(set(ids)) == len(ids) == t and set(ids) <= set(dealt.values())
        return ids if is_whole and not self.has_failed else ()

    @property
    def has_failed(self) -> bool:
        """True once an accusation has made a value of one dealer's polynomial public. Only a new change helps."""
        return any(self._convicts(body) for _, _, body in self.of_kind(Accused))

    # Certificates.

    def certificates(self) -> dict[bytes, Certified]:
        """Return the valid certificates by holder, in the order of the holders."""
        valid = {author: body for author, _, body in self.of_kind(Certified) if self._certifies(author, body)}
        return {holder: valid[holder] for holder in self.target.holders if holder in valid}

    def _certifies(self, author: bytes, body: Certified) -> bool:
        position = self.target.holders.index(author)
        return verify_certificate(self.proposal, position, body.transcript, body.certificate)

    def link(self) -> Link | None:
        """Return the share link, which is not verified yet, if all new holders have signed one transcript."""
        if len({author for author, _, _ in self.of_kind(Certified)}) < len(self.target.holders):
            return None
        signed = list(self.certificates().values())
        if len(signed) < len(self.target.holders) or len({body.transcript for body in signed}) > 1:
            return None
        for ids in dict.fromkeys(body.contributions for body in signed):
            chosen = [found for key in ids if (found := self.contribution(key))]
            try:
                transcript = combine(self.parent.public, self.proposal, chosen)
            except ValueError:
                continue
            if transcript.id == signed[0].transcript:
                return wrapped(
                    self.target, make_link(transcript, chosen, [body.certificate for body in signed])
                )
        return None

    # Lies.

    def lies(self) -> tuple[Lie, ...]:
        """Return all that the statements prove against dealers and new holders."""
        return (*self._dealers_lies(), *self._holders_lies())

    def _dealers_lies(self) -> Iterator[Lie]:
        seen: dict[bytes, Said] = {}
        for author, said, body in self.of_kind(Contributed):
            first = seen.setdefault(author, said)
            if self.contribution(said.id) is None:
                yield Lie(author, LieKind.CONTRIBUTION_INVALID, (said.statement,))
            elif first.body != body:  # an honest dealer always computes the same bytes
                yield Lie(author, LieKind.CONTRIBUTION_TWICE, (first.statement, said.statement))
        for _, said, accused in self.of_kind(Accused):
            if self._convicts(accused):
                dealing = self.said[accused.contribution].statement
                yield Lie(dealing.author, LieKind.SHARE_WRONG, (dealing, said.statement))

    def _holders_lies(self) -> Iterator[Lie]:
        seen: dict[bytes, tuple[Said, Certified]] = {}
        for author, said, body in self.of_kind(Certified):
            first, earlier = seen.setdefault(author, (said, body))
            if not self._certifies(author, body):
                yield Lie(author, LieKind.CERTIFICATE_INVALID, (said.statement,))
            elif earlier.transcript != body.transcript:
                yield Lie(author, LieKind.CERTIFICATE_TWICE, (first.statement, said.statement))
            elif proof := self._other_transcript(body):
                yield Lie(author, LieKind.CERTIFICATE_FALSE, (*proof, said.statement))

    def _other_transcript(self, body: Certified) -> tuple[Statement, ...]:
        """Return the contributions that a certificate names if all are here and lead to another transcript."""
        if not set(body.contributions) <= self.said.keys():
            return ()
        chosen = [found for key in body.contributions if (found := self.contribution(key))]
        try:
            is_same = combine(self.parent.public, self.proposal, chosen).id == body.transcript
        except ValueError:
            is_same = False
        return () if is_same else tuple(self.said[key].statement for key in body.contributions)

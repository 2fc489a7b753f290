"""What people of the roster said of spends, as one node keeps it: the newest word of each, and how long it counts.

A word is newer by the time at which its person said it, which they signed; so nobody who carries letters can bring
back an older one. A no stands for the spend until the same person says yes. A yes counts only for the PSBT that was
shown, and no longer than its letter says, nor than the request it was given to.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.judge.judgement import PersonReply
from cluster.messages.codec import Message
from cluster.messages.kinds import PersonSays, SignedMessage

MAX_WORDS = 64
"""How often one person may change or renew a word about one spend; then only a no is heard. Each is on the disk."""


@dataclass(frozen=True, slots=True)
class Stated:
    """The newest word of one person about one spend; `count` says how many they have said, this one included.

    `freezes` is how often the wallet had been frozen when it was said; `psbt_id` is that of its request.
    `rejection` is an earlier no to another PSBT of the spend, which this yes lifts for its own PSBT only.
    """

    word: PersonReply
    said_at_ms: int
    until_ms: int
    count: int
    letter: Message
    freezes: int
    psbt_id: bytes
    rejection: Stated | None

    @property
    def standing_no(self) -> Stated | None:
        """The no that holds for the spend's other PSBTs, if there is one."""
        return self.rejection if self.word.yes else self


class PeopleReplies:
    """By spend id and identity key."""

    def __init__(self) -> None:
        self._stated: dict[bytes, dict[bytes, Stated]] = {}

    def stated(self, spend_id: bytes, person: bytes) -> Stated | None:
        """The newest word of a person about a spend, whether or not it still counts."""
        return self._stated.get(spend_id, {}).get(person)

    @property
    def refused(self) -> set[bytes]:
        """The spends to which somebody says no."""
        return {
            spend_id
            for spend_id, stated in self._stated.items()
            if any(one.standing_no is not None for one in stated.values())
        }

    def forget(self, spend_id: bytes) -> None:
        """No request for this spend is left, and nobody says no to it."""
        self._stated.pop(spend_id, None)

    def is_news(self, message: Message) -> bool:
        """Whether this word is newer than what is kept, and may be kept; of two said at once the no is newer."""
        body = message.body
        assert isinstance(body, PersonSays)
        old = self.stated(body.spend_id, message.header.sender)
        if old is None:
            return True
        if old.count >= MAX_WORDS and (body.yes or not old.word.yes):
            return False
        return (body.said_at_ms, not body.yes) > (old.said_at_ms, not old.word.yes)

    def keep(
        self, message: Message, policy_ms: int, request_until_ms: int, freezes: int, psbt_id: bytes
    ) -> None:
        """Keep a word that is news: by the policy's clock since then, and a yes no longer than its request."""
        body, header = message.body, message.header
        assert isinstance(body, PersonSays)
        old = self.stated(body.spend_id, header.sender)
        rejection = old.standing_no if old is not None and body.yes else None
        self._stated.setdefault(body.spend_id, {})[header.sender] = Stated(
            PersonReply(header.sender, body.yes, policy_ms),
            body.said_at_ms,
            min(header.expires_at_ms, request_until_ms),
            1 if old is None else old.count + 1,
            message,
            freezes,
            psbt_id,
            rejection if rejection is not None and rejection.psbt_id != psbt_id else None,
        )

    def letters(self, spend_id: bytes, request_id: bytes) -> tuple[SignedMessage, ...]:
        """The newest words about a spend that were said of this request, as they were signed."""
        stated = self._stated.get(spend_id, {}).values()
        return tuple(one.letter.signed for one in stated if one.letter.header.request_id == request_id)

    def of(
        self, spend_id: bytes, psbt_id: bytes, wall_ms: int, *, begun: bool, freezes: int
    ) -> tuple[PersonReply, ...]:
        """Return what counts now for one PSBT of a spend. A yes must have come after so many `freezes` of the wallet.

        A request that is `begun` may be signed already, so it ends under the same words.
        """
        newest = self._stated.get(spend_id, {}).values()
        counting = (stated if stated.psbt_id == psbt_id else stated.standing_no for stated in newest)
        return tuple(
            stated.word
            for stated in counting
            if stated is not None
            and (not stated.word.yes or (stated.freezes >= freezes and (begun or wall_ms <= stated.until_ms)))
        )

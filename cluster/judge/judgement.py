"""What a node's judge answers: the shape of a judgement, and what the signing desk asks of a judge.

The desk does not know how a judgement is made; `cluster.judge.policy_judge` makes it with the policy
package, and a test may make it otherwise.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from msgspec import Struct

from cluster.judge.chain_news import ChainNews
from cluster.judge.frozen import Holds
from cluster.judge.grants import Grants
from cluster.judge.profiles import Profiles
from cluster.judge.shadow import ShadowVerdict
from cluster.judge.swaps import SwapBook
from cluster.machine.step import Now
from cluster.messages.kinds import NO_ID, Decision
from cluster.records.clocks import RecoveredRecord
from cluster.records.journal import SignedRecord
from cluster.records.log import Body
from cluster.requests.subject import Subject
from cluster.wallets.wallet import Wallet
from policy.judging.facts import ChainFacts, Facts
from policy.judging.granting import GrantLeft
from policy.judging.grants import Grant
from policy.quorum import NO_DEMANDS, Conditions, Seat


class Judgement(Struct, frozen=True):
    """What this node thinks of one request, now.

    `codes` are policy tags and may leave the node; `reasons` are in words and stay. `conditions` are those on the
    quorum; `question` is what the owner would be asked, `asks_owner` that the owner's yes is missing, `number` that it
    must come with the number the asking device shows, `unlocked` that an unlocked terminal may give it.
    `wait_until_ms` is when, on the policy clock, a waiting spend is to be judged again. `notices` are what the owner is
    to be told; `freezes` that the wallet is to be frozen here. `grant` and `intent` (32 bytes or none) are what a
    signature would use up; `height` is the height of the chain as this judgement knew it; `shadow` is what a draft
    would have said, where that is news. `chain` is what it knew of the chain, where this node has a source.
    """

    decision: Decision
    codes: tuple[str, ...]
    policy_digest: bytes
    reasons: tuple[str, ...] = ()
    conditions: Conditions = NO_DEMANDS
    question: tuple[str, ...] = ()
    asks_owner: bool = False
    number: bool = False
    unlocked: bool = False
    wait_until_ms: int | None = None
    notices: tuple[str, ...] = ()
    freezes: bool = False
    grant: bytes = b""
    intent: bytes = b""
    height: int | None = None
    shadow: ShadowVerdict | None = None
    chain: ChainFacts | None = None

    @classmethod
    def nothing_yet(cls) -> Judgement:
        """Stands before the first judgement; nothing is ever approved by it."""
        return cls(Decision.REFUSE, ("not-judged",), NO_ID)

    @classmethod
    def refusal(cls, codes: tuple[str, ...], policy_digest: bytes) -> Judgement:
        """A refusal with these codes, as it was remembered."""
        return cls(Decision.REFUSE, codes, policy_digest)

    @property
    def approves(self) -> bool:
        """Whether it lets this node sign, its conditions granted."""
        return self.decision is Decision.APPROVE

    def same_as(self, other: Judgement) -> bool:
        """Whether two judgements say the same to the others."""
        return (self.decision, self.codes, self.policy_digest) == (
            other.decision,
            other.codes,
            other.policy_digest,
        )

    def lacks(self, quorum: tuple[Seat, ...]) -> tuple[str, ...]:
        """What a quorum lacks for this judgement's conditions: policy tags; none when nothing."""
        return tuple(tag for tag, _ in self.conditions.faults(quorum))


class OwnerReply(Struct, frozen=True):
    """The owner's answer to a spend: when by the policy clock, and whether with the asking device's number.

    `unlocked` says that it came without the passphrase, from an unlocked terminal.
    """

    yes: bool
    at_ms: int
    matched: bool = False
    unlocked: bool = False


class PersonReply(Struct, frozen=True):
    """What a person (identity key, 32 bytes) signed about a spend, and when that came by the policy clock."""

    identity: bytes
    yes: bool
    at_ms: int


class Words(Struct, frozen=True):
    """All that was said of one spend at this node, and since when (on the policy clock) it waits, if it does."""

    owner: OwnerReply | None = None
    people: tuple[PersonReply, ...] = ()
    waiting_since_ms: int | None = None


NOTHING_SAID = Words()
"""Nobody has said anything yet."""


class Judge(Protocol):
    """Judges requests for one node, and keeps the books that its judgements depend on."""

    @property
    def profiles(self) -> Profiles:
        """The profiles in force."""

    def judge(self, subject: Subject, words: Words, now: Now) -> Judgement:
        """Judge with the policy, budget and clock of this moment; total, and fails closed."""

    def facts(self, subject: Subject, words: Words, now: Now) -> Facts:
        """All that a judgement of this moment rests on."""

    @property
    def swaps(self) -> SwapBook:
        """The swaps that this node keeps."""

    def fits_again(self, subject: Subject, now: Now) -> bool:
        """Whether the same payment, of other coins, would be judged no worse after this one."""

    def book(self, kept: SignedRecord, wallet_id: bytes) -> None:
        """Count what may now be signed against the budgets; the same spend counts once."""

    def budget_time(self, now: Now) -> int:
        """The time, in ms, at which a spend signed now is booked."""

    def see_clock(self, now: Now) -> None:
        """Take a reading of the clocks into account."""

    def see_chain(self, news: ChainNews | None) -> None:
        """Judge by this from now on; None where nothing of the chain can be believed."""

    @property
    def clock_in_doubt(self) -> bool:
        """Whether the wall clock claims a jump, or a gap across a restart, that nobody has confirmed."""

    @property
    def clock_vouched(self) -> bool:
        """Whether peers said that the hour is right, and nothing has happened to it since."""

    def frozen(self, wallet_id: bytes) -> str:
        """Why a wallet is frozen at this node; "" where it is not."""

    @property
    def holds(self) -> Holds:
        """Who froze what, and until when."""

    @property
    def grants(self) -> Grants:
        """The grants that its judgements go by."""

    def left_of(self, grant: Grant, wallet: Wallet) -> GrantLeft | None:
        """What is left of a grant at this node; None where there is no policy, so that nothing is signed under it."""

    def choose(self, now: Now) -> Mapping[bytes, int]:
        """Find which bookings the next snapshot lets stand; since when those are all of each wallet."""

    def needs(self, kept: SignedRecord, wallet_id: bytes) -> bool:
        """Whether a start must read a booking, once it is chosen what stands."""

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Change the state by one record: as it is noted, and again when a restart reads it."""

    def digest_for(self, wallet_id: bytes) -> bytes:
        """The digest (32 bytes) of the policy in force for a wallet."""

    def clock_entry(self, now: Now) -> Body | None:
        """What is to be written down of the clock now; to be asked again until there is nothing."""

    def recovery_entry(self, now: Now) -> RecoveredRecord | None:
        """What to remember when the time is confirmed for the first time after a recovery."""

    def confirm_clock(self, now: Now, *, by_peers: bool = False) -> None:
        """The wall clock is right: its owner says so, or peers do."""

"""The judge of a real node: its policy profile, its books, its clock, over the pure `policy` package.

Which profile is in force is a record, never a file; a wallet without one of its own goes by the profile for all,
and a node without any refuses everything.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from cluster.judge.books import Books
from cluster.judge.chain_news import ChainNews, facts_for
from cluster.judge.frozen import Holds
from cluster.judge.grants import Grants
from cluster.judge.judgement import NOTHING_SAID, Judgement, OwnerReply, Words
from cluster.judge.listed import Earlier
from cluster.judge.profiles import Profiles, ReadPolicy, Texts
from cluster.judge.shadow import Shadow
from cluster.judge.swaps import SwapBook
from cluster.machine.step import Now
from cluster.messages.kinds import NO_ID, Decision
from cluster.records.clocks import BootRecord, ClockRecord, HourRecord, RecoveredRecord, SpendsMoved
from cluster.records.journal import GrantRecord, GrantRevoked, PolicyRecord, SignedRecord
from cluster.records.log import Body
from cluster.records.past import RecordLog
from cluster.records.snapshots import SnapshotRecord
from cluster.records.sources import SpentUnheard
from cluster.requests.intents import intended
from cluster.requests.subject import Subject
from cluster.roster.roster import Roster
from cluster.wallets.routes import Route
from cluster.wallets.wallet import Wallet
from policy.budget.book import Book
from policy.budget.clock import NO_HOUR, SLACK_MS, ClockReading, Hour, PolicyClock
from policy.judging.facts import Facts, OwnerSaid, PersonSaid, WalletFacts, WayFacts
from policy.judging.granting import GrantLeft, left_of
from policy.judging.grants import Grant
from policy.judging.judge import judge
from policy.judging.rescuing import is_rescue
from taproot import Network, OutPoint

CLOCK_EVERY_MS = 3_600_000
"""How often the policy's time is written down, so that a restart loses little of it."""

_OTHER = b"\xff" * 32
"""Stands for another payment than any there is."""

NO_RESCUE = "request-no-rescue"
"""What a node asked for is not, or no longer, a rescue by the policy in force."""


class PolicyJudge:
    """Judges by the profile in force, with the budgets, the clock and the freezes of one node."""

    def __init__(self, roster: Roster, me: bytes, read: ReadPolicy, chain: RecordLog) -> None:
        """`me` is this node's identity key (32 bytes), `read` types the texts of a profile, `chain` finds records."""
        self._roster = roster
        self._me = me
        self._roles = {node.identity: node.role for node in roster.nodes}
        self.profiles = Profiles(read, roster.network)
        self._books = Books(chain)
        self.swaps = SwapBook(chain)
        self.grants = Grants(me)
        self.shadow = Shadow(lambda *texts: self.profiles.read_whole(Texts(*texts)))
        self.holds = Holds(roster)
        self._exhausted_ms: int | None = None
        self._rebuilt_at_ms = 0
        self._recovery_open = False
        self._clock: PolicyClock | None = None
        self._asleep_ms = 0
        self._last_ms: int | None = None
        self._written_ms = 0
        self._hour = NO_HOUR
        self._in_doubt_ms: int | None = None
        self._to_note: SpendsMoved | None = None
        self._chain_says: ChainNews | None = None

    # Records.

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Change the state by one record: as it is noted, and again when a restart reads it."""
        self.shadow.apply(entry, wallet_id)
        self.holds.apply(entry, wallet_id)
        self.swaps.apply(entry, wallet_id)
        match entry:
            case PolicyRecord():
                self.profiles.apply(entry, wallet_id)
            case RecoveredRecord(at_ms=at_ms, confirmed=confirmed):
                # Until it is confirmed it is the wall clock's, which may lie years behind, or ahead.
                guessed_ms = max(self._exhausted_ms or 0, at_ms, self._last_ms or 0)
                self._exhausted_ms = at_ms if confirmed else guessed_ms
                self._rebuilt_at_ms = at_ms - self._hour.ahead_ms if confirmed else 0
                self._recovery_open = not confirmed
                # Unconfirmed it is the wall clock's, which must end no freeze and no cooldown.
                if confirmed or self._last_ms is None:
                    self._last_ms = max(self._last_ms or 0, at_ms)
            case ClockRecord(policy_ms=policy_ms):
                self._last_ms = max(self._last_ms or 0, policy_ms)
                # No window passes yet; and a snapshot forgets the times before this one.
                if self._recovery_open:
                    self._exhausted_ms = max(self._exhausted_ms or 0, policy_ms)
            case HourRecord():
                self._hour = Hour(entry.ahead_ms, entry.bound_ms, entry.by_peers)
            case SignedRecord(budget_ms=budget_ms) | SpentUnheard(budget_ms=budget_ms):
                self._last_ms = max(self._last_ms or 0, budget_ms)
                if self._clock is not None and self._clock.in_doubt and self._in_doubt_ms is None:
                    self._to_note = SpendsMoved(entry.at_ms, budget_ms, budget_ms, None)
                if isinstance(entry, SpentUnheard):
                    self._books.add_unheard(entry, wallet_id)
            case SpendsMoved():
                self._to_note = None
                self._in_doubt_ms = entry.since_ms if entry.by_ms is None else None
                self._books.move(entry)
            case GrantRecord() | GrantRevoked():
                self.grants.apply(entry, wallet_id)
            case BootRecord(at_ms=at_ms):
                self._last_ms = self._last_ms if self._last_ms is not None else at_ms
            case SnapshotRecord():
                self._books.put_away(entry.booked)
            case _:
                pass

    # Time.

    def see_clock(self, now: Now) -> None:
        """Take a reading of the clocks into account.

        A machine that slept may have had its clock set back by as long, which no jump shows: it counts as restarted.
        """
        if self._clock is not None and now.asleep_ms - self._asleep_ms <= SLACK_MS:
            self._clock = self._clock.read(wall_ms=now.wall_ms, monotonic_ms=now.monotonic_ms)
            return
        self._asleep_ms = now.asleep_ms
        last_ms, hour = self._last_ms, self._hour
        if self._clock is not None:
            last_ms, hour = self._clock.now_ms, self._clock.hour
        if last_ms is None:
            self._clock = PolicyClock.first(wall_ms=now.wall_ms, monotonic_ms=now.monotonic_ms)
        else:
            self._clock = PolicyClock.restarted(last_ms=last_ms, monotonic_ms=now.monotonic_ms, hour=hour)

    def confirm_clock(self, now: Now, *, by_peers: bool = False) -> None:
        """The wall clock is right: its owner says so, or peers do."""
        before_ms = self.budget_time(now)
        assert self._clock is not None  # budget_time made it
        self._asleep_ms = now.asleep_ms
        self._clock = self._clock.confirm(
            wall_ms=now.wall_ms, monotonic_ms=now.monotonic_ms, by_peers=by_peers
        )
        if self._in_doubt_ms is not None:
            by_ms = self._clock.now_ms - before_ms
            self._to_note = SpendsMoved(now.wall_ms, self._in_doubt_ms, before_ms, by_ms)
        self._written_ms = 0  # so that the confirmed time is written down at once

    def recovery_entry(self, now: Now) -> RecoveredRecord | None:
        """The end of a recovery whose time was never confirmed before: from here on its windows begin to pass."""
        if not self._recovery_open or self.clock_in_doubt:
            return None
        return RecoveredRecord(self.budget_time(now), confirmed=True)

    def reading(self, now: Now) -> ClockReading:
        """The hour at this moment, as judgements are given it."""
        self.see_clock(now)
        assert self._clock is not None  # see_clock made it
        return self._clock.reading

    @property
    def clock_in_doubt(self) -> bool:
        """Whether the wall clock claims a jump, or a gap across a restart, that nobody has confirmed."""
        return self._clock is None or self._clock.in_doubt

    @property
    def clock_vouched(self) -> bool:
        """Whether peers said that the hour is right, and nothing has happened to it since."""
        return self._clock is not None and self._clock.vouched and not self._clock.in_doubt

    def clock_entry(self, now: Now) -> ClockRecord | HourRecord | SpendsMoved | None:
        """What was signed in doubt, the hour when it was confirmed anew, and now and then the policy's time."""
        if self._to_note is not None:
            return self._to_note
        policy_ms = self.budget_time(now)
        assert self._clock is not None  # budget_time made it
        hour = self._clock.hour
        if hour != self._hour and hour.bound_ms is not None:
            return HourRecord(now.wall_ms, hour.ahead_ms, hour.bound_ms, hour.by_peers)
        if policy_ms - self._written_ms < CLOCK_EVERY_MS:
            return None
        self._written_ms = policy_ms
        return ClockRecord(now.wall_ms, policy_ms)

    def budget_time(self, now: Now) -> int:
        """The time, in ms, at which a spend signed now is booked."""
        self.see_clock(now)
        assert self._clock is not None  # see_clock made it
        return self._clock.now_ms

    # Judging.

    def see_chain(self, news: ChainNews | None) -> None:
        """Judge by this from now on; None where nothing of the chain can be believed."""
        self._chain_says = news

    def digest_for(self, wallet_id: bytes) -> bytes:
        """The digest (32 bytes) of the policy in force for a wallet; zeros when there is none."""
        return self.profiles.digest_for(wallet_id)

    def frozen(self, wallet_id: bytes) -> str:
        """Why a wallet is frozen at this node; "" where it is not."""
        return self.holds.why(wallet_id, None if self._clock is None else self._clock.now_ms)

    def judge(self, subject: Subject, words: Words, now: Now) -> Judgement:
        """Judge with the policy, budget and clock of this moment; a node without a profile refuses.

        A judgement knows hours alone: all of the policy's times are brought to the hour before it, and back after it.
        """
        profile = self.profiles.profile_for(subject.wallet.wallet_id)
        if profile is None:
            return Judgement(
                Decision.REFUSE,
                ("policy-none",),
                NO_ID,
                ("this node has no policy: `assent policy set FILE`",),
            )
        if self._roster.client(subject.client) is None and not is_rescue(profile, subject.spend):
            # A node may ask for a rescue alone, and what was one when it asked need not be one now.
            text = f"{NO_RESCUE}: a node may ask for nothing but what the policy in force lets a rescue be"
            return Judgement(Decision.REFUSE, (NO_RESCUE,), profile.digest, (text,))
        facts = self.facts(subject, words, now)
        found = judge(profile, facts)
        booking, decision = found.booking, Decision(int(found.outcome))
        return Judgement(
            decision,
            found.codes,
            found.policy_digest,
            tuple(f"{reason.tag}: {reason.text}" for reason in found.reasons),
            found.conditions,
            found.question,
            asks_owner=found.asks_owner,
            number=found.number,
            unlocked=found.unlocked,
            wait_until_ms=None if found.wait_until_ms is None else found.wait_until_ms + self._ahead_ms,
            notices=found.notices,
            freezes=found.freezes,
            grant=b"" if booking is None else booking.grant,
            intent=b"" if booking is None else booking.intent,
            height=None if booking is None else booking.height,
            shadow=self.shadow.look(subject.request_id, subject.wallet.wallet_id, decision, facts),
            chain=facts.chain,
        )

    def fits_again(self, subject: Subject, now: Now) -> bool:
        """Whether the same payment, of other coins, would be judged no worse after this one."""
        profile = self.profiles.profile_for(subject.wallet.wallet_id)
        if profile is None:
            return False
        facts = self.facts(subject, NOTHING_SAID, now)
        assert facts.book is not None  # this judge always has one
        first = judge(profile, facts)
        booking = first.booking or facts.booking(0 if facts.clock is None else facts.clock.now_ms)
        other = replace(booking, spend_id=_OTHER, outpoints=(OutPoint(_OTHER, 0),))
        second = judge(profile, replace(facts, book=facts.book.supposing(other)))
        return int(second.outcome) <= int(first.outcome)

    def facts(self, subject: Subject, words: Words, now: Now) -> Facts:
        """All that a judgement of this moment rests on."""
        wallet = subject.wallet
        self.see_clock(now)
        ahead_ms, since_ms = self._ahead_ms, words.waiting_since_ms
        initiator = self._roster.person_of(subject.client)
        book, news = self.book_of(wallet.wallet_id), self._chain_says
        return Facts(
            spend=subject.spend,
            spend_id=subject.spend_id,
            wallet=replace(self.wallet_facts(wallet), way=self._way(wallet, subject.route)),
            # A node may ask too, for a rescue, and is nobody's device.
            initiator=self._roster.name_of(subject.client) if self._roster.role_of(subject.client) else "",
            initiator_person=initiator.name if initiator is not None else "",
            initiator_roles=initiator.roles if initiator is not None else (),
            clock=self._clock.reading if self._clock is not None else None,
            book=book,
            chain=None
            if news is None
            else facts_for(news, wallet.wallet_id, subject.spend, subject.spend_id, book),
            owner_said=_owner_said(words.owner, ahead_ms),
            people=self._people(words),
            waiting_since_ms=None if since_ms is None else since_ms - ahead_ms,
            frozen=self.frozen(wallet.wallet_id),
            grants=self.grants.of(wallet.wallet_id),
            intent=None if subject.intent is None else intended(subject.intent, self._roster),
            listed_since_ms=self._listed_since(wallet.wallet_id),
            lockups=self.swaps.lockups_for(subject.spend),
            open_swaps=self.swaps.open_of(wallet.wallet_id),
        )

    @property
    def _ahead_ms(self) -> int:
        """How far the policy's time runs ahead of the hour."""
        return self._hour.ahead_ms if self._clock is None else self._clock.hour.ahead_ms

    def _listed_since(self, wallet_id: bytes) -> Mapping[bytes, int]:
        listed, ahead_ms = self.profiles.listed_since(wallet_id), self._ahead_ms
        return Earlier(listed, ahead_ms) if ahead_ms else listed

    def _people(self, words: Words) -> tuple[PersonSaid, ...]:
        """What people said, in the roster's terms; a person who left it does not count."""
        known = [(self._roster.person(word.identity), word) for word in words.people]
        return tuple(
            PersonSaid(person.name, person.roles, word.yes, word.at_ms - self._ahead_ms)
            for person, word in known
            if person is not None
        )

    def wallet_facts(self, wallet: Wallet) -> WalletFacts:
        """A wallet as a judgement sees it."""
        charter = wallet.charter
        return WalletFacts(
            known=wallet.may_sign,
            name=charter.name,
            network=Network(charter.network),
            n=charter.n,
            t=wallet.routes[""].approvals,
            gap_limit=wallet.public.gap_limit,
            next_index=(wallet.next_receive, wallet.next_change),
            roles=tuple(self._role(member.identity) for member in charter.members),
            me=self._role(self._me),
            leaves=tuple((name, route.approvals) for name, route in wallet.routes.items() if name),
        )

    def _way(self, wallet: Wallet, route: Route) -> WayFacts:
        """The way of a spend: how many nodes it takes, and who has a part in it."""
        charter = wallet.charter
        names = [outsider.name for outsider in charter.outsiders]
        return WayFacts(
            leaf=route.name,
            approvals=route.approvals,
            most=route.most,
            roles=tuple(self._role(charter.members[i].identity) for i in sorted(route.nodes)),
            outsiders=tuple(names[i - charter.n] for i in sorted(route.outsiders)),
        )

    def left_of(self, grant: Grant, wallet: Wallet) -> GrantLeft | None:
        """What is left of a grant at this node; None where there is no policy, so that nothing is signed under it."""
        profile = self.profiles.profile_for(wallet.wallet_id)
        if profile is None:
            return None
        return left_of(grant, profile, self.wallet_facts(wallet), self.book_of(wallet.wallet_id))

    def _role(self, identity: bytes) -> str:
        return self._roles.get(identity, "")

    # Books.

    def book_of(self, wallet_id: bytes) -> Book:
        """What has been signed away from a wallet, and at what hour."""
        book = self._books.of(wallet_id, self._looks_back_to(wallet_id), self._ahead_ms)
        if self._exhausted_ms is None:
            return book
        return book.exhausted(self._exhausted_ms - self._ahead_ms, self._rebuilt_at_ms)

    def choose(self, now: Now) -> Mapping[bytes, int]:
        """Find which bookings the next snapshot lets stand; since when those are all of each wallet."""
        grants = frozenset(kept.grant.id for kept in self.grants.all)
        return self._books.choose(self._looks_back_to, grants, self.budget_time(now))

    def needs(self, kept: SignedRecord, wallet_id: bytes) -> bool:
        """Whether a start must read a booking, once it is chosen what stands."""
        return self._books.needs(kept, wallet_id)

    def _looks_back_to(self, wallet_id: bytes) -> int:
        """When the longest window begins in which the policy, or a draft beside it, counts earlier spends."""
        now_ms = self._clock.now_ms if self._clock is not None else self._last_ms or 0
        profiles = (self.profiles.profile_for(wallet_id), self.shadow.draft_for(wallet_id))
        windows = [window for profile in profiles if profile is not None for window in profile.windows]
        return min((window.start_ms(now_ms, in_doubt=True) for window in windows), default=now_ms)

    def book(self, kept: SignedRecord, wallet_id: bytes) -> None:
        """Count what may now be signed; the same spend counts once, whatever it is asked under."""
        self._books.add(kept, wallet_id)


def _owner_said(word: OwnerReply | None, ahead_ms: int) -> OwnerSaid | None:
    """The owner's answer as a judgement counts it: by the hour, not by the policy's time."""
    if word is None:
        return None
    return OwnerSaid(word.yes, word.at_ms - ahead_ms, word.matched, word.unlocked)

"""What the members of a channel wallet report. Up to f of them lie, so no figure comes from one alone."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from statistics import median_low

from cluster.features.channels.host.context import SETTLE_MS, Context
from cluster.features.channels.host.log.signer_order import SignerOrder
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.reports import MAX_DEALERS, Report, Wishes
from cluster.protocol.machine.turn import Turn
from lightning.group import Group
from lightning.log.certificates import check_verdict
from lightning.log.state import Bounds, Forward
from lightning.log.steps import Back, Fact, Verdict
from lightning.values import MAX_HTLCS, Refusal
from lightning.views import ChannelView
from policy.judging.lightning.exit_coins import (
    EXITS_PER_COIN,
    exit_rate,
    missing_coin_sats,
    receiving_cost_sats,
)
from policy.profile.wording import sats

ASLEEP_AFTER_MS = 15_000

HEARD_MS, ANSWER_MS = 1_000, 2_000
"""A roll call skips the members heard this recently, and gives the others this long beyond the round trip."""

MAX_ROUND_TRIP_MS = 3_000

GONE_AFTER_MS = 2_500
"""A member counts as stopped if it sends nothing for this long and two round trips, although it was asked twice."""

SLOW_FOR_MS = 86_400_000
"""How long a signer gets whole rounds once it has answered after it was given up, and so was only slow."""

_MAX_RATE_KVB = 2**32
"""Keeps the sums that follow from a reported rate within the bounds of a status."""


class Members:
    """The members' latest reports, and the order in which they are asked to sign. Nothing here is stored."""

    def __init__(self, group: Group, context: Context) -> None:
        self._group, self._context = group, context
        self._reports: dict[int, tuple[Report, int]] = {}
        self._recent: tuple[int, dict[int, Report]] | None = None
        """The result of `reports` and the time of the oldest, until that expires or another comes."""
        self._verdicts: dict[int, dict[Fact, Verdict]] = {}
        self._heard_ms: dict[int, int] = {}
        self._called_ms: dict[int, int] = {}
        self._asked_ms: dict[int, int] = {}
        """When each member was first asked for a reply since its last message."""
        self._blamed_ms: dict[int, int] = {}
        self._slow_until_ms: dict[int, int] = {}
        self.signer_order = SignerOrder(group)
        self._reachable: tuple[Turn | None, list[int]] = None, []
        self._views: dict[tuple[bytes, tuple[int, ...]], ChannelView | None] = {}
        """The shared view by channel and reporting members, until one of them reports other views."""
        self._blind_at_ms: int | None = None
        """Since when enough members are awake, but too few of them see the chain."""

    @property
    def round_trip_ms(self) -> int:
        """What slow links add to the time after which an answer is overdue."""
        return min(self.signer_order.round_trip_ms, MAX_ROUND_TRIP_MS)

    def take_report(self, member: int, report: Report) -> None:
        """Keep a member's report, and those of its verdicts that are valid."""
        before = self._reports.get(member)
        self._reports[member], self._recent = (report, self._context.now_ms), None
        if before is None or before[0].views != report.views:
            self._views.clear()
        if before is None or before[0].facts != report.facts:
            self._verdicts[member] = {
                fact: verdict for fact, verdict in report.facts if self.is_verdict(member, fact, verdict)
            }
        if len(self.awake()) < self._group.w or self._can_see():
            self._blind_at_ms = None
        elif self._blind_at_ms is None:
            self._blind_at_ms = self._context.now_ms

    def is_verdict(self, member: int, fact: Fact | Forward, verdict: Verdict) -> bool:
        """Return True if `verdict` is this member's valid statement of a fact, or its approval of a forward."""
        try:
            check_verdict(self._group, fact, verdict)
        except Refusal:
            return False
        return verdict.member == member

    def name(self, member: int) -> str:
        """Return a member's name in the roster."""
        identity = self._group.members[member]
        names = (node.name for node in self._context.roster.nodes if node.identity == identity)
        return next(names, f"member {member}")

    def reachable(self) -> list[int]:
        """Return the members to which orders can be sent."""
        context = self._context
        if self._reachable[0] is not context.turn:
            keys, now_ms = enumerate(self._group.members), context.now_ms
            found = [i for i, key in keys if context.can_reach(key, now_ms)]
            self._reachable = context.turn, found
        return self._reachable[1]

    def reports(self) -> Mapping[int, Report]:
        """Return the recent reports, by member."""
        oldest_ms = self._context.now_ms - ASLEEP_AFTER_MS
        if self._recent is None or self._recent[0] < oldest_ms:
            recent = {i: heard for i, heard in sorted(self._reports.items()) if heard[1] >= oldest_ms}
            first_ms = min((at_ms for _, at_ms in recent.values()), default=oldest_ms)
            self._recent = first_ms, {i: report for i, (report, _) in recent.items()}
        return self._recent[1]

    def may_fall_asleep(self, within_ms: int) -> bool:
        """Return True if a recent report expires within this time."""
        oldest_ms = self._context.now_ms + within_ms - ASLEEP_AFTER_MS
        return any(self._reports[member][1] < oldest_ms for member in self.reports())

    def awake(self) -> list[int]:
        """Return the members that report, and say that they can acknowledge entries."""
        return [member for member, report in self.reports().items() if not report.trouble]

    def returning(self) -> dict[int, Back]:
        """Return the unverified step of each member that asks to come back."""
        asking = ((member, report.back) for member, report in self.reports().items() if report.trouble)
        return {member: step for member, step in asking if step is not None and step.verdict.member == member}

    def going_last(self) -> int | None:
        """Return the member that asks to come back where w = n, if all others are awake."""
        is_needed = len(self.awake()) + 1 == self._group.w == self._group.n
        return next(iter(self.returning()), None) if is_needed else None

    def frozen(self) -> dict[int, int]:
        """Return when each member last reported a freeze, if so many do that w cannot approve a payment."""
        group, desk = self._group, self._context.desk
        heard = {i: desk.freeze_heard_ms(key, group.wallet_id) for i, key in enumerate(group.members)}
        frozen = {index: at_ms for index, at_ms in heard.items() if at_ms is not None}
        return frozen if len(frozen) > group.n - group.w else {}

    def low_on_disk(self) -> list[int]:
        """Return the members that report little free disk."""
        return [member for member, report in self.reports().items() if report.is_low_on_disk]

    def lacking_room(self) -> Refusal | None:
        """Return why no payment may start or be accepted, if fewer than w members have enough free disk."""
        low, w = self.low_on_disk(), self._group.w
        if not low or len(set(self.awake()).difference(low)) >= w:
            return None
        names = ", ".join(map(self.name, low))
        reason = f"payments in both directions need {w} members with enough free disk"
        return Refusal(
            Trouble.DISK_LOW, f"{reason}", f"free space on {names}, where `assent doctor` says how much"
        )

    def lacking_view(self) -> Refusal | None:
        """Return why no payment may be accepted, if too few members see the chain and the coins to open a preimage."""
        if self._can_see():
            return None
        seeing, group = self._seeing(), self._group
        blind = [member for member in range(group.n) if member not in seeing] or range(group.n)
        return Refusal(
            Trouble.NO_VIEW,
            f"being paid needs {group.t} members with the same fresh view of the chain",
            f"run `assent chain test --node` on {', '.join(map(self.name, blind))}",
        )

    def is_view_awaited(self) -> bool:
        """Return True unless `lacking_view` has lasted longer than a member's start."""
        return self._blind_at_ms is None or self._context.now_ms - self._blind_at_ms < SETTLE_MS

    def _can_see(self) -> bool:
        return len(self._seeing()) >= self._group.t and self.tip() > 0

    def _seeing(self) -> list[int]:
        reports = self.reports().items()
        return [i for i, it in reports if it.tip and it.channels_covered is not None and not it.trouble]

    def can_certify(self) -> bool:
        """Return True if enough members are there for an entry, if only for a `back` step."""
        return len(self.awake()) >= self._group.w or self.going_last() is not None

    def too_few(self, need: int, present: Iterable[int]) -> Refusal:
        """Return the refusal for a task that needs `need` members and has only those `present`."""
        reports, there = self.reports(), set(present)
        full = {i for i, report in reports.items() if report.is_disk_full} - there
        if full and len(there) + len(full) >= need and (refusal := self.lacking_room()):
            return refusal
        absent = [
            self.name(i) + (f" ({reports[i].trouble[:150]})" if i in reports and reports[i].trouble else "")
            for i in range(self._group.n)
            if i not in there
        ]
        return Refusal(
            Trouble.MEMBERS_ASLEEP,
            f"{len(there)} of {self._group.n} members answer, and this needs {need}",
            f"start or unlock {', '.join(absent)}",
        )

    # The roll call. It finds a stopped member before its report expires, and only adds warnings.

    def hear(self, member: int) -> bool:
        """Note any message of a member. Return True if a roll call waited for it."""
        self._heard_ms[member] = self._context.now_ms
        self._asked_ms.pop(member, None)
        return self._called_ms.pop(member, None) is not None

    def call(self) -> list[int]:
        """Return the awake members that must be asked whether they still run, and await their answers."""
        now_ms = self._context.now_ms
        due = [i for i in self._present(0) if now_ms - self._heard_ms.get(i, 0) >= HEARD_MS]
        self._called_ms |= dict.fromkeys(due, now_ms)
        return due

    def is_call_open(self) -> bool:
        """Return True if fewer than w members have answered, and enough still may."""
        return len(self._present(0)) < self._group.w <= len(self._present(ANSWER_MS + self.round_trip_ms))

    def silence(self) -> Refusal | None:
        """Return whom to start, if fewer than w members are awake and answer."""
        present = self._present(ANSWER_MS + self.round_trip_ms)
        return self.too_few(self._group.w, present) if len(present) < self._group.w else None

    def _present(self, grace_ms: int) -> list[int]:
        called, now_ms = self._called_ms, self._context.now_ms
        return [i for i in self.awake() if i not in called or now_ms - called[i] < grace_ms]

    # Signers.

    def blame(self, members: Collection[int]) -> None:
        """Note that these members spoiled a signature, or may have, so that others are asked next."""
        self.signer_order.blame(members)
        self._blamed_ms |= dict.fromkeys(members, self._context.now_ms)

    def note_asked(self, member: int) -> None:
        """Note that a round waits for a member's reply."""
        self._asked_ms.setdefault(member, self._context.now_ms)

    def note_answered(self, member: int, sent_ms: int) -> None:
        """Note a reply to a message of this time, also if its round has ended."""
        if self._blamed_ms.get(member, -1) >= sent_ms + GONE_AFTER_MS:
            self._slow_until_ms[member] = self._context.now_ms + SLOW_FOR_MS

    def can_replace(self, signers: Collection[int], waited_ms: int) -> bool:
        """Return True if these awaited signers have all stopped or are starting, and w other members are there."""
        responsive, now_ms = self._responsive(), self._context.now_ms
        # Slow signers would else be replaced by each other for ever.
        if any(now_ms < self._slow_until_ms.get(i, 0) for i in signers):
            return False
        # One may have answered an earlier order just before it stopped.
        silent_ms = (
            min(waited_ms, now_ms - self._heard_ms.get(i, 0)) for i in responsive.intersection(signers)
        )
        are_gone = all(ms >= self._patience_ms for ms in silent_ms)
        return are_gone and len(responsive.difference(signers)) >= self._group.w

    @property
    def _patience_ms(self) -> int:
        return GONE_AFTER_MS + 2 * self.round_trip_ms

    def _responsive(self) -> set[int]:
        now_ms = self._context.now_ms
        return {i for i in self.awake() if now_ms - self._asked_ms.get(i, now_ms) < self._patience_ms}

    def choose_signers(self) -> tuple[int, ...]:
        """Return the t members that are likely to sign soonest. Raise Refusal if fewer are awake."""
        awake = self.awake()
        if len(awake) < self._group.t:
            raise self.too_few(self._group.t, awake)
        ranked = [member for member in self.signer_order.ranked(self._context.now_ms) if member in awake]
        responsive = self._responsive()
        ranked.sort(key=lambda member: member not in responsive)
        return tuple(sorted(ranked[: self._group.t]))

    # Figures.

    def tip(self) -> int:
        """Return the height of the chain, or 0 if too few members see it."""
        return self._middle(report.tip for report in self.reports().values() if report.tip)

    def feerate(self) -> int:
        """Return the recent blocks' fee rate in sat per 1,000 weight, or 0 if it is not known."""
        return self._middle(report.feerate for report in self.reports().values() if report.tip)

    def channels_covered(self) -> int | None:
        """Return in how many channels at once t members say that the coins can claim HTLCs, or None if fewer know."""
        counts = (report.channels_covered for report in self.reports().values())
        known, t = sorted(count for count in counts if count is not None), self._group.t
        return known[-t] if len(known) >= t else None

    def past_coins(self) -> set[bytes]:
        """Return the closed channels of which t members say that they need no wallet coins any more."""
        counts = Counter(key for report in self.reports().values() for key in set(report.past_coins))
        return {key for key, count in counts.items() if count >= self._group.t}

    def exits_in_time(self) -> int:
        """Return in how many channels t members say that the coins can claim HTLCs that expire together."""
        counts, t = sorted(report.exits_in_time for report in self.reports().values()), self._group.t
        return counts[-t] if len(counts) >= t else 0

    def lacking_exits(self, channels: int) -> Refusal | None:
        """Return why this many channels cannot be paid at once, if the coins have the sum but are too few."""
        if not 0 < (most := self.exits_in_time()) < min(channels, self.channels_covered() or 0):
            return None
        return Refusal(
            Trouble.NO_COINS,
            f"only {most} of {channels} channels can be paid at the same moment, since the wallet's coins can close "
            f"no more in time, so further payments wait and may fail",
            f"{self.exits_advice()}",
        )

    def exits_advice(self) -> str:
        """Return what to send the wallet, so that it can close more channels before one deadline."""
        coin_sats = EXITS_PER_COIN * receiving_cost_sats(MAX_HTLCS, self.exit_rate())
        return f"each coin of {sats(coin_sats)} serves {EXITS_PER_COIN}, so send the channel wallet another"

    def exit_rate(self) -> int:
        """Return the fee rate for exits that satisfies w members, in sat per 1,000 vB, or else the default."""
        rates, w = sorted(map(_exit_rate_of, self.reports().values())), self._group.w
        return rates[w - 1] if len(rates) >= w else exit_rate(None)

    def missing_sats(self, channels: int) -> int | None:
        """Return the coin with which t members would cover this many channels, or None if fewer name their coins."""
        missing = sorted(
            missing_coin_sats(
                channels * receiving_cost_sats(MAX_HTLCS, _exit_rate_of(report)), report.exit_coins
            )
            for report in self.reports().values()
            if report.exit_rate and report.channels_covered is not None
        )
        return missing[self._group.t - 1] if len(missing) >= self._group.t else None

    def coins_advice(self, channels: int) -> str:
        """Return what to send the wallet, so that it can be paid in this many channels at once."""
        if missing_sats := self.missing_sats(channels):
            return f"send the channel wallet {sats(missing_sats)} more in one payment, and let it confirm"
        whole = sats(channels * receiving_cost_sats(MAX_HTLCS, exit_rate(None)))
        return f"send the channel wallet another coin, and let it confirm ({whole} suffices at the default exit_rate)"

    def dealers(self) -> tuple[bytes, ...] | None:
        """Return the dealers that w members accept, or None if that depends on members who have not said."""
        named = [set(report.dealers) for report in self.reports().values() if report.dealers is not None]
        if len(named) < max(
            self._group.w, sum(report.wishes is not None for report in self.reports().values())
        ):
            return None
        counts = Counter(dealer for dealers in named for dealer in dealers)
        return tuple(sorted(key for key, count in counts.items() if count >= self._group.w))[:MAX_DEALERS]

    def change_index(self) -> int:
        """Return the index of the wallet's next change address."""
        return self._middle(report.change_index for report in self.reports().values())

    def wishes(self) -> Wishes | None:
        """Return terms that w members accept, or None if fewer have a policy for channels."""
        wishes = [report.wishes for report in self.reports().values() if report.wishes is not None]
        w = self._group.w
        if len(wishes) < w:
            return None

        def most(value_of: Callable[[Bounds], int]) -> int:
            return sorted((value_of(wish.bounds) for wish in wishes), reverse=True)[w - 1]

        bounds = Bounds(
            most(lambda bounds: bounds.max_delay),
            most(lambda bounds: bounds.max_reserve_sats),
            most(lambda bounds: bounds.max_feerate),
        )
        delay = sorted(wish.min_peer_delay for wish in wishes)[w - 1]
        return Wishes(delay, bounds, sum(wish.peers_may_open for wish in wishes) >= w)

    def view(self, channel_id: bytes) -> ChannelView | None:
        """Return the view of a channel that most members share, if they are more than f."""
        reports = self.reports()
        if (key := (channel_id, tuple(reports))) not in self._views:
            views = Counter(
                next((view for view in report.views if view.channel == channel_id), None)
                for report in reports.values()
            )
            shared = (view for view, count in views.most_common() if view and count > self._group.f)
            self._views[key] = next(shared, None)
        return self._views[key]

    def exiting(self, channel_id: bytes) -> int:
        """Return how many members say that they approved a channel's exit and lack the transaction."""
        return len([report for report in self.reports().values() if channel_id in report.exiting])

    def held_exits(self) -> list[bytes]:
        """Return the channels whose exit more than f members hold back."""
        counts = Counter(key for report in self.reports().values() for key in set(report.held_exits))
        return sorted(key for key, count in counts.items() if count > self._group.f)

    def verdicts(self, fact: Fact) -> tuple[Verdict, ...]:
        """Return the members' current, valid statements of a fact."""
        return tuple(stated[fact] for _, stated in sorted(self._verdicts.items()) if fact in stated)

    def agreed_facts(self) -> list[Fact]:
        """Return the facts that w members state."""
        stated = Counter(fact for facts in self._verdicts.values() for fact in facts)
        return [fact for fact, count in stated.items() if count >= self._group.w]

    def _middle(self, reported: Iterable[int]) -> int:
        """Return a value that an honest member reported, or that lies between two such values. Else return 0."""
        values, f = list(reported), self._group.f
        if len(values) > 2 * f:
            return median_low(values)
        return next((value for value, count in Counter(values).most_common(1) if count > f), 0)


def _exit_rate_of(report: Report) -> int:
    return min(report.exit_rate, _MAX_RATE_KVB) or exit_rate(None)

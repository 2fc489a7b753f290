"""Passes a wallet's log to the holders of its new shares, once their epoch is final.

The coordinator is rebuilt with the new members between the two entries, so each half starts from the records.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.host.log.members import Members
from cluster.features.channels.host.log.next_entry import NextEntry
from cluster.features.channels.host.log.rounds import Answers, Rounds
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.members.handover import (
    AskHandover,
    AskPastHtlcs,
    AskRetirements,
    PastPage,
    Retirements,
    ShowPastHtlcs,
)
from cluster.features.channels.protocol.members.orders import Done, Reply
from lightning.group import Group
from lightning.log import handover
from lightning.log.state import Channel, Stage
from lightning.log.steps import Drop, Handover, NamedSigners, Resume, Retirement
from lightning.values import Refusal

REPEAT_MS = 10_000
"""How long the host waits for `resume` before it passes on all pages again. A member that restarts needs them."""

PAUSE_MS, PAUSE_EVERY_MS = 10_000, 60_000
"""How long and how often accepts pause for `members`. A lock that never opens must not stop all receipts."""

SLEEPER_MS = 60_000
"""How long the host waits for an old member whose vouch would keep a channel open."""


class HandoverLeader:
    """Leads one wallet's change of members. `successor` is the group that is to take the log, if there is one."""

    def __init__(self, wallet: WalletParts, successor: Group | None) -> None:
        self._wallet, self._successor = wallet, successor
        self.worker = Worker(self._choose)
        self._old: tuple[Group, Rounds] | None = None
        self._is_agreed = False
        self._retirements: dict[int, Retirement] = {}
        self._is_shown = False
        self._repeat_at_ms = self._waits_since_ms = 0
        self._sleeper_until_ms: int | None = None
        self._fill_usual, wallet.log.fill = wallet.log.fill, self._fill
        wallet.log.fill_alone = self._hand_over

    def take_replies(self, sender: bytes, session_id: bytes, replies: Sequence[Reply]) -> bool:
        """Take the replies of a node that may be an old member. Return True if a round may be able to end."""
        if self._old is None or self._wallet.records.state.retiring is None:
            return False
        old, rounds = self._old
        return sender in old.members and rounds.take_replies(old.members.index(sender), session_id, replies)

    def flush(self) -> None:
        """Send this turn's orders to the old members."""
        if self._old is not None:
            self._old[1].flush()

    def _choose(self) -> Action | None:
        wallet, state = self._wallet, self._wallet.records.state
        if not wallet.log.leads or state.epoch != wallet.group.epoch:
            return None
        if state.retiring is not None:
            return self._collect if wallet.context.now_ms >= self._repeat_at_ms else None
        is_due = self._successor is not None and not self._is_agreed and wallet.log.is_working
        return self._agree if is_due else None

    def _fill(self, entry: NextEntry) -> None:
        if self._wallet.records.state.retiring is None:
            self._fill_usual(entry)
        elif self._is_shown:
            entry.add(self._resumption(entry.state.channels))

    def _hand_over(self, entry: NextEntry) -> None:
        """Add `members` before any peer's next commitment, and drop the openings that peers have not finished."""
        wallet, state = self._wallet, entry.state
        if not self._is_agreed or self._successor is None:
            return
        drops = [Drop(it.id) for it in state.channels if not it.ours and not it.proposal.we_fund]
        try:
            entry.add(*drops, *wallet.preimages.steps(state), Handover(self._successor.epoch))
        except Refusal:
            if not any(map(handover.is_being_funded, state.channels)) and not handover.awaits_forward(state):
                now_ms = wallet.context.now_ms
                self._waits_since_ms = self._waits_since_ms or now_ms
                entry.may_accept = (now_ms - self._waits_since_ms) % PAUSE_EVERY_MS >= PAUSE_MS

    def _check_books(self) -> None:
        """Raise Refusal while an open channel lacks its book, as at a new host. `resume` would close it for good."""
        wallet = self._wallet
        for channel in wallet.records.state.channels:
            view = wallet.members.view(channel.id)
            if (
                channel.stage is Stage.FUNDED
                and not channel.must_close
                and not (view and view.closing_height)
            ):
                wallet.book(channel.proposal.book.id)

    # With the old members.

    def _agree(self) -> Job[None]:
        wallet = self._wallet
        assert self._successor is not None  # `_choose` has checked
        self._check_books()
        yield from wallet.rounds.ask_quorum(AskHandover(self._successor.epoch), Done, wallet.group.w)
        self._is_agreed = True
        wallet.log.wake()

    # With the new members.

    def _collect(self) -> Job[None]:
        wallet, state = self._wallet, self._wallet.records.state
        assert state.retiring is not None  # `_choose` has checked
        self._check_books()
        if self._old is None:
            old = wallet.group.of_epoch(state.retiring)
            members = Members(old, wallet.context)
            self._old = old, Rounds(old, wallet.context, members, wallet.records)
        old, rounds = self._old
        authors = yield from self._retire(old, rounds)
        if (yield from self._pass_on_all(old, rounds, authors)) < old.t:
            raise Refusal(
                Trouble.MEMBERS_ASLEEP, f"the change of members needs {old.t} of the old ones", "start them"
            )
        self._is_shown, self._repeat_at_ms = True, wallet.context.now_ms + REPEAT_MS
        wallet.log.wake()

    def _retire(self, old: Group, rounds: Rounds) -> Job[list[int]]:
        """Collect w retirements, and return the old members that answer. Too few vouches would close a channel."""
        state, held = self._wallet.records.state, self._retirements

        def is_valid(member: int, reply: Retirements) -> bool:
            try:
                for retirement in reply.retirements:
                    handover.check_retirement(old, state, retirement)
                    held.setdefault(retirement.member, retirement)
            except Refusal:
                return False
            return True

        answers: Answers[Retirements] = yield from rounds.ask(
            AskRetirements(), Retirements, need=old.n, is_valid=is_valid
        )
        if len(held) < old.w:
            raise Refusal(
                Trouble.MEMBERS_ASLEEP, f"the change of members needs {old.w} of the old ones", "start them"
            )
        self._wait_for_vouches(old)
        return sorted(answers.good)

    def _wait_for_vouches(self, old: Group) -> None:
        """Raise Refusal for a while if a channel would close that the silent old members could keep open."""
        now_ms, held = self._wallet.context.now_ms, self._retirements.values()
        channels = (each for each in self._wallet.records.state.channels if not each.must_close)
        listings = (sum(channel.id in retirement.listed for retirement in held) for channel in channels)
        if any(len(held) - listed < old.w <= old.n - listed for listed in listings):
            self._sleeper_until_ms = self._sleeper_until_ms or now_ms + SLEEPER_MS
            if now_ms < self._sleeper_until_ms:
                raise Refusal(Trouble.MEMBERS_ASLEEP, "start all old members now, or a channel must close")

    def _pass_on_all(self, old: Group, rounds: Rounds, authors: Sequence[int]) -> Job[int]:
        """Pass on the old members' pages side by side, and return how many have given all.

        Once t have, the rest get a moment more. So a member that sends small pages slowly delays nothing for long.
        """
        context, complete = self._wallet.context, set[int]()
        jobs = {author: self._pages_of(rounds, author) for author in authors}
        until_ms = context.now_ms + REPEAT_MS
        while True:
            for author, job in list(jobs.items()):
                try:
                    next(job)
                except (StopIteration, Refusal) as end:
                    del jobs[author]
                    complete.update((author,) if isinstance(end, StopIteration) else ())
            is_late = context.now_ms >= until_ms
            if not jobs or (is_late and len(complete) >= old.t):
                return len(complete)
            if is_late:  # one that has failed or slept may be there now
                others = set(range(old.n)) - complete - jobs.keys()
                jobs |= {author: self._pages_of(rounds, author) for author in others}
                until_ms = context.now_ms + REPEAT_MS
            yield

    def _pages_of(self, rounds: Rounds, author: int) -> Job[None]:
        for channel in self._wallet.records.state.channels:
            yield from self._pass_on(rounds, author, channel)

    def _pass_on(self, old_rounds: Rounds, author: int, channel: Channel) -> Job[None]:
        """Show the new members all HTLC outputs of revoked commitments that one old member knows."""
        wallet, start = self._wallet, 0
        while channel.theirs and start < channel.theirs[0].number:
            [page] = yield from old_rounds.ask_signers(
                AskPastHtlcs(channel.id, start), PastPage, (author,), lambda member, page: True
            )
            # New members take any old member's page, so a repeat of another's would count here and not there.
            if (page.member, page.channel, page.start) != (author, channel.id, start) or page.end <= start:
                raise Refusal(Trouble.MEMBER_FAULT, "an old member's page of HTLC outputs is not the next")
            there = [*wallet.members.awake(), *wallet.members.returning()]
            answers = yield from wallet.rounds.ask(ShowPastHtlcs(page), Done, need=len(there), members=there)
            if len(answers.good) < wallet.group.w:
                raise wallet.rounds.failure(answers, wallet.group.w)
            start = page.end

    def _resumption(self, channels: Sequence[Channel]) -> Resume:
        wallet, signers = self._wallet, list[tuple[bytes, NamedSigners]]()
        wallet.members.choose_signers()  # too few members must delay the step, and not close the channels
        for channel in channels:
            book, lock = channel.proposal.book, channel.next_signers.exit_lock.number + 1
            if not channel.must_close and not lock >> book.bits:
                with suppress(Refusal):  # `_check_books` has found that of each open channel
                    signers.append((channel.id, wallet.name_signers(book.id, lock)))
        return Resume(tuple(self._retirements.values()), tuple(signers))

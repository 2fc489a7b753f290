"""A member's part in handing a wallet's log to other members: as an old member, a new one, or both."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from cluster.features.channels.protocol.group import successor_of
from cluster.features.channels.protocol.members.handover import (
    PAGE_COMMITMENTS,
    AskHandover,
    AskPastHtlcs,
    AskRetirements,
    HandoverOrder,
    PastPage,
    Retirements,
    ShowPastHtlcs,
)
from cluster.features.channels.protocol.members.orders import BEHIND, NOT_READY, Done
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.recovery.relearning import Relearning
from cluster.features.channels.signer.storing.past_htlcs import PastHtlcs
from cluster.protocol.machine.turn import Turn
from lightning.group import Group
from lightning.log import handover, promises
from lightning.log.certificates import check_statement
from lightning.log.steps import Entry, Handover, Resume, Retirement
from lightning.log.tags import Tag
from lightning.log.validator import known_channel
from lightning.values import MAX_HTLCS, Refusal

_PAGE_OUTPUTS = 4_000
"""A page ends once it has this many HTLC outputs, so that it fits a message."""


class Retiring:
    """Retires with an old share, and learns what justice needs of the time before a change of members."""

    def __init__(self, membership: Membership, past: PastHtlcs) -> None:
        self._membership, self._past = membership, past
        self._successor = successor_of(membership.wallet, membership.roster)
        self._relearning = Relearning(membership, past)
        self._epoch = b""
        self._retirements: dict[int, Retirement] = {}
        self._shown: dict[tuple[int, bytes], int] = {}
        """By old member and channel, the number of the first commitment that its pages have not covered."""

    def obey(self, order: HandoverOrder, turn: Turn) -> Done | Retirements | PastPage:
        """Carry out the host's order, or raise Refusal."""
        match order:
            case AskHandover():
                self._membership.check_ready()
                self._check_final(order.epoch)
            case AskRetirements():
                if not self._retires_lost():
                    self._check_can_retire()
                return Retirements(self.retirements())
            case AskPastHtlcs():
                return self._page(order)
            case ShowPastHtlcs():
                if not self._relearning.take(order.page, turn):
                    self._take_page(order.page, turn)
        return Done()

    def check(self, entry: Entry) -> None:
        """Raise Refusal if this member must not yet acknowledge a valid entry."""
        for step in entry.steps:
            if isinstance(step, Handover):
                self._check_final(step.epoch)
            elif isinstance(step, Resume):
                self._check_past_known()

    def _check_final(self, epoch: bytes) -> None:
        # Shares of an epoch that can still lose to a rival would leave the log without members.
        if self._successor is None or self._successor.epoch != epoch:
            raise Refusal(NOT_READY, "this member does not know the wallet's new shares as final")

    # Retirements.

    def old_group(self) -> Group:
        """Return the members who are retiring. Raise Refusal unless the certified state has just been handed over."""
        state = self._membership.state
        if state.retiring is None:
            raise Refusal(BEHIND, "this member's log is not between two groups of members")
        if self._epoch != state.epoch:
            self._epoch, self._retirements, self._shown = state.epoch, {}, {}
        return self._membership.group.of_epoch(state.retiring)

    def retirements(self) -> tuple[Retirement, ...]:
        """Return this member's retirement if it can give one, and those of others. Raises like `old_group`."""
        membership, old = self._membership, self.old_group()
        if (index := self._old_index()) is not None and membership.continuity.fault() is None:
            self._retirements[index] = promises.retire(old, membership.promises, index, membership.sign)
        elif index is not None and self._retires_lost():
            state, sign = membership.state, membership.sign
            listed = [channel.id for channel in state.channels]
            self._retirements[index] = handover.sign_retirement(old, state, index, listed, sign)
        return tuple(self._retirements.values())

    def take_retirements(self, retirements: Iterable[Retirement]) -> None:
        """Keep other members' retirements, to pass them on. Raise Refusal for one that is not valid."""
        old = self.old_group()
        for retirement in retirements:
            handover.check_retirement(old, self._membership.state, retirement)
            self._retirements.setdefault(retirement.member, retirement)

    def _old_index(self) -> int | None:
        me, old = self._membership.group.members[self._membership.index], self.old_group()
        return old.members.index(me) if me in old.members else None

    def _retires_lost(self) -> bool:
        """Return True if this member has lost records, and `resume` cannot do without it. It vouches for nothing."""
        old = self.old_group()
        return old.w == old.n and self._membership.continuity.asking is not None

    def _check_can_retire(self) -> None:
        """Raise Refusal at an old member that may have forgotten an opening, and so cannot vouch."""
        if self._old_index() is not None and (fault := self._membership.continuity.fault()) is not None:
            raise fault

    # The peers' old HTLC outputs.

    def _page(self, order: AskPastHtlcs) -> PastPage:
        membership, (group, index) = self._membership, self._author()
        last = min(self._revoked_count(order.channel), order.start + PAGE_COMMITMENTS)
        outputs, size, end = [], 0, order.start
        while end < last and size < _PAGE_OUTPUTS:
            if past := self._past.of(order.channel, end):
                outputs.append((end, tuple(past)))
            size, end = size + len(past), end + 1
        page = PastPage(order.channel, order.start, end, tuple(outputs), index)
        return replace(page, signature=membership.sign(page.message(group, membership.state.epoch)))

    def _author(self) -> tuple[Group, int]:
        """Return the group and index under which this member signs pages: for a restored member, or for new ones."""
        membership = self._membership
        if membership.state.retiring is None and membership.state.returns:
            membership.check_ready()
            return membership.group, membership.index
        if (index := self._old_index()) is None:
            raise Refusal(Tag.LOG_STEP, "this member is new, and knows no earlier commitment")
        self._check_can_retire()
        return self.old_group(), index

    def _take_page(self, page: PastPage, turn: Turn) -> None:
        old, key = self.old_group(), (page.member, page.channel)
        check_statement(old, page.member, page.message(old, self._epoch), page.signature, "page of HTLCs")
        covered = self._shown.get(key, 0)
        if page.start > covered or page.end > self._revoked_count(page.channel):
            raise Refusal(Tag.LOG_ORDER, "the page of old HTLC outputs does not follow the last one")
        # False outputs fit no transaction and only take up storage. Each change can add some to honest pages.
        most = 2 * MAX_HTLCS * 4 ** (len(old.sharings) - 2)
        numbers = [number for number, _ in page.outputs]
        if len(set(numbers)) < len(numbers) or any(len(past) > most for _, past in page.outputs):
            raise Refusal(Tag.HTLC_COUNT, "the page has more HTLC outputs than a commitment can")
        for number, past in page.outputs:
            if covered <= number < page.end:
                self._past.add(page.channel, number, past, turn)
        self._shown[key] = max(covered, page.end)

    def _revoked_count(self, channel_id: bytes) -> int:
        theirs = known_channel(self._membership.state, channel_id).theirs
        return theirs[0].number if theirs else 0

    def _check_past_known(self) -> None:
        """Raise Refusal unless t old members have shown all their outputs. One of any t is honest, and has each.

        The w members who acknowledge `resume` then know them all, as w old members did.
        """
        old, own = self.old_group(), None if self._membership.continuity.is_lost else self._old_index()
        counts = {channel.id: self._revoked_count(channel.id) for channel in self._membership.state.channels}
        complete = [
            member
            for member in range(old.n)
            if member == own
            or all(self._shown.get((member, key), 0) >= count for key, count in counts.items())
        ]
        if len(complete) < old.t:
            raise Refusal(NOT_READY, f"this member lacks the old HTLC outputs of {old.t} earlier members")

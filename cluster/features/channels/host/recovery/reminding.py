"""Passes the HTLC outputs of the peers' revoked commitments to members that were restored, for justice."""

from __future__ import annotations

from functools import partial

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.protocol.members.handover import AskPastHtlcs, PastPage, ShowPastHtlcs
from cluster.features.channels.protocol.members.orders import Done
from lightning.log.returning import last_in_doubt, last_return
from lightning.log.state import Channel

RETRY_MS = 600_000


class Reminders:
    """Serves each return once in a run of the host. The log does not wait for that."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet = wallet
        self.worker = Worker(self._choose)
        self._served: dict[int, int] = {}
        """By member, the number of the last return after which it got all pages."""
        self._retry_at_ms: dict[tuple[int, int], int] = {}

    def _choose(self) -> Action | None:
        wallet, state = self._wallet, self._wallet.records.state
        if (
            not state.returns
            or state.retiring is not None
            or not wallet.log.leads
            or not wallet.log.is_working
        ):
            return None
        for member in wallet.members.awake():
            last = last_return(wallet.group, state, member)
            is_due = last is not None and self._served.get(member) != last.count
            if last and is_due and wallet.context.now_ms >= self._retry_at_ms.get((member, last.count), 0):
                return partial(self._serve, member, last.count)
        return None

    def _serve(self, member: int, count: int) -> Job[None]:
        wallet, state = self._wallet, self._wallet.records.state
        self._retry_at_ms[member, count] = wallet.context.now_ms + RETRY_MS
        others = [other for other in wallet.members.awake() if other != member]
        is_whole = len(others) + 1 == wallet.group.n
        for channel in state.channels:
            if last_in_doubt(wallet.group, state, member, channel) is not None:
                is_whole &= yield from self._pass_on(channel, others, member)
        if is_whole:  # else the one that gave no page may be the second one that has an output
            self._served[member] = count

    def _pass_on(self, channel: Channel, others: list[int], member: int) -> Job[bool]:
        """Pass on the pages about one channel, and return True if the member took those of all the others."""
        rounds, f, start, is_whole = self._wallet.rounds, self._wallet.group.f, 0, True
        while channel.theirs and start < channel.theirs[0].number:
            answers = yield from rounds.ask(
                AskPastHtlcs(channel.id, start),
                PastPage,
                need=len(others),
                members=others,
                is_valid=partial(_is_next, start),
            )
            ends = []
            for page in answers.good.values():
                shown = yield from rounds.ask(ShowPastHtlcs(page), Done, need=1, members=(member,))
                ends += [page.end] if shown.good else []
            if len(ends) <= f:
                raise rounds.failure(answers, f + 1)
            start = sorted(ends)[-f - 1]  # so that a hostile member's short page sets no pace
            is_whole &= len(ends) == len(others)
        return is_whole


def _is_next(start: int, member: int, page: PastPage) -> bool:
    return page.member == member and page.start == start < page.end

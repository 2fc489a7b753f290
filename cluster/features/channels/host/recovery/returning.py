"""Puts the `back` step of a member that has lost records into the log, and says who may vouch after it."""

from __future__ import annotations

from collections import defaultdict
from functools import partial

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.protocol.machine.pacing import Backoff
from lightning.log import returning
from lightning.log.steps import Back
from lightning.values import Refusal

FIRST_PAUSE_MS, LONGEST_PAUSE_MS = 5_000, 3_600_000
"""How long a member waits for its next return. The pause doubles, so that a hostile one cannot fill the log."""


class Returns:
    """The work on one wallet's members that ask to come back."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet = wallet
        self.worker = Worker(self._choose)
        self._pauses = defaultdict[int, Backoff](lambda: Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS))

    def _choose(self) -> Action | None:
        wallet = self._wallet
        asking = wallet.members.returning()
        if not asking or not (wallet.log.leads and wallet.log.is_current and wallet.members.can_certify()):
            return None
        if wallet.records.state.retiring is not None:  # `resume` comes first
            return None
        for member, step in asking.items():
            if self._pauses[member].is_due(wallet.context.now_ms) and self._is_next(step):
                return partial(self._enter, member, step)
        return None

    def _is_next(self, step: Back) -> bool:
        """Return False for a step that is forged, or is from a member that has yet to be caught up."""
        try:
            returning.back(self._wallet.group, self._wallet.records.state, step)
        except Refusal:
            return False
        return True

    def _enter(self, member: int, step: Back) -> Job[None]:
        wallet = self._wallet
        yield from wallet.log.commit(step)
        self._pauses[member].sent(wallet.context.now_ms)
        wallet.rounds.catch_up(member)

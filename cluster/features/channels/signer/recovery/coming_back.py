"""A member's request to come back after it may have lost records, and its return once the log has certified that."""

from __future__ import annotations

from functools import lru_cache

from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.secrets import ChannelSecrets
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.signer.judge.judgement import Judge
from lightning.log import returning
from lightning.log.state import Stage, State
from lightning.log.steps import Back, Entry

BACK = "channel-back"
"""The code of the owner's notice."""


class ComingBack:
    """Brings one wallet's member back. It asks no owner, who has already ended any quarantine."""

    def __init__(self, membership: Membership, secrets: ChannelSecrets, judge: Judge) -> None:
        self._membership, self._secrets, self._judge = membership, secrets, judge
        self._sign = lru_cache(1)(membership.sign)

    def request(self) -> Back | None:
        """Return the step that this member waits for, or None."""
        membership = self._membership
        # The time of the return decides which budgets count as used up, and which invoices as too old.
        if (asking := membership.continuity.asking) is None or self._judge.clock_in_doubt:
            return None
        return returning.ask_back(membership.group, membership.state, membership.index, *asking, self._sign)

    def certified(self, before: State, entry: Entry | None, turn: Turn) -> None:
        """Come back if the new certified state has this run's request, whichever entry brought it."""
        membership, asking = self._membership, self._membership.continuity.asking
        if asking is None or not returning.is_back(
            membership.group, membership.state, membership.index, asking[1]
        ):
            return
        # A rollback can be found in the middle of a run, after nonces were made on an old state.
        self._secrets.wipe(membership.wallet_id)
        membership.continuity.come_back(turn)
        turn.notify(Notice(membership.wallet_id, membership.wallet.charter.name, self._news(), BACK))

    def _news(self) -> str:
        group, state = self._membership.group, self._membership.state
        text = "this node takes part in the wallet's channels again"
        if not any(channel.stage is Stage.FUNDED for channel in state.channels):
            return text
        if group.w == group.n:
            return f"{text}; every update needs all members, so the open channels now close, and new ones can be opened"
        return f"{text}; in each open one it can stand in for another member after the next payment"

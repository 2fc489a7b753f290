"""Makes the fee rate of the channels that we fund follow the rate that members see in recent blocks."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.features.channels.host.hosted import Hosted, WalletParts
from lightning.log import fee_rates
from lightning.log.queries import may_sign
from lightning.log.state import Channel, SetFee, State
from lightning.log.validator import known_channel

EVERY_MS = 3_600_000
"""The least time between two rates of one channel. Each takes a lock of its book."""

_REVIEW_MS = 10_000


def wanted_feerate(channel: Channel, reported: int) -> int | None:
    """Return the rate to set if the reported one differs by a quarter, or the present one holds back too much.

    A rise takes up to a quarter of what the channel could send, and is lowered once it takes half of what is left.
    """
    least, most = channel.proposal.feerate, channel.proposal.bounds.max_feerate
    present = channel.theirs[-1].balances.feerate
    if not reported or present == least >= reported:
        return None
    spare = max(0, fee_rates.covered_feerate(channel) - least)
    followed = max(least, min(reported, most))
    feerate = min(followed, least + spare // 4)
    differs = 4 * abs((reported if feerate == followed else feerate) - present) >= present
    return feerate if feerate != present and (differs or present > least + spare // 2) else None


def _is_ready(hosted: Hosted) -> bool:
    return hosted.takes_htlcs and hosted.note.closing is None


class FeeFollower:
    """Finds the channels whose next `sign` should set a rate."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet, self._set_at_ms = wallet, wallet.shelves.add("fee-rates", int)
        self._reported = self._review_at_ms = 0
        self._due: set[bytes] = set()

    def review(self) -> None:
        """Look at all channels after a member's report, if the rate is new or the last look is old."""
        wallet, now_ms = self._wallet, self._wallet.context.now_ms
        state, reported = wallet.records.state, wallet.members.feerate()
        if reported == self._reported and now_ms < self._review_at_ms:
            return
        self._reported, self._review_at_ms = reported, now_ms + _REVIEW_MS
        self._due = {channel.id for channel in state.channels if self._is_due(channel)}
        if gone := [key for key in self._set_at_ms.open if state.channel(key) is None]:
            self._set_at_ms.drop(*gone)
        if self._due:
            wallet.log.wake()

    def updates(self, state: State) -> dict[bytes, SetFee]:
        """Return, by channel id, the rates for the `sign` steps that follow `state`."""
        found = {}
        for key in list(self._due):
            channel, hosted = state.channel(key), self._wallet.channels.get(key)
            feerate = None if channel is None else wanted_feerate(channel, self._reported)
            if channel is None or feerate is None or hosted is None or not _is_ready(hosted):
                self._due.remove(key)
            elif may_sign(channel) and not fee_rates.is_changing(channel):
                found[key] = SetFee(feerate)
        return found

    def note_signed(self, state: State, rates: Mapping[bytes, SetFee]) -> None:
        """Store, together with the entry that leads to `state`, which of these rates it sets."""
        for key, rate in rates.items():
            if rate in known_channel(state, key).signed:
                self._due.remove(key)
                self._set_at_ms.put(self._wallet.context.turn.now.wall_ms, key, is_open=True)

    def _is_due(self, channel: Channel) -> bool:
        if not channel.proposal.we_fund or not channel.theirs:
            return False
        waited_ms = abs(self._wallet.context.turn.now.wall_ms - self._set_at_ms.open.get(channel.id, 0))
        return waited_ms >= EVERY_MS and wanted_feerate(channel, self._reported) is not None

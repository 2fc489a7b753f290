"""Follows a requested close, and fails unless what was asked for has happened."""

from __future__ import annotations

import time
from dataclasses import dataclass

from assent._client.channels.following import Follower
from assent._client.channels.host_link import refusal_error
from cluster.errors import ChainError, ClusterError, Waiting
from cluster.features.channels.protocol.clients.closes import CLOSE_VSIZE, NOT_RELAYED, WAITS, CloseProgress
from cluster.features.channels.protocol.clients.requests import AGAINST_FORCE, UNLESS_RESTORED, Status
from cluster.features.channels.protocol.members.orders import Refused as HostRefusal
from cluster.protocol.requests.service.channel_results import Channel, ChannelPhase, short_id
from lightning.revocation import STATE_OLD

__all__ = ["NOT_CLOSED", "CloseWatch", "close_progress", "is_ending"]

NOT_CLOSED = "the channel was not closed"


@dataclass(frozen=True, slots=True)
class CloseWatch:
    """`raised_sats` is the fee that must replace that of an earlier close, or 0 if any close will do."""

    follower: Follower
    force: bool
    raised_sats: int

    def follow(self, first_answer_s: float, deadline: float) -> Channel:
        """Return the channel once its close is mined, or is relayed at the deadline. Else raise ClusterError."""
        info = self.follower.until(self._is_answered, max(deadline, time.monotonic() + first_answer_s))
        if self._failure(info) is None:
            info = self.follower.until(lambda info: _is_mined(info) or self._has_failed(info), deadline)
        if (failure := self._failure(info)) is not None:
            raise failure
        return info

    @property
    def _progress(self) -> CloseProgress:
        return close_progress(self.follower.status, self.follower.channel_id)

    def _is_answered(self, info: Channel) -> bool:
        is_done = self._failure(info) is None and not self._progress.is_requested
        return is_done or _is_mined(info) or self._has_failed(info)

    def _has_failed(self, info: Channel) -> bool:
        return not isinstance(self._failure(info), Waiting | None)

    def _failure(self, info: Channel) -> ClusterError | None:
        progress, code = self._progress, info.trouble_code
        if _is_mined(info):
            return None
        if not is_ending(info):
            if code.startswith("policy-") or code == STATE_OLD:
                return refusal_error(HostRefusal(code, info.trouble), NOT_CLOSED)
            is_open = progress.is_requested and (self.raised_sats or progress.relayed_fee_sats is None)
            # A mutual close may never be mined, so it does not answer a request to close by force.
            if self.force or info.closing_txid is None or is_open:
                return self._unsigned(info)
        if progress.is_refused:
            why = (
                info.trouble if code == NOT_RELAYED else f"Bitcoin nodes refuse its close, and {info.trouble}"
            )
            # The members may yet get a commitment relayed, with a child that pays for it.
            kind = Waiting if is_ending(info) else ChainError
            return kind(f"the channel is not closed yet: {why}", code="channel-close-not-relayed")
        if progress.is_unchecked:
            return Waiting(
                f"the close of channel {short_id(info)} is signed, but the members' chain backends have not taken "
                f"it yet; `assent channel show {short_id(info)}` shows it",
                code="channel-waiting",
            )
        return None if is_ending(info) else self._not_replaced()

    def _not_replaced(self) -> ClusterError | None:
        progress = self._progress
        if (fee_sats := progress.relayed_fee_sats) is None or fee_sats >= self.raised_sats:
            return None
        rate = -(-max(fee_sats, progress.paid_sats) // CLOSE_VSIZE) + 1
        is_signed = progress.paid_sats >= self.raised_sats
        advice = f"give --fee {rate}sat/vB or more" if is_signed else "wait, or ask the peer to raise it"
        return ChainError(
            f"the fee was not raised, and Bitcoin nodes keep the earlier close, which pays {fee_sats:,} sat; {advice}",
            code="channel-close-not-relayed",
        )

    def _unsigned(self, info: Channel) -> Waiting:
        what = f"the {'new ' if self.raised_sats else ''}close of channel {short_id(info)} is not signed yet"
        if info.trouble_code.startswith("close-"):  # such a trouble has its own advice
            again = ", and repeat this command if it takes over a day" if info.trouble_code == WAITS else ""
            return Waiting(f"{what}: {info.trouble}{again}", code="channel-waiting")
        may_force = (
            not self.force and info.trouble_code not in AGAINST_FORCE and "--force" not in info.trouble
        )
        other = f"; if that lasts, add --force, {UNLESS_RESTORED}" if may_force else ""
        return Waiting(
            f"{what} ({info.trouble or 'no answer'}); the host keeps trying for a day, and "
            f"`assent channel show {short_id(info)}` shows it{other}",
            code="channel-waiting",
        )


def close_progress(status: Status, channel_id: bytes) -> CloseProgress:
    """Return the host's account of a channel's close, which is empty if it gives none."""
    stated = (hosted.close for hosted in status.channels if hosted.channel == channel_id)
    return next(stated, None) or CloseProgress()


def is_ending(info: Channel) -> bool:
    """Return True if a close is mined or a commitment is signed, so that it is too late to agree on one."""
    return _is_mined(info) or info.phase is ChannelPhase.FORCE_CLOSING


def _is_mined(info: Channel) -> bool:
    return bool(info.closing_confirmations) or info.phase is ChannelPhase.CLOSED

"""A member's duty to close a channel that cannot go on, with no request: it warns, agrees to a fee, and at last exits.

All of it follows from the member's own certified state and its own view of the chain, so it needs no host.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from cluster.features.channels.signer.chain.claiming import Claiming
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.channel.channels import ChannelCloseDue
from cluster.protocol.records.log import Body
from cluster.signer.judge.judgement import Judge
from lightning.log import closing_duty
from lightning.log.book_life import Paces, book_warning, is_near_end
from lightning.log.closing_duty import Reason
from lightning.log.deltas import changed
from lightning.log.state import Channel, State
from lightning.log.validator import known_channel
from lightning.values import Refusal
from policy.judging.lightning import channel_tags as tags
from policy.judging.lightning.channels import closing_violations

BOOK_LOW, CLOSING = "channel-book-low", "channel-closing"
"""The codes of the owner's notices."""

ASLEEP_MS = 600_000
"""After this long without a fresh view of the chain, a member's state may be old too."""

_NO_PREIMAGE = "it is too late to open the preimage of a payment that it has accepted"


class OwnCloses:
    """Follows the channels of one wallet that close by themselves."""

    def __init__(self, membership: Membership, judge: Judge, claiming: Claiming) -> None:
        self._membership, self._judge, self._claiming = membership, judge, claiming
        self._due_since: dict[tuple[bytes, str], int] = {}
        """By channel and reason, the block at which this member first saw it."""
        self._locked_since: dict[bytes, int] = {}
        """The same for a missing preimage. It is not stored, since the preimage may come while the member sleeps."""
        self.paces = Paces()
        self._warned: set[tuple[bytes, bool]] = set()
        """A channel gets one warning before its book `is_near_end`, and one after."""
        self._ending: set[bytes] = set()
        """The channels that have had a reason to close."""
        self._forced: dict[bytes, str] = {}
        self._seen: tuple[State | None, int | None] = None, None
        self._awake_at_ms = 0

    def apply(self, entry: Body) -> None:
        """Note a new or replayed record of this wallet."""
        if isinstance(entry, ChannelCloseDue):
            self._due_since[entry.channel, entry.reason] = entry.height

    @property
    def forced(self) -> Iterable[bytes]:
        """The only channels for which `why_forced` may have a reason."""
        return self._forced.keys()

    def why_forced(self, channel_id: bytes) -> str | None:
        """Return why the channel must now be closed by force, or None."""
        # A catch-up and an order can come in one message, so nothing counts that rests on an earlier state.
        return self._forced.get(channel_id) if self._seen[0] is self._membership.state else None

    def check_offer(self, channel_id: bytes, fee_sats: int) -> None:
        """Raise Refusal unless we may offer a mutual close for this fee, although no client has asked for it."""
        membership, wallet_id = self._membership, self._membership.wallet_id
        channel = known_channel(membership.state, channel_id)
        if closing_duty.reason_to_close(membership.group, membership.state, channel) is None:
            raise Refusal(tags.REQUEST, "no client has asked for this, and the channel need not close")
        if fee_sats > (most_sats := closing_duty.max_close_fee_sats(channel)):
            reason = (
                f"the fee is {fee_sats:,} sat, and a close that nobody asked for pays {most_sats:,} at most"
            )
            raise Refusal(tags.CLOSE_FEE, reason)
        profile, frozen = self._judge.profiles.profile_for(wallet_id), self._judge.frozen(wallet_id)
        for tag, text in closing_violations(profile, "", force=False, fee_sats=fee_sats, frozen=frozen):
            if tag != tags.CLIENT:
                raise Refusal(tag, text)

    def tick(self, turn: Turn) -> None:
        """Warn the owner, store when a close became due, and decide which closes are forced."""
        state, sight = self._membership.state, self._claiming.fresh_sight(turn.now)
        tip = None if sight is None else sight.tip
        if tip is not None:
            if abs(turn.now.wall_ms - self._awake_at_ms) > ASLEEP_MS:
                self._locked_since, self._seen = {}, (None, None)
            self._awake_at_ms = turn.now.wall_ms
        if self._seen[0] is not state or self._seen[1] != tip:
            (before, last_tip), self._seen = self._seen, (state, tip)
            is_same = before is not None and (last_tip, before.returns, before.epoch) == (
                tip,
                state.returns,
                state.epoch,
            )
            self._follow(
                changed(before.channels if before and is_same else (), state.channels), tip or 0, turn
            )
            self._forced = {} if tip is None else dict((*self._locked(tip), *self._overdue(tip, turn)))

    def _follow(self, channels: Iterable[Channel], tip: int, turn: Turn) -> None:
        for channel in channels:
            if (
                closing_duty.reason_to_close(self._membership.group, self._membership.state, channel)
                is not None
            ):
                self._ending.add(channel.id)
            self.paces.follow(channel, tip)
            text = book_warning(channel, tip, self.paces.locks_a_day(channel, tip))
            if text and (key := (channel.id, is_near_end(channel))) not in self._warned:
                self._warned.add(key)
                self._tell(channel, f": {text}", BOOK_LOW, turn)

    def _overdue(self, tip: int, turn: Turn) -> Iterator[tuple[bytes, str]]:
        group, state = self._membership.group, self._membership.state
        for channel in filter(None, map(state.channel, sorted(self._ending))):
            reason = closing_duty.reason_to_close(group, state, channel)
            if reason is not None and not self._is_spent(channel.id):
                blocks = closing_duty.blocks_until_forced(reason, channel)
                if tip >= self._first_seen(channel, reason, tip, blocks, turn) + blocks:
                    yield channel.id, reason.value

    def _first_seen(self, channel: Channel, reason: Reason, tip: int, blocks: int, turn: Turn) -> int:
        key = channel.id, reason.name.lower()
        if key not in self._due_since:
            turn.store(ChannelCloseDue(turn.now.wall_ms, *key, tip), self._membership.wallet_id)
            text = f" closes because {reason}; by force from block {tip + blocks:_}, unless it has closed with the peer"
            self._tell(channel, text, CLOSING, turn)
        return self._due_since[key]

    def _locked(self, tip: int) -> Iterator[tuple[bytes, str]]:
        group, state = self._membership.group, self._membership.state
        locked = closing_duty.without_preimage(group, state, tip, self._claiming.has_preimage)
        self._locked_since = {key: self._locked_since.get(key, tip) for key in locked}
        for channel_id, since in self._locked_since.items():
            if tip >= since + closing_duty.preimage_blocks(group) and not self._is_spent(channel_id):
                yield channel_id, _NO_PREIMAGE

    def _is_spent(self, channel_id: bytes) -> bool:
        view = self._claiming.view(channel_id)
        return view is not None and view.closing_height > 0

    def _tell(self, channel: Channel, text: str, code: str, turn: Turn) -> None:
        name = self._membership.wallet.charter.name
        turn.notify(Notice(channel.id, name, f"channel {channel.id.hex()[:16]}{text}", code))

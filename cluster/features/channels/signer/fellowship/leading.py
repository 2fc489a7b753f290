"""A member as the leader of exits and claims, for itself and for the fellows that it is connected to.

It trusts no summary: each signer judges by its own state and view, as it does for a coordinator.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator
from dataclasses import dataclass, field
from functools import partial

from cluster.features.channels.protocol.members.claims import REPORT_LIFE_MS, ClaimLeader, output_of
from cluster.features.channels.protocol.members.exchange import Answer, Ask, Summary
from cluster.features.channels.protocol.members.exits import complete_exit, latest_take
from cluster.features.channels.protocol.members.orders import AskExit, CatchUp, ExitOpening, Order, Publish
from cluster.features.channels.protocol.members.pieces import AskPieces
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces, SignClaim
from cluster.features.channels.protocol.members.transfer import Sender
from cluster.features.channels.signer.batches import reply_to
from cluster.features.channels.signer.fellows import Fellow, Fellows
from cluster.features.channels.signer.member import Member
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.machine.turn import Turn
from cluster.protocol.wallets.frost import FrostKey
from lightning.log.steps import Entry
from lightning.values import Value

STAGGER_MS = 5_000
"""How much longer each member waits than the one before it, so that usually only one leads."""

ASK_AGAIN_MS = 5_000


@dataclass(slots=True)
class _Exit:
    """The openings for one channel so far, by member. A late answer still counts."""

    session: bytes
    ask_at_ms: int = 0
    openings: dict[int, ExitOpening] = field(default_factory=dict)


class Leader:
    """One member's part as a leader in one wallet. It stores nothing, since fellows repeat their summaries."""

    def __init__(self, member: Member, fellows: Fellows, offers: StateOffers) -> None:
        self._offers = offers
        self._member, self._membership, self._fellows = member, member.membership, fellows
        key = self._membership.wallet.key
        assert isinstance(key, FrostKey)  # only such a wallet has channels
        self._claims = ClaimLeader(key.threshold_key)
        self._waits = Patience[object](STAGGER_MS * self._membership.index)
        self._heard: dict[int, tuple[Summary, int]] = {}
        self._exits: dict[bytes, _Exit] = {}

    @property
    def is_needed(self) -> bool:
        """True while this member or a fellow waits for an exit or a claim."""
        return any(summary.exiting or summary.claims for summary, _ in self._heard.values())

    def hear(self, index: int, summary: Summary, now_ms: int) -> None:
        """Take the summary of a member, which may be this one, in place of its last."""
        self._heard[index] = summary, now_ms

    def look(self, turn: Turn) -> None:
        """Take on what the members before this one have left undone."""
        now_ms = turn.now.monotonic_ms
        self._heard = {i: heard for i, heard in self._heard.items() if now_ms - heard[1] <= REPORT_LIFE_MS}
        summaries = [summary for summary, _ in self._heard.values()]
        exiting = {key for summary in summaries for key in summary.exiting}
        self._waits.look(
            (*exiting, *(output_of(claim) for each in summaries for claim in each.claims)), now_ms
        )
        late = self._waits.late
        for index, (summary, at_ms) in self._heard.items():
            self._claims.report(index, (claim for claim in summary.claims if output_of(claim) in late), at_ms)
        self._exits = {
            key: self._exits.get(key) or _Exit(turn.random()) for key in sorted(exiting) if key in late
        }
        # Any t include an honest member that has the newest entry, so sleepers alone are asked for nothing.
        agreed = (
            key
            for key in self._exits
            if sum(key in each.exits for each in summaries) >= self._membership.group.t
        )
        if due := [key for key in agreed if now_ms >= self._exits[key].ask_at_ms]:
            self._catch_up(turn)
            for channel_id in due:
                self._ask_exit(channel_id, self._exits[channel_id], turn)

    def tick(self, turn: Turn) -> None:
        """Advance the claims."""
        while batches := self._claims.tick(turn.now.monotonic_ms, turn.random):
            for batch in batches:
                for order in batch.orders:
                    self._order(batch.member, batch.session_id, order, turn)

    def due_ms(self, now_ms: int) -> int | None:
        """Return when this leader next needs a turn, or None. An exit is asked again at the node's other turns."""
        dues = self._waits.due_ms(), self._claims.due_ms(now_ms)
        return min((due for due in dues if due is not None), default=None)

    def take_answer(self, index: int, answer: Answer, turn: Turn) -> None:
        """Take a member's reply, and publish a commitment as soon as it is complete."""
        self._claims.receive(index, answer.session, (answer.reply,))
        for channel_id, exit_ in self._exits.items():
            is_new = exit_.session == answer.session and exit_.openings.get(index) != answer.reply
            if is_new and isinstance(answer.reply, ExitOpening):
                exit_.openings[index] = answer.reply
                self._complete(channel_id, exit_, turn)

    def _catch_up(self, turn: Turn) -> None:
        """Send the certified state, or a host that keeps the log moving could keep a member on an older lock."""
        membership = self._membership
        for fellow in self._fellows.connected(membership.wallet_id, turn.now.monotonic_ms):
            heard = self._heard.get(membership.group.members.index(fellow.identity))
            if heard is not None and heard[0].height < membership.state.height:
                self._offers.offer(fellow, turn)

    def _ask_exit(self, channel_id: bytes, exit_: _Exit, turn: Turn) -> None:
        exit_.ask_at_ms = turn.now.monotonic_ms + ASK_AGAIN_MS
        order = AskExit(channel_id, entry=latest_take(channel_id, self._entries()))
        for index in self._heard:
            self._order(index, exit_.session, order, turn)

    def _entries(self) -> Iterator[Entry]:
        membership = self._membership
        opened = (each.entry for each in membership.promises.opened)
        pending = membership.pending.entry if membership.pending else None
        entries = (pending, *(each.entry for each in membership.shown), *opened)
        return (entry for entry in entries if entry and entry.height == membership.state.height + 1)

    def _complete(self, channel_id: bytes, exit_: _Exit, turn: Turn) -> None:
        channel = self._membership.channel(channel_id)
        tx = None if channel is None else complete_exit(self._membership.group, channel, exit_.openings)
        if tx is not None:
            exit_.session, exit_.openings = turn.random(), {}
            for index in self._heard:
                self._order(index, exit_.session, Publish(channel_id, tx), turn)

    def _order(self, index: int, session: bytes, order: Order, turn: Turn) -> None:
        if index == self._membership.index:
            reply = reply_to(order, partial(self._member.obey, self._membership.group.members[index], turn))
            self.take_answer(index, Answer(session, reply), turn)
        elif isinstance(order, AskExit | AskClaimNonces | SignClaim):
            self._send(index, Ask(session, order), turn)
        else:
            self._send(index, order, turn)

    def _send(self, index: int, item: Value, turn: Turn) -> None:
        fellow = Fellow(self._membership.wallet_id, self._membership.group.members[index])
        if fellow in self._fellows.connected(fellow.wallet_id, turn.now.monotonic_ms):
            self._fellows.send(fellow, turn, item)


# Leaves a duty to others for a while, so that an ordinary day causes no work between members.


class Patience[K: Hashable]:
    """Finds the keys that have been there at every look for `wait_ms`. They are in `late`."""

    def __init__(self, wait_ms: int) -> None:
        self._wait_ms = wait_ms
        self._late_at_ms: dict[K, int] = {}
        self.late: set[K] = set()

    def look(self, keys: Iterable[K], now_ms: int) -> None:
        """Take the keys that are there now."""
        self._late_at_ms = {key: self._late_at_ms.get(key, now_ms + self._wait_ms) for key in keys}
        self.late = {key for key, at_ms in self._late_at_ms.items() if at_ms <= now_ms}

    def due_ms(self) -> int | None:
        """Return when the next key will be late, or None."""
        return min((at_ms for key, at_ms in self._late_at_ms.items() if key not in self.late), default=None)


# Brings a member's certified state to the fellows that are behind.


class StateOffers:
    """One member's side of each fellow's catch-up."""

    def __init__(self, membership: Membership, fellows: Fellows) -> None:
        self._membership, self._fellows, self._sender = membership, fellows, Sender()

    def offer(self, fellow: Fellow, turn: Turn) -> None:
        """Send the state, or its first pieces."""
        if (newest := self._newest()) is not None:
            self._fellows.send(fellow, turn, self._sender.offer(fellow, newest, turn.now.monotonic_ms))

    def answer(self, fellow: Fellow, ask: AskPieces, turn: Turn) -> None:
        """Send what a fellow still lacks."""
        if (newest := self._newest()) is not None:
            self._fellows.send(fellow, turn, *self._sender.answer(fellow, ask, newest, turn.now.monotonic_ms))

    def _newest(self) -> CatchUp | None:
        state, certificate = self._membership.state, self._membership.certificate
        return None if certificate is None else CatchUp(state, certificate)

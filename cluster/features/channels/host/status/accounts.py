"""Gathers the facts from which `ability_of` judges each channel, for the host's status and for its invoices."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from cluster.features.channels.host.channel import ChannelWorkers
from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.opening.opening import overdue_funding
from cluster.features.channels.host.receiving.hints import Hints
from cluster.features.channels.host.receiving.means import Means
from cluster.features.channels.host.status.status import lasting_trouble, live_channel, status_of
from cluster.features.channels.host.troubles import Trouble, shown
from cluster.features.channels.protocol.accounts import ChannelDates
from cluster.features.channels.protocol.clients.ability import BRIEF_S, Ability, ability_of, condition_of
from cluster.features.channels.protocol.clients.channel_facts import ChannelFacts
from cluster.features.channels.protocol.clients.requests import MAX_SHOWN, HostedChannel, Status
from cluster.features.channels.protocol.members.orders import Refused
from cluster.protocol.requests.service.channel_results import ChannelCondition
from lightning.log.book_life import Paces
from lightning.log.capacity import is_small
from lightning.log.queries import receivable_msat
from lightning.values import Refusal, Value

FOLLOW_EVERY_MS = 1_000

UNANSWERED_MS = 60_000
"""How long a peer may owe its answer to an update before the channel counts as halted."""

_IN_TRANSIT = (ChannelCondition.OPENING, ChannelCondition.CLOSING)

_UNANSWERED = Refusal(
    Trouble.PEER_UNREACHABLE, "the peer is connected, but does not answer the channel's last update"
)

STEADY_MS = 120_000
"""How long a stuck channel must be ready to count as mended. Many are ready briefly after each reconnection."""

_OWN_CLOCK = (ChannelCondition.OPENING, ChannelCondition.CLOSING, ChannelCondition.ENDED)
_MAX_U32 = 2**32 - 1


class Accounts:
    """The host's account of one wallet's channels."""

    def __init__(self, wallet: WalletParts, channels: Mapping[bytes, ChannelWorkers], hints: Hints) -> None:
        self._wallet, self._channels, self._hints = wallet, channels, hints
        self._timeline, self._follow_at_ms = Timeline(wallet, "waits"), 0
        self._hindered = Timeline(wallet, "hindered")
        """Since when an opening or a close has had a trouble."""
        self._returns: dict[bytes, tuple[int, int]] = {}
        """The time and the tip since which a connected peer has not resumed a channel."""
        self._away: set[bytes] = set()
        """The channels whose peer was not connected when the log last worked."""
        self._ready: dict[bytes, tuple[object, Ability]] = {}
        """By ready channel, what its amounts follow from, and its ability when an invoice last needed that."""
        self._paces = Paces()
        self.dates = Dates(wallet)
        hints.abilities = self._abilities

    @property
    def is_following(self) -> bool:
        """True if this coordinator is the wallet's host, and has had a turn."""
        return self._wallet.log.leads and self._follow_at_ms != 0

    def follow(self, *, at_once: bool = False) -> None:
        """Store since when each channel waits, and where its peer saw the funding confirm."""
        now_ms = self._wallet.context.now_ms
        if not self._wallet.log.leads or (now_ms < self._follow_at_ms and not at_once):
            return
        self._follow_at_ms = now_ms + FOLLOW_EVERY_MS
        self._timeline.tidy()
        self._hindered.tidy()
        conditions, away, tip = {}, set(), self._wallet.members.tip()
        for workers in self._channels.values():
            hosted, note = workers.hosted, workers.hosted.note
            if hosted.logged is not None:
                self._paces.follow(hosted.logged, tip)
                self.dates.follow(hosted)
                conditions[hosted.id] = condition_of(hosted.logged, facts := _present(workers))
                if not facts.is_connected:
                    away.add(hosted.id)
                self._follow_waits(workers, conditions[hosted.id])
                if note.second_point and note.view and not note.taken_height:
                    hosted.amend(taken_height=note.view.funding_height)
        start = now_ms, tip
        unresumed = (
            key for key, condition in conditions.items() if condition is ChannelCondition.NOT_RESUMED
        )
        self._returns = {key: self._returns.get(key, start) for key in unresumed}
        if self._wallet.log.is_working:
            self._away = away

    def _follow_waits(self, workers: ChannelWorkers, condition: ChannelCondition) -> None:
        is_hindered = condition in _IN_TRANSIT and _cause(workers, live_channel(workers, ())) is not None
        self._timeline.follow(workers.hosted.id, condition)
        self._hindered.follow(
            workers.hosted.id, ChannelCondition.HALTED if is_hindered else ChannelCondition.READY
        )

    def status(self) -> Status:
        """Return the status with the facts of each certified channel. This stores nothing."""
        means = Means(self._wallet, self._wallet.records.state)
        status, uncovered = status_of(self._wallet, self._channels, means), means.uncovered()
        payable = sum(not is_small(receivable_msat(each)) for each in status.state.channels)
        few_exits = self._wallet.members.lacking_exits(payable)
        listed = (
            replace(each, facts=self._facts(each, means, each.channel in uncovered, few_exits))
            for each in status.channels
        )
        return replace(status, channels=tuple(listed))

    def _abilities(self) -> dict[bytes, Ability]:
        wallet, known = self._wallet, {}
        kept, self._ready, is_followed = self._ready, {}, False
        tip, means = wallet.members.tip(), Means(wallet, wallet.records.state)
        uncovered = means.uncovered()
        shared = tip, wallet.members.frozen(), means.of_members, means.bound
        for channel in wallet.records.state.channels:
            key, forwarding = channel.id, self._hints.forwarding(channel.id)
            if (workers := self._channels.get(key)) is None:
                continue
            present = _present(workers)
            inputs = shared, channel, present, forwarding, key in uncovered, workers.hosted.note
            if not is_followed and condition_of(channel, present) is not ChannelCondition.READY:
                is_followed = True
                self.follow(at_once=True)
            if key in kept and kept[key][0] == inputs:
                self._ready[key] = kept[key]
                known[key] = kept[key][1]
                continue
            facts = self._facts(live_channel(workers, uncovered), means, key in uncovered)
            known[key] = ability_of(channel, facts or present, tip)
            if facts is not None and known[key].condition is ChannelCondition.READY:
                self._ready[key] = inputs, known[key]
        return known

    def _facts(
        self, listed: HostedChannel, means: Means, lacks_coins: bool, few_exits: Refusal | None = None
    ) -> ChannelFacts | None:
        workers = self._channels.get(listed.channel)
        if workers is None or workers.hosted.logged is None or not self._wallet.log.leads:
            return None
        stuck_s, stuck_blocks = self._timeline.waited(listed.channel)
        facts = replace(
            means.added_to(_present(workers), lacks_coins=lacks_coins),
            is_frozen=bool(self._wallet.members.frozen()),
            cause=_cause(workers, listed),
            forwarding=self._hints.forwarding(listed.channel),
            scid=self._hints.scid(listed.channel),
            uses_hint=self._hints.is_given(listed.channel),
            invoiced=self._hints.invoiced(listed.channel),
            locks_a_day=self._paces.locks_a_day(workers.hosted.logged, self._wallet.members.tip()),
            stuck_s=stuck_s,
            stuck_blocks=stuck_blocks,
            reorganised=self._reorganised(workers.hosted),
            few_exits=None if few_exits is None else shown(few_exits),
            is_peer_untried=not self._wallet.log.is_working and listed.channel not in self._away,
        )
        return replace(facts, lately=self._lately(workers.hosted, facts))

    def _lately(self, hosted: Hosted, facts: ChannelFacts) -> tuple[int, int] | None:
        condition = condition_of(hosted.channel, facts)
        if condition is ChannelCondition.NOT_RESUMED:
            now_ms, tip = self._wallet.context.now_ms, self._wallet.members.tip()
            at_ms, height = self._returns.get(hosted.id, (now_ms, tip))
            return (now_ms - at_ms) // 1_000, max(0, tip - height) if height else 0
        if condition not in _IN_TRANSIT or facts.cause is None:
            return None
        # These two causes are themselves a long wait.
        is_overdue = facts.cause.tag == Trouble.CLOSE_UNCONFIRMED or overdue_funding(hosted) is not None
        return None if is_overdue else self._hindered.waited(hosted.id)

    def _reorganised(self, hosted: Hosted) -> tuple[int, int] | None:
        view = hosted.note.view
        # The peer's own short id is the better evidence, and shows when it has followed the reorganisation.
        taken_height = self._hints.funding_height(hosted.id) or hosted.note.taken_height
        if view is None or taken_height in (0, view.funding_height):
            return None
        return taken_height, view.funding_height


def _present(workers: ChannelWorkers) -> ChannelFacts:
    """Add to a channel's own facts what stops it in practice, although the host keeps trying."""
    hosted, facts = workers.hosted, workers.hosted.facts
    if not hosted.wallet.log.is_working:
        return replace(facts, lacks_members=True)
    is_failing = facts.is_connected and workers.main.trouble is not None and workers.main.failures > 1
    return replace(facts, is_halted=facts.is_halted or is_failing or _is_unanswered(hosted))


def _is_unanswered(hosted: Hosted) -> bool:
    return hosted.unanswered_ms >= UNANSWERED_MS


def _cause(workers: ChannelWorkers, listed: HostedChannel) -> Refused | None:
    hosted, trouble = workers.hosted, listed.trouble
    if trouble is not None and trouble == hosted.note.trouble:
        refusal = lasting_trouble(workers, listed.phase, ()) if hosted.channel.ours else None
        trouble = None if refusal is None else shown(refusal)
    if trouble is None or trouble.tag == Trouble.NO_COINS:
        return shown(_UNANSWERED) if _is_unanswered(hosted) else None
    return trouble


# Remembers when channels were funded and closed, so that a client which was off can date them.


class Dates:
    """Stores at most two small records for each channel."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet, self._shelf = wallet, wallet.shelves.add("channel-dates", ChannelDates)

    def follow(self, hosted: Hosted) -> None:
        """Store the time if a block has the channel's funding or its close for the first time."""
        if (view := hosted.note.view) is None or not view.funding_height:
            return
        now_ms, known = self._wallet.context.turn.now.wall_ms, self._shelf.open.get(hosted.id)
        if known is None or (view.closing_height and not known.closed_ms):
            funded_ms = now_ms if known is None else known.funded_ms
            dates = ChannelDates(hosted.id, funded_ms, now_ms if view.closing_height else 0)
            self._shelf.put(dates, hosted.id, is_open=True)

    def shown(self) -> tuple[ChannelDates, ...]:
        """Return those of the channels that a status lists."""
        return tuple(filter(None, map(self._shelf.open.get, self._wallet.records.notes)))[-MAX_SHOWN:]


# Remembers across restarts since when a channel has not been ready.


class _Since(Value, frozen=True):
    """The start of a wait, on the wall clock. All conditions of an open channel share the `kind` ""."""

    kind: str
    at_ms: int
    height: int


class Timeline:
    """The past of one wallet's channels. A brief wait is not stored, so a peer cannot fill the disk by reconnecting."""

    def __init__(self, wallet: WalletParts, shelf: str) -> None:
        self._wallet = wallet
        self._stored = wallet.shelves.add(shelf, _Since)
        self._brief: dict[bytes, _Since] = {}
        self._ready_at_ms: dict[bytes, int] = {}

    def follow(self, key: bytes, condition: ChannelCondition) -> None:
        """Take note of a channel's condition now."""
        if condition is ChannelCondition.READY:
            self._end_wait(key)
        else:
            self._wait(key, condition.value if condition in _OWN_CLOCK else "")

    def tidy(self) -> None:
        """Forget the channels that have left the log."""
        state = self._wallet.records.state
        if gone := [key for key in self._stored.open if state.channel(key) is None]:
            self._stored.drop(*gone)
        self._brief = {key: since for key, since in self._brief.items() if state.channel(key)}

    def waited(self, channel_id: bytes) -> tuple[int, int]:
        """Return for how many seconds and blocks a channel has not been ready."""
        since = self._brief.get(channel_id) or self._stored.open.get(channel_id)
        if since is None:
            return 0, 0
        seconds = (self._wallet.context.turn.now.wall_ms - since.at_ms) // 1_000
        blocks = self._wallet.members.tip() - since.height if since.height else 0
        return min(max(0, seconds), _MAX_U32), max(0, blocks)

    def _wait(self, key: bytes, kind: str) -> None:
        now_ms, tip = self._wallet.context.turn.now.wall_ms, self._wallet.members.tip()
        self._ready_at_ms.pop(key, None)
        since = self._brief.get(key) or self._stored.open.get(key)
        if since is None or since.kind != kind:
            since = self._brief[key] = _Since(kind, now_ms, tip)
        elif tip and not since.height:
            since = self._brief[key] = _Since(kind, since.at_ms, tip)
        if key in self._brief and (now_ms - since.at_ms >= 1_000 * BRIEF_S or tip > since.height):
            self._stored.put(self._brief.pop(key), key, is_open=True)

    def _end_wait(self, key: bytes) -> None:
        self._brief.pop(key, None)
        if (since := self._stored.open.get(key)) is None:
            return
        now_ms = self._wallet.context.now_ms
        if since.kind or now_ms - self._ready_at_ms.setdefault(key, now_ms) >= STEADY_MS:
            self._stored.drop(key)
            self._ready_at_ms.pop(key, None)

"""A member's answers to the orders that move it along the log."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from cluster.features.channels.protocol.members.orders import (
    NOT_READY,
    Acked,
    AskLog,
    CatchUp,
    Certified,
    Done,
    Log,
    Propose,
    Reply,
)
from cluster.features.channels.protocol.members.pieces import AskPieces, Pieces
from cluster.features.channels.protocol.members.signing_orders import Place
from cluster.features.channels.protocol.members.transfer import Receiver, Source, travels_whole
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.secrets import ChannelSecrets
from cluster.features.channels.signer.storing.continuity import RECORDS_LOST
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from lightning.group import Group
from lightning.log import events, promises
from lightning.log.certificates import certificate_of, check_certificate, entry_hash
from lightning.log.deltas import changed
from lightning.log.state import Stage, State
from lightning.log.steps import Ack, Entry, Take
from lightning.values import Refusal

OPENED, CLOSED = "channel-opened", "channel-closed"
"""The codes of the owner's notices."""

BURST_BYTES, BYTES_PER_S = 32 * 2**20, 1_024
"""How much a host can make a member acknowledge at once, and in the long run."""

ENTRIES_PER_TAKE, MAX_FREE_ENTRIES = 4, 64
"""Each `take` frees entries from that allowance. It uses up a lock, so books bound them."""

Listener = Callable[[State, Entry | None, Turn], None]
"""Hears of a new certified state, which the membership then has. It gets the certified state before, and the entry
that leads from that to the new one, or None if the member has missed entries. A replay of records calls none."""

Check = Callable[[Entry], None]
"""Raises Refusal if the member must not yet acknowledge a valid entry on top of its certified state."""


class Follower:
    """Acknowledges entries and takes certified states, for one wallet."""

    def __init__(self, membership: Membership, secrets: ChannelSecrets, check: Check) -> None:
        self._membership = membership
        self._secrets, self._check = secrets, check
        self.listeners: list[Listener] = []
        self.on_acknowledged: Callable[[State], None] = lambda state: None
        """Gets the state after each entry that the member acknowledges for the first time."""
        self.source, self.receiver = Source(), Receiver()
        self._free_entries = MAX_FREE_ENTRIES
        self._paid_until_ms = 0
        """The monotonic time at which the allowance of storage will be full again."""

    def pass_state(self, sender: bytes, order: AskLog | AskPieces | CatchUp | Pieces, turn: Turn) -> Reply:
        """Give or take a certified state, for any coordinator or fellow."""
        match order:
            case AskLog():
                return self.log(sender, turn)
            case AskPieces():
                return self.source.answer(sender, order, turn.now.monotonic_ms)
            case CatchUp():
                return self.catch_up(order, turn)
            case Pieces():
                return self.take_pieces(sender, order, turn)

    def log(self, reader: bytes, turn: Turn) -> Log:
        """Return the newest certified state, and the acknowledged entry on top of it."""
        held = self._membership.promises
        pending = None if held.pending is None else held.pending.entry
        if held.certificate is None or travels_whole(held.state):
            return Log(held.state, held.certificate, pending)
        named = self.source.keep(reader, held.state, held.certificate, turn.now.monotonic_ms)
        return Log(named, held.certificate, pending, in_pieces=True)

    def take_pieces(self, sender: bytes, part: Pieces, turn: Turn) -> AskPieces:
        """Collect a part of a newer state. Nothing is stored or used before the state is whole."""
        held = State() if self._membership.is_damaged else self._membership.state
        ask, whole = self.receiver.take(self._membership.group, held, sender, part)
        if whole is not None:
            self.catch_up(whole, turn)
        return ask

    def catch_up(self, order: CatchUp, turn: Turn) -> Done:
        """Take a newer certified state. A member that lost records does so too, since its claims need one."""
        membership = self._membership
        replaces = membership.is_damaged and order.state.height == membership.state.height
        held = promises.Promises() if replaces else membership.promises
        self._keep(promises.catch_up(membership.group, held, order.state, order.certificate), turn)
        return Done()

    def certified(self, order: Certified, turn: Turn) -> Done:
        """Take the certificate of a state that this member holds."""
        membership = self._membership
        self._keep(
            promises.accept_certificate(membership.group, membership.promises, order.certificate), turn
        )
        return Done()

    def propose(self, order: Propose, turn: Turn) -> Acked:
        """Store and acknowledge an entry, and make the exit nonces that it asks of this member."""
        membership = self._membership
        is_lost = self._goes_last(order)
        if not is_lost:
            membership.check_ready()
        elif membership.is_damaged:
            raise Refusal(promises.BEHIND, f"this member lacks the state at height {membership.state.height}")
        new, acknowledged = promises.acknowledge(
            membership.group,
            membership.promises,
            order.entry,
            membership.index,
            turn.head.hash,
            membership.sign,
            is_lost=is_lost,
        )
        if is_lost:
            check_others(membership.group, acknowledged, order.acks)
        if new:
            for certified in new[:-1]:
                self._keep(certified, turn)
            self._check(order.entry)
            self._keep(acknowledged, turn)
            self._make_exit_nonces(acknowledged, turn)
            self.on_acknowledged(acknowledged.state)
        return Acked(acknowledged.ack)

    def _goes_last(self, order: Propose) -> bool:
        """Return True if this member has lost records, and no entry, not even its `back`, can do without it."""
        membership = self._membership
        if not order.acks or membership.group.w < membership.group.n or membership.continuity.asking is None:
            return False
        fault = membership.fault()
        return fault is not None and fault.tag == RECORDS_LOST

    def _charge(self, event: events.Event, now_ms: int, size: int) -> None:
        """Charge the bytes of an event's records. A certified state is never refused, since claims need it."""
        if isinstance(event, events.Acknowledged):
            self._charge_entry(event, now_ms, size)
        elif not self._free_entries:
            self._paid_until_ms = max(self._paid_until_ms, now_ms) + 1_000 * size // BYTES_PER_S

    def _charge_entry(self, acknowledged: events.Acknowledged, now_ms: int, size: int) -> None:
        takes = sum(isinstance(step, Take) for step in acknowledged.entry.steps)
        free = min(self._free_entries + ENTRIES_PER_TAKE * takes, MAX_FREE_ENTRIES)
        if free:
            self._free_entries = free - 1
            return
        paid_until_ms = max(self._paid_until_ms, now_ms) + 1_000 * size // BYTES_PER_S
        if (wait_s := (paid_until_ms - now_ms) // 1_000 - BURST_BYTES // BYTES_PER_S) > 0:
            raise Refusal(
                NOT_READY, "the channel log grows too fast for this member", f"try again in {wait_s} s"
            )
        self._paid_until_ms = paid_until_ms

    def _make_exit_nonces(self, acknowledged: events.Acknowledged, turn: Turn) -> None:
        for channel in filter(None, (acknowledged.state.channel(key) for key, _ in acknowledged.nonces)):
            index, named = channel.proposal.index, channel.next_signers
            self._secrets.make_exit_nonce(self._membership.group, channel.id, index, named, turn.random())

    def _keep(self, event: events.Event | None, turn: Turn) -> None:
        if event is None:
            return
        membership, before = self._membership, self._membership.promises
        membership.store(event, turn, partial(self._charge, event, turn.now.monotonic_ms))
        held = before.state.channels, before.newest.channels
        for channel_id in {it.id for old in held for it in changed(membership.newest.channels, old)}:
            self._wipe_stale_nonces(channel_id, before.current_lock(channel_id))
        for channel_id, code, text in _news(before.state, membership.state):
            turn.notify(Notice(channel_id, membership.wallet.charter.name, text, code))
        if isinstance(event, events.Certified) and event.state.height > before.state.height:
            entry = self._entry_of(event, before.pending)
            for listener in self.listeners:
                listener(before.state, entry, turn)

    def _entry_of(self, certified: events.Certified, pending: events.Acknowledged | None) -> Entry | None:
        # Rival entries can lead to one state, so the entry's own hash decides.
        if pending and entry_hash(self._membership.group, pending.entry) == certified.certificate.entry_hash:
            return pending.entry
        return None

    def _wipe_stale_nonces(self, channel_id: bytes, lock_before: int | None) -> None:
        wallet_id, held = self._membership.wallet_id, self._membership.promises
        if held.current(channel_id) is None:
            self._secrets.wipe(wallet_id, channel_id)
        elif held.current_lock(channel_id) != lock_before:
            # Parts that were made for closes in different states could add up to a signature.
            self._secrets.wipe(wallet_id, channel_id, Place.CLOSEE)
            self._secrets.wipe(wallet_id, channel_id, Place.CLOSER)


def check_others(group: Group, acknowledged: events.Acknowledged, acks: Sequence[Ack]) -> None:
    """Raise Refusal unless a member that has lost records only completes the certificate of an entry.

    Two such members cannot both go last. So one with all its records has found that the entry is the next.
    """
    entry, state = acknowledged.entry, acknowledged.state
    check_certificate(group, certificate_of(group, entry, state, (*acks, acknowledged.ack)))


def _news(before: State, after: State) -> Iterator[tuple[bytes, str, str]]:
    """Yield the id, a code and a text for each channel that has opened or closed."""
    old = {channel.id: channel.stage for channel in changed(after.channels, before.channels)}
    new = {channel.id: channel.stage for channel in changed(before.channels, after.channels)}
    for channel_id in old | new:
        was, name = old.get(channel_id), f"channel {channel_id.hex()[:16]}"
        # A member that missed entries may find an open channel gone.
        stage = new.get(channel_id, Stage.CLOSED if was is Stage.FUNDED else None)
        if stage is not was and stage is Stage.FUNDED:
            yield channel_id, OPENED, f"{name} is open"
        elif stage is not was and stage is Stage.CLOSED:
            yield channel_id, CLOSED, f"{name} is closed"

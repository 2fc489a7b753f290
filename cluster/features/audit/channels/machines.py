"""Replays one machine's records of a channel log.

A sleeper stores the certified state on which it goes on. So each machine holds the state beneath each of its entries,
and the replay needs no other machine. After a deletion it begins at the oldest whole state that no gap follows.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from cluster.features.audit.channels.exits import Exits
from cluster.features.audit.channels.log import ChannelLog, Hashes, Place
from cluster.features.audit.channels.promises import Promised
from cluster.features.audit.record_logs import RecordLog
from cluster.features.channels.host.records import Proposed, Reached, StatePiece, StateRecords, Stored
from cluster.protocol.records.channel.channel_events import EventRecords
from cluster.protocol.records.channel.channel_pieces import Form, piece_in
from cluster.protocol.records.channel.channels import (
    ChannelHostRecord,
    ChannelOpenedRecord,
    ChannelRecord,
    ChannelsBack,
    ChannelsUnproven,
)
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.signer.heads import QuarantineRecord
from lightning.log import validator
from lightning.log.certificates import certifiers, entry_hash, state_hash
from lightning.log.events import Acknowledged, Certified, LockOpened
from lightning.log.state import State
from lightning.log.steps import Certificate, Entry
from lightning.values import Refusal, decode


class Replay:
    """The part of a replay that members and coordinators share. Each method yields the faults of a record."""

    def __init__(self, chain: RecordLog, log: ChannelLog, exits: Exits) -> None:
        self.chain, self._log, self._exits = chain, log, exits
        self.first_height: int | None = 0
        """The height of the state with which the replay begins, or None until that is found after a deletion."""

    def skim(self, body: Body, *, may_begin: bool) -> Reached | Certified | None:
        """Take a record from before the replay begins. Return its state if the replay can begin with that."""
        raise NotImplementedError

    def seek(self, body: Body, place: Place, *, may_begin: bool) -> Iterator[str]:
        """Take a record while `first_height` is None. `may_begin` says that no deleted entry or state follows."""
        with suppress(ValueError):  # its base is deleted
            if (first := self.skim(body, may_begin=may_begin)) is not None:
                self.first_height = first.state.height
                yield from self._certified(first.state, first.certificate, place)

    def read(self, body: Body, place: Place) -> Iterator[str]:
        """Take the wallet's next record. Raise ValueError if it is malformed."""
        raise NotImplementedError

    def _certified(self, state: State, certificate: Certificate, place: Place) -> Iterator[str]:
        try:
            self._log.add_state(state, certificate, place)
        except Refusal as refusal:
            yield f"stored an invalid certificate for height {state.height}: {refusal.reason}"
        else:
            self._exits.add_state(certifiers(self._log.group, state), state, certificate)

    def _entry(
        self, beneath: State, entry: Entry, place: Place, result: bytes | None = None
    ) -> Iterator[str]:
        try:
            follows = self._log.replay(beneath, entry, place)
        except Refusal as refusal:
            yield f"stored an invalid entry at height {entry.height}: {refusal.reason}"
        else:
            if result not in {None, follows}:
                yield f"acknowledged a state that does not follow from entry {entry.height}"


class CoordinatorReplay(Replay):
    """The records of the host, or of a coordinator that has led an exit or a claim."""

    def __init__(self, chain: RecordLog, log: ChannelLog, exits: Exits) -> None:
        super().__init__(chain, log, exits)
        self._state, self._records = State(), StateRecords()

    def skim(self, body: Body, *, may_begin: bool) -> Reached | None:
        """Take a record from before the replay begins. Return its state if the replay can begin with that."""
        item = (
            decode(body.payload, Stored).item if may_begin and isinstance(body, ChannelHostRecord) else None
        )
        is_whole = isinstance(item, Reached) or (isinstance(item, StatePiece) and _stands_alone(item.data))
        if is_whole and isinstance(item, Reached | StatePiece) and (reached := self._records.read(item)):
            self._state = reached.state
            return reached
        return None

    def read(self, body: Body, place: Place) -> Iterator[str]:
        """Take the wallet's next record. Raise ValueError if it is malformed."""
        match decode(body.payload, Stored).item if isinstance(body, ChannelHostRecord) else None:
            case Proposed(entry=entry):
                yield from self._entry(self._state, entry, place)
            case Reached() | StatePiece() as item if reached := self._records.read(item):
                self._state = reached.state
                yield from self._certified(reached.state, reached.certificate, place)
            case _:
                pass


class MemberReplay(Replay):
    """The records of a member. `acknowledged` has the height and hashes of each entry that it stored."""

    def __init__(self, chain: RecordLog, log: ChannelLog, exits: Exits) -> None:
        super().__init__(chain, log, exits)
        self.acknowledged: set[tuple[int, Hashes]] = set()
        self._records = EventRecords()
        self.promised = Promised(chain.identity, log.group)
        self.has_lost_records = any(
            isinstance(entry.body, RecoveredRecord | QuarantineRecord | ChannelsUnproven)
            for entry in chain.entries
        )

    def skim(self, body: Body, *, may_begin: bool) -> Certified | None:
        """Take a record from before the replay begins. Its promise counts from then on, but cannot be judged."""
        if isinstance(body, ChannelsUnproven | ChannelsBack):
            self.promised.is_lost = isinstance(body, ChannelsUnproven)
        can_read = may_begin and isinstance(body, ChannelRecord) and _stands_alone(body.payload)
        event = self._records.read(body) if can_read or isinstance(body, ChannelOpenedRecord) else None
        if event is not None:
            self.promised.add(event)
        return event if isinstance(event, Certified) else None

    def read(self, body: Body, place: Place) -> Iterator[str]:
        """Take the wallet's next record. Raise ValueError if it is malformed, and Refusal for unknown members."""
        promised = self.promised
        if isinstance(body, ChannelsBack):
            yield from promised.come_back()
        if isinstance(body, ChannelsUnproven):
            promised.lose_records()
        if (event := self._records.read(body)) is None:
            return
        yield from promised.broken_by(event)
        match event:
            case Acknowledged():
                yield from self._acknowledged(event, place)
            case Certified():
                yield from self._certified(event.state, event.certificate, place)
            case LockOpened() if event.channel.ours:
                self._exits.add_opening(promised.group, event.channel.id, event.commitment, place)
                yield from self._opened(event)
            case _:
                pass
        promised.add(event)

    def _acknowledged(self, event: Acknowledged, place: Place) -> Iterator[str]:
        group, height = self.promised.group, event.entry.height
        hashes = Hashes(entry_hash(group, event.entry), state_hash(group, event.state))
        yield from self._entry(self.promised.state, event.entry, place, hashes.state)
        try:
            self._log.add_ack(group, height, hashes, event.ack, place)
        except Refusal:
            yield f"stored an acknowledgement of entry {height} with an invalid signature"
            return
        if group.members[event.ack.member] != self.chain.identity:
            yield f"stored another member's acknowledgement of entry {height} as its own"
        elif self.chain.heads.get(event.ack.head, place.record + 1) > place.record:
            yield f"acknowledged entry {height} with a log head that is not in its record log"
        self.acknowledged.add((height, hashes))
        if self.promised.is_lost:
            self._log.while_lost.add((height, self.chain.identity))

    def _opened(self, event: LockOpened) -> Iterator[str]:
        if event.entry is None:
            return
        try:
            taken = validator.replay(self.promised.group, self.promised.state, event.entry).channel(
                event.channel.id
            )
        except Refusal:
            taken = None
        if taken is None or taken.ours[-1:] != event.channel.ours[-1:]:
            yield f"opened an exit lock of channel {event.channel.id.hex()} for a commitment of no valid entry"


def _stands_alone(payload: bytes) -> bool:
    return (piece := piece_in(payload)) is None or piece.form is Form.WHOLE

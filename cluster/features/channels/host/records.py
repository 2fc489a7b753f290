"""What the host stores about one channel wallet. None of it is secret, and members can replace the log's part."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.features.channels.protocol.clients.requests import MAX_SHOWN
from cluster.features.channels.protocol.members.orders import Refused
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.types import SignedMessage
from cluster.protocol.records.channel.channel_pieces import Form, Joiner, cut, piece_in
from cluster.protocol.records.channel.channels import ChannelHostRecord
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.group import Group
from lightning.log.certificates import check_certified
from lightning.log.deltas import Difference, completed, difference, is_whole_due
from lightning.log.state import Proposal, State
from lightning.log.steps import Certificate, Entry
from lightning.revocation import RevocationProof
from lightning.values import Refusal, Value, decode, encode
from lightning.views import ChannelView


class Proposed(Value, frozen=True, tag="proposed"):
    """The one entry that the host sends for its height."""

    entry: Entry


class Reached(Value, frozen=True, tag="reached"):
    """The newest certified state."""

    state: State
    certificate: Certificate


class StatePiece(Value, frozen=True, tag="state-piece"):
    """A piece of the newest certified state, or of its difference from the last."""

    data: bytes


class _Changed(Value, frozen=True):
    state: Difference
    certificate: Certificate


class Opening(Value, frozen=True):
    """A client's request for a channel that we fund, and the proposal that members were shown for it."""

    request: SignedMessage
    closing_index: int
    until_ms: int
    proposal: Proposal | None = None
    is_accepted: bool = False
    """True once the client may have drafted the funding for the peer's keys, which a new connection would change."""


class Closing(Value, frozen=True):
    """A client's request for a close that is not yet carried out. It is valid until `until_ms` on the wall clock."""

    request: SignedMessage
    until_ms: int
    fee_sats: int = 0
    is_approved: bool = False
    is_forced: bool = False
    """Set only in `Note.rivals`."""

    @property
    def client(self) -> bytes:
        """The identity key of the client."""
        return header_of(self.request.letter).sender


class Note(Value, frozen=True, tag="note"):
    """What the host knows of a channel besides the log."""

    channel: bytes
    peer: bytes
    sats: int
    we_fund: bool
    address: str = ""
    opening: Opening | None = None
    funding: tuple[bytes, int] | None = None
    exit_lock: int = 0
    exit_nonces: tuple[bytes, ...] = ()
    """The signers' public nonces for `exit_lock`. They are offered again even if a signer has lost its own."""
    second_point: bytes | None = None
    """The point of the peer's commitment 1, from `channel_ready`."""
    their_script: bytes = b""
    """The only script to which the peer wants to close, if it named one at the start."""
    is_shut_down: bool = False
    """True once either side has sent `shutdown`, or we are about to."""
    closing: Closing | None = None
    forcing: Closing | None = None
    close_requests: tuple[bytes, ...] = ()
    """The ids of the latest requests for a close, so that a repeat changes nothing."""
    paid_sats: int = 0
    """The fee of our last offer that the peer signed."""
    mutual_tx: bytes = b""
    exit_tx: bytes = b""
    is_cancelled: bool = False
    trouble: Refused | None = None
    """Why the channel failed, or why the last request for it was refused."""
    ended: ChannelPhase | None = None
    view: ChannelView | None = None
    taken_height: int = 0
    """The height of the funding when the peer took it as confirmed."""
    alias: bytes = b""
    """The id by which the peer forwards to us, if its `channel_ready` named one."""
    rivals: tuple[Closing, ...] = ()
    """The requests to close that came while another client's waited. They change nothing until members agree."""

    @property
    def closes(self) -> tuple[Closing, ...]:
        """All requests to close that wait."""
        return (*filter(None, (self.closing, self.forcing)), *self.rivals)

    @property
    def forced_closes(self) -> list[Closing]:
        """Those of them that ask to close by force."""
        return [each for each in self.closes if each.is_forced or each is self.forcing]


class PeerAhead(Value, frozen=True):
    """The peer claimed a later state while our newest commitment was `of_number`. `proof` is its best so far."""

    of_number: int
    proof: RevocationProof | None = None


class Stored(Value, frozen=True):
    """The payload of a `ChannelHostRecord`."""

    item: Proposed | Reached | StatePiece | Note


def store(turn: Turn, wallet_id: bytes, item: Proposed | Reached | StatePiece | Note) -> None:
    """Store an item. The coordinator hands the record to `HostRecords.apply` at once."""
    payload = encode(Stored(item))
    decode(payload, Stored)  # a record with a field out of bounds would stop every later start
    turn.store(ChannelHostRecord(turn.now.wall_ms, payload), wallet_id)


class StateRecords:
    """Writes and reads the certified states. `read` must get every such item in order, also the new ones."""

    def __init__(self) -> None:
        self._state, self._joiner = State(), Joiner()
        self._written: Reached | None = None
        self.has_base = False
        """False if the next state must be stored whole."""

    def write(self, reached: Reached) -> list[StatePiece]:
        """Return the items that store the next state, for one commit."""
        state = reached.state
        is_whole = not self.has_base or is_whole_due(self._state, state)
        value = reached if is_whole else _Changed(difference(self._state, state), reached.certificate)
        decode(encode(value), type(value))  # no later start could read a field that is out of bounds
        self._written = reached  # so that its channels stay the same objects
        form = Form.WHOLE if is_whole else Form.DIFFERENCE
        return list(map(StatePiece, cut(form, state.height, value, level=int(is_whole))))

    def read(self, item: Reached | StatePiece) -> Reached | None:
        """Return the state that an item completes, or None. Raise ValueError if it is malformed or lacks its base."""
        reached = item if isinstance(item, Reached) else self._joined(item)
        if reached is not None:
            self._state, self._written = reached.state, None
            self.has_base = isinstance(item, StatePiece)
        return reached

    def _joined(self, item: StatePiece) -> Reached | None:
        if (piece := piece_in(item.data)) is None:
            raise ValueError("malformed piece of a state")
        if self._written is not None:
            return self._written if piece.number + 1 == piece.total else None
        if (data := self._joiner.add(piece)) is None:
            return None
        if piece.form is Form.WHOLE:
            return decode(data, Reached)
        partial = decode(data, _Changed)
        return Reached(completed(self._state, partial.state), partial.certificate)


class HostRecords:
    """The values of the newest records. `notes` is in the order in which the channels began."""

    def __init__(self) -> None:
        self.state = State()
        self.certificate: Certificate | None = None
        self.pending: Entry | None = None
        self.notes: dict[bytes, Note] = {}
        self.notes_taken = 0
        """How often a note has changed, other than by the nonces that every payment replaces."""
        self.states = StateRecords()
        self._payloads: dict[bytes | str, bytes] = {}
        self._has_gap = False
        self._joining: set[int] = set()
        self._run: set[int] = set()
        """The hashes of the payloads that hold the states from the last whole one on."""

    def proven(self, group: Group) -> State:
        """Return the state, or the first one if a start has rebuilt another than its certificate names."""
        try:
            check_certified(group, self.state, self.certificate)
        except Refusal:
            return State()
        return self.state

    def apply(self, payload: bytes) -> None:
        """Take a new or replayed record's payload."""
        match decode(payload, Stored).item:
            case Proposed(entry=entry):
                if not self._has_gap or entry.height == self.state.height + 1:
                    self.pending, self._payloads["entry"] = entry, payload
            case Reached() | StatePiece() as item:
                self._take_state(item, payload)
            case Note() as note:
                old = self.notes.get(note.channel)
                self.notes_taken += old is None or note != replace(
                    old, exit_lock=note.exit_lock, exit_nonces=note.exit_nonces
                )
                self.notes[note.channel], self._payloads[note.channel] = note, payload
                self._forget_oldest()

    def _take_state(self, item: Reached | StatePiece, payload: bytes) -> None:
        piece = piece_in(item.data) if isinstance(item, StatePiece) else None
        self._joining = {hash(payload), *(self._joining if piece and piece.number else ())}
        try:
            reached = self.states.read(item)
        except ValueError:  # the host is then behind its members, as after a restore
            self._has_gap, self.states.has_base = True, False
            return
        if reached is None:
            return
        if piece is None or piece.form is Form.WHOLE:
            self._run = set()
        self._run |= self._joining
        self.state, self.certificate = reached.state, reached.certificate
        if self.pending is not None and self.pending.height <= self.state.height:
            self.pending = None
            del self._payloads["entry"]

    def needs(self, payload: bytes) -> bool:
        """Return False for a record that a newer one has replaced, so that a snapshot can archive it."""
        return hash(payload) in self._run or payload in self._payloads.values()

    def _forget_oldest(self) -> None:
        """Keep the list bounded. Channels that never had a funding coin go first."""
        if len(self.notes) <= MAX_SHOWN:
            return
        over = [note for note in self.notes.values() if note.ended and not self.state.channel(note.channel)]
        if over:
            oldest = min(over, key=lambda note: note.funding is not None)
            del self.notes[oldest.channel], self._payloads[oldest.channel]

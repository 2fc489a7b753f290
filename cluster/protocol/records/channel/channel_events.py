"""A member's events as a run of records: a whole certified state, and then only what has changed."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.protocol.records.channel.channel_payloads import Stored, promise_in, record_of, unpacked
from cluster.protocol.records.channel.channel_pieces import Form, Joiner, cut, piece_in
from cluster.protocol.records.channel.channels import ChannelEntryRecord, ChannelRecord, ChannelStateRecord
from cluster.protocol.records.log import Body
from lightning.log.deltas import Difference, completed, difference, is_whole_due
from lightning.log.events import Acknowledged, Certified, Nonces
from lightning.log.state import State
from lightning.log.steps import Ack, Certificate, Entry
from lightning.values import Value, decode


class _Acknowledged(Value, frozen=True):
    entry: Entry
    state: Difference
    ack: Ack
    nonces: Nonces = ()


class _Certified(Value, frozen=True):
    state: Difference
    certificate: Certificate


class EventRecords:
    """Writes and reads one wallet's events, and knows which of their records a start needs.

    `read` must get every record in order, also the new ones.
    """

    def __init__(self) -> None:
        self._state = State()
        self._last: Acknowledged | None = None
        self._joiner = Joiner()
        self._written: tuple[list[ChannelRecord], Stored] | None = None
        self._has_base = False
        self._joining: set[int] = set()
        self._run: set[int] = set()
        """The hashes of the payloads from the last whole state on."""
        self._run_of_last: set[int] = set()
        """The run with the last acknowledgement, which a repeated entry must get again."""
        self._early_nonces: dict[bytes, int] = {}
        """Until a whole state holds the nonces: by channel, the record that names the last exit lock with a nonce."""

    @property
    def state(self) -> State:
        """The certified state that a start would find."""
        return self._state

    def write(self, event: Stored, nonces: Nonces, at_ms: int) -> list[ChannelRecord]:
        """Return the records of the next event, for one commit. `nonces` are those of the member's promises."""
        records: list[ChannelRecord]
        if isinstance(event, Acknowledged) and self._has_base:
            value = _Acknowledged(event.entry, difference(self._state, event.state), event.ack, event.nonces)
            records = [
                ChannelEntryRecord(at_ms, it) for it in cut(Form.DIFFERENCE, event.state.height, value)
            ]
        elif isinstance(event, Certified):
            records = [ChannelStateRecord(at_ms, it) for it in self._certified(event, nonces)]
        else:
            records = [record_of(event, at_ms)]
        self._written = records, event  # so that `read` need not parse what was just encoded
        return records

    def _certified(self, event: Certified, nonces: Nonces) -> list[bytes]:
        state, certificate = event.state, event.certificate
        if not self._has_base or is_whole_due(self._state, state):
            return cut(Form.WHOLE, state.height, replace(event, nonces=nonces))
        if self._last is not None and self._last.state is state and self._run_of_last is self._run:
            return cut(Form.CERTIFICATE, state.height, certificate)
        return cut(Form.DIFFERENCE, state.height, _Certified(difference(self._state, state), certificate))

    def start_over(self) -> None:
        """Store the next certified state whole, since the records so far are no base for it."""
        self._has_base = False

    def read(self, record: Body) -> Stored | None:
        """Return the event that a record completes, or None. Raise ValueError if it is malformed or lacks its base."""
        written, event = self._written or ([], None)
        is_new = any(record is each for each in written)
        if not isinstance(record, ChannelEntryRecord | ChannelStateRecord):
            return event if is_new else promise_in(record)
        if (piece := piece_in(record.payload)) is None:
            if isinstance(record, ChannelStateRecord):
                return self._read_stored_state(record.payload)
            return self._read_whole_entry(record.payload)
        self._joining = {hash(record.payload), *(self._joining if piece.number else ())}
        self._run |= self._joining
        if is_new:
            event = event if record is written[-1] else None
        else:
            data = self._joiner.add(piece)
            event = None if data is None else self._parsed(record, piece.form, data)
        if isinstance(event, Acknowledged):
            self._last, self._run_of_last = event, self._run
        elif isinstance(event, Certified):
            self._state = event.state
            if piece.form is Form.WHOLE:
                self._run, self._has_base, self._early_nonces = self._joining, True, {}
        return event

    def _parsed(self, record: ChannelRecord, form: Form, data: bytes) -> Acknowledged | Certified:
        if isinstance(record, ChannelEntryRecord):
            stored = decode(data, _Acknowledged)
            return Acknowledged(stored.entry, completed(self._state, stored.state), stored.ack, stored.nonces)
        if form is Form.WHOLE:
            return decode(data, Certified)
        if form is Form.DIFFERENCE:
            partial = decode(data, _Certified)
            return Certified(completed(self._state, partial.state), partial.certificate)
        certificate = decode(data, Certificate)
        if self._last is None or self._last.entry.height != certificate.height:
            raise ValueError(f"the entry at height {certificate.height} is missing before its certificate")
        return Certified(self._last.state, certificate)

    def _read_whole_entry(self, payload: bytes) -> Acknowledged:
        event, key = decode(unpacked(payload), Acknowledged), hash(payload)
        self._last, self._run_of_last = event, {key}
        self._early_nonces |= {channel_id: key for channel_id, _ in event.nonces}
        return event

    def _read_stored_state(self, payload: bytes) -> Certified:
        from assent_migrations.channel_states import certified_in, refers_to_last

        event = certified_in(payload, self._last)
        self._state, self._has_base = event.state, False
        self._run = {hash(payload), *(self._run_of_last if refers_to_last(payload) else ())}
        gone = set(event.state.used_ids).difference(channel.id for channel in event.state.channels)
        self._early_nonces = {it: key for it, key in self._early_nonces.items() if it not in gone}
        return event

    def needs(self, record: ChannelEntryRecord | ChannelStateRecord) -> bool:
        """Return False if a start can do without the record."""
        key = hash(record.payload)
        return key in self._run or key in self._run_of_last or key in self._early_nonces.values()

"""What the host stores about one channel wallet. None of it is secret, and members can replace the log's part."""

from __future__ import annotations

from cluster.features.channels.protocol.orders import Refused
from cluster.features.channels.protocol.requests import MAX_SHOWN, Phase
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.types import SignedMessage
from cluster.protocol.records.channels import ChannelHostRecord
from lightning.log.state import PAYMENT_RULES, Proposal, State
from lightning.log.steps import Certificate, Entry, Upgrade
from lightning.revocation import RevocationProof
from lightning.values import Value, decode, encode
from lightning.views import ChannelView


class Proposed(Value, frozen=True, tag="proposed"):
    """The one entry that the host sends for its height."""

    entry: Entry


class Reached(Value, frozen=True, tag="reached"):
    """The newest certified state."""

    state: State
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
    ended: Phase | None = None
    view: ChannelView | None = None
    taken_height: int = 0
    """The height of the funding when the peer took it as confirmed."""
    alias: bytes = b""
    """The id by which the peer forwards to us, if its `channel_ready` named one."""


class PeerAhead(Value, frozen=True):
    """The peer claimed a later state while our newest commitment was `of_number`. `proof` is its best so far."""

    of_number: int
    proof: RevocationProof | None = None


class Stored(Value, frozen=True):
    """The payload of a `ChannelHostRecord`."""

    item: Proposed | Reached | Note


def store(turn: Turn, wallet_id: bytes, item: Proposed | Reached | Note) -> None:
    """Store an item. The coordinator hands the record to `HostRecords.apply` at once."""
    payload = encode(Stored(item))
    decode(payload, Stored)  # a record with a field out of bounds would stop every later start
    turn.store(ChannelHostRecord(turn.now.wall_ms, payload), wallet_id)


class HostRecords:
    """The values of the newest records. `notes` is in the order in which the channels began."""

    def __init__(self) -> None:
        self.state = State()
        self.certificate: Certificate | None = None
        self.pending: Entry | None = None
        self.notes: dict[bytes, Note] = {}
        self._payloads: dict[bytes | str, bytes] = {}

    @property
    def coming_rules(self) -> int:
        """The version of the rules that the log has, or that the entry in flight brings."""
        steps = () if self.pending is None else self.pending.steps
        return max((step.rules for step in steps if isinstance(step, Upgrade)), default=self.state.rules)

    @property
    def is_upgrading(self) -> bool:
        """True if the log has the rules with payments, or the entry in flight brings them."""
        return self.state.rules >= PAYMENT_RULES or self.coming_rules >= PAYMENT_RULES

    def apply(self, payload: bytes) -> None:
        """Take a new or replayed record's payload."""
        match decode(payload, Stored).item:
            case Proposed(entry=entry):
                self.pending, self._payloads["entry"] = entry, payload
            case Reached(state=state, certificate=certificate):
                self.state, self.certificate, self._payloads["state"] = state, certificate, payload
                if self.pending is not None and self.pending.height <= state.height:
                    self.pending = None
                    del self._payloads["entry"]
            case Note() as note:
                self.notes[note.channel], self._payloads[note.channel] = note, payload
                self._forget_oldest()

    def needs(self, payload: bytes) -> bool:
        """Return False for a record that a newer one has replaced, so that a snapshot can archive it."""
        return payload in self._payloads.values()

    def _forget_oldest(self) -> None:
        """Keep the list bounded. Channels that never had a funding coin go first."""
        if len(self.notes) <= MAX_SHOWN:
            return
        over = [note for note in self.notes.values() if note.ended and not self.state.channel(note.channel)]
        if over:
            oldest = min(over, key=lambda note: note.funding is not None)
            del self.notes[oldest.channel], self._payloads[oldest.channel]

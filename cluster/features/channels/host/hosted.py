"""One wallet and one channel as the host's jobs see them."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.features.channels.host.context import Context
from cluster.features.channels.host.false_locks import FalseLocks
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.log.log_leader import LogLeader
from cluster.features.channels.host.log.members import Members
from cluster.features.channels.host.log.rounds import Rounds
from cluster.features.channels.host.log.suspended_clients import SuspendedClients
from cluster.features.channels.host.onions import Onions
from cluster.features.channels.host.peers import Connection, Peers, SignerNonces, Talk
from cluster.features.channels.host.preimages import Opener, Preimages
from cluster.features.channels.host.records import HostRecords, Note, PeerAhead, store
from cluster.features.channels.host.shelves import Shelf, Shelves
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.ability import condition_of
from cluster.features.channels.protocol.clients.books import ReserveBook
from cluster.features.channels.protocol.clients.channel_facts import ChannelFacts
from cluster.features.channels.protocol.members.orders import Refused
from cluster.protocol.requests.service.channel_results import ChannelCondition
from frost.keys import ThresholdKey
from lightning.bolt3 import wire_channel_id
from lightning.bolt3.tx import Tx
from lightning.book import BookHeader, Purpose
from lightning.dealing import Book
from lightning.group import Group
from lightning.log.closing_duty import Reason, reason_to_close
from lightning.log.deltas import Selection
from lightning.log.fee_rates import excess
from lightning.log.queries import has_updates, is_usable
from lightning.log.returning import sure_members
from lightning.log.state import Channel, Proposal, Stage
from lightning.log.steps import Fund, NamedSigners
from lightning.log.validator import known_channel
from lightning.revocation import RevocationProof, is_outdated, is_revoked
from lightning.terms import Htlc
from lightning.values import Refusal
from lightning.wire import messages as wire


@dataclass(slots=True)
class WalletParts:
    """What the channels of one wallet share. `proposals` holds those that members are judging, by channel id."""

    group: Group
    key: ThresholdKey
    context: Context
    peers: Peers
    records: HostRecords
    members: Members
    rounds: Rounds
    log: LogLeader
    shelves: Shelves
    onions: Onions
    preimages: Preimages
    opener: Opener
    peers_ahead: Shelf[PeerAhead]
    reserved_books: Shelf[ReserveBook]
    suspended: SuspendedClients
    false_locks: FalseLocks
    proposals: dict[bytes, Proposal] = field(default_factory=dict)
    channels: dict[bytes, Hosted] = field(default_factory=dict)
    """The channels that have not ended."""
    would_pay: Callable[[], bool] = lambda: False
    peer_at: Callable[[int], bytes | None] = lambda scid: None
    with_updates: Selection = field(default_factory=lambda: Selection(has_updates))
    on_failed: Callable[[bytes, Htlc, bytes, int], None] = lambda channel, htlc, reason, code: None
    """Gets a peer's reason or code for failing an HTLC of ours."""
    admits: Callable[[Hosted, Talk], bool] = lambda hosted, talk: True
    """Says whether the commitment that is a peer's next message may be taken now."""

    def reserved(self) -> list[Proposal]:
        """Return the proposals that may still enter the log. Their books and key indexes are not free."""
        openings = (note.opening for note in self.records.notes.values() if note.opening is not None)
        stored = (opening.proposal for opening in openings if opening.proposal is not None)
        return [*self.proposals.values(), *stored]

    def unused_books(self) -> list[BookHeader]:
        """Return the headers of the books that no channel has used, oldest first."""
        books, used = self.context.books, self.records.state.used_ids
        return [header for header in (books.headers(self.group) if books else ()) if header.id not in used]

    def book(self, book_id: bytes) -> Book:
        """Return a book. Raise Refusal if its file is gone."""
        book = self.context.books.book(self.group, book_id) if self.context.books else None
        if book is None:
            raise Refusal(
                Trouble.NO_BOOK,
                f"the host has lost book {book_id.hex()[:16]}, so the channel takes no updates",
                "close it",
            )
        return book

    def expects_answer(self, channel_id: bytes) -> bool:
        """Return True if an open channel's peer is there, and owes a revocation, a commitment or an HTLC's result."""
        hosted = self.channels.get(channel_id)
        if hosted is None or not hosted.is_talking or hosted.is_ending:
            return False
        channel = hosted.channel
        has_our_htlc = any(htlc.is_ours for htlc in channel.ours[-1].balances.htlcs)
        return len(channel.theirs) == 2 or bool(channel.acked) or has_our_htlc

    def name_signers(self, book_id: bytes, lock: int) -> NamedSigners:
        """Return the members who should pre-sign next, under this exit lock."""
        return NamedSigners(self.members.choose_signers(), self.book(book_id).proven(Purpose.EXIT, lock))


@dataclass(slots=True)
class CloseAttempts:
    """How a channel's close has fared in this run, over all connections."""

    unanswered: int = 0
    """How many connections we have ended for lack of an answer, since the last answer or request."""
    warning: Refusal | None = None
    """The peer's warning on the last of them."""
    unsigned_offers: int = 0
    kept_offers: int = 0
    """How many of the peer's offers we have stored."""
    used_nonces: deque[bytes] = field(default_factory=lambda: deque(maxlen=64))
    """The peer's closee nonces that we have made offers for."""
    idle_since_ms: int | None = None
    """When both sides had first sent `shutdown`, and we had no offer to make."""
    signed: tuple[bytes, int] = b"", 0
    """The newest signed close, and the tip at which it was first seen."""
    refusals: dict[bytes, tuple[Refused, int]] = field(default_factory=dict)
    """By client, why its request was dropped beside another close, and until when it is told so."""


@dataclass(slots=True)
class Hosted:
    """One channel. It keeps in memory only what a restart may lose."""

    wallet: WalletParts
    first_note: Note
    """The note as long as none is stored."""
    accepted: wire.AcceptChannel | None = None
    """The peer's answer, while the client drafts the funding transaction."""
    fund: Fund | None = None
    nonces_ahead: tuple[int, Job[SignerNonces]] | None = None
    """The number of the peer's next commitment, and the round for its nonces that began with its entry."""
    lingering: Talk | None = None
    """The talk whose last revocation waits for the next payment's entry."""
    renames: int = 0
    """How often new signers were named since the last `take`."""
    close: CloseAttempts = field(default_factory=CloseAttempts)
    close_errors: int = 0
    """On how many connections the peer has answered a close with an error."""
    fee_refusals: int = 0
    """How often members have found the fee of a close too high that no client asked for."""
    troubled_at_ms: int | None = None
    """When the note got its `trouble`, if that was in this run."""
    published: dict[int, bytes] = field(default_factory=dict)
    """The signed close that each member has confirmed."""
    greeting: wire.ChannelReestablish | None = None
    """The peer's newest `channel_reestablish` in this run."""
    is_new: bool = False
    """True if the channel got its first commitment in this run, so that it needs no such message."""
    exit_due_ms: int | None = None
    """When an exit first waited for that message."""

    @property
    def id(self) -> bytes:
        """The channel's id in Assent."""
        return self.first_note.channel

    @property
    def note(self) -> Note:
        """What is stored about the channel besides the log."""
        return self.wallet.records.notes.get(self.first_note.channel, self.first_note)

    @property
    def logged(self) -> Channel | None:
        """The channel in the certified state, if it is there."""
        return self.wallet.records.state.channel(self.first_note.channel)

    @property
    def channel(self) -> Channel:
        """The channel in the certified state. Raises Refusal if it is not there."""
        return known_channel(self.wallet.records.state, self.id)

    @property
    def connection(self) -> Connection | None:
        """The open connection to the peer."""
        return self.wallet.peers.connection(self.note.peer)

    @property
    def is_peer_silent(self) -> bool:
        """True if the peer is connected, but does not answer a ping."""
        connection = self.connection
        return connection is not None and connection.is_silent(self.wallet.context.now_ms)

    @property
    def talk(self) -> Talk | None:
        """What the open connection has said about the channel, once that has a funding coin."""
        channel, connection = self.logged, self.connection
        if channel is None or channel.terms is None or connection is None:
            return None
        return connection.talk(wire_channel_id(channel.terms.txid, channel.terms.vout))

    @property
    def ahead(self) -> PeerAhead | None:
        """The peer's last claim of a later state than ours."""
        return self.wallet.peers_ahead.open.get(self.id)

    @property
    def proof(self) -> RevocationProof | None:
        """The peer's proof of a revocation that the host did not know of."""
        return None if self.ahead is None else self.ahead.proof

    @property
    def is_outdated(self) -> bool:
        """True while the certified state has only commitments that the peer has proved revoked."""
        return self.proof is not None and self.logged is not None and is_outdated(self.logged, self.proof)

    def is_revoked(self, tx: bytes) -> bool:
        """Return True if the peer has proved that this signed commitment of ours is revoked."""
        return is_revoked(self.channel, self.proof, Tx.parse(tx))

    @property
    def needs_peer(self) -> bool:
        """True while there may be something to say to the peer."""
        channel, note = self.logged, self.note
        if channel is None:
            return note.opening is not None
        is_spent = note.view is not None and note.view.closing_height > 0
        return channel.stage not in {Stage.CLOSED, Stage.ABANDONED} and not is_spent and not note.exit_tx

    @property
    def is_exiting(self) -> bool:
        """True if a client has asked to close by force, or an honest member has agreed to."""
        note, wallet = self.note, self.wallet
        return bool(note.forcing or note.exit_tx) or wallet.members.exiting(self.id) > wallet.group.f

    @property
    def is_talking(self) -> bool:
        """True if the peer is there and takes the channel's updates."""
        talk = self.talk
        is_live = talk is not None and talk.is_live and talk.trouble is None
        return is_live and self.needs_peer and not self.is_exiting and not self.is_outdated

    @property
    def unanswered_ms(self) -> int:
        """For how long the connected peer has owed its answer to the channel's last update."""
        talk = self.talk
        if talk is None or not talk.is_live or talk.stall is None or self.awaited:
            return 0
        (numbers, since_ms), channel = talk.stall, self.channel
        is_same = numbers == (channel.ours[-1].number, channel.theirs[0].number)
        return self.wallet.context.now_ms - since_ms if is_same else 0

    @property
    def reason_to_close(self) -> Reason | None:
        """Why the channel closes by itself, if it does."""
        channel, wallet = self.logged, self.wallet
        return None if channel is None else reason_to_close(wallet.group, wallet.records.state, channel)

    @property
    def awaited(self) -> list[int]:
        """The absent members for whom an update must wait, because a restored member may not yet vouch for it."""
        channel, wallet = self.logged, self.wallet
        if channel is None or not wallet.records.state.returns:
            return []
        sure, w = sure_members(wallet.group, wallet.records.state, channel), wallet.group.w
        absent = sorted(set(sure).difference(wallet.members.awake()))
        return absent if len(sure) - len(absent) < w <= len(sure) < wallet.group.n else []

    @property
    def is_ending(self) -> bool:
        """True if the channel is closing or must close, so that it takes no new HTLC."""
        channel = self.logged
        return channel is None or not is_usable(channel) or self._is_closing or self.is_outdated

    @property
    def _is_closing(self) -> bool:
        note = self.note
        is_asked = note.is_shut_down or (note.closing is not None and note.closing.is_approved)
        is_spent = note.view is not None and note.view.ending is not None
        return is_asked or is_spent or self.reason_to_close is not None or self.is_exiting

    @property
    def facts(self) -> ChannelFacts:
        """What decides the condition of a channel that is in the log."""
        talk, view = self.talk, self.note.view
        return ChannelFacts(
            is_connected=self.connection is not None and not self.is_peer_silent,
            is_resumed=talk is not None and talk.is_live,
            is_halted=(talk is not None and talk.trouble is not None)
            or self.is_outdated
            or not self.has_book
            or excess(self.channel) is not None,
            is_ending=self._is_closing,
            is_spent=view is not None and view.closing_height > 0,
            lacks_members=bool(self.awaited),
        )

    @property
    def takes_htlcs(self) -> bool:
        """True if HTLCs can be added now or in a moment."""
        return self.logged is not None and condition_of(self.logged, self.facts) is ChannelCondition.READY

    @property
    def has_book(self) -> bool:
        """True if the host has the channel's book. A channel without it can still close."""
        books = self.wallet.context.books
        header = self.channel.proposal.book
        book = None if books is None else books.book(self.wallet.group, header.id)
        return book is not None and book.header == header

    def ping_if_quiet(self) -> bool:
        """Return True while a connected peer has yet to show that it is still there."""
        connection = self.connection
        return connection is not None and connection.ping_if_quiet(self.wallet.context.now_ms)

    def amend(self, **changes: object) -> None:
        """Store the note with these fields changed, unless it is already stored so."""
        note = replace(self.note, **changes)
        if changes.get("trouble"):
            self.troubled_at_ms = self.wallet.context.now_ms
        if note != self.wallet.records.notes.get(self.id):
            store(self.wallet.context.turn, self.wallet.group.wallet_id, note)

    def book(self) -> Book:
        """Return the channel's book. Raise Refusal if its file is gone."""
        return self.wallet.book(self.channel.proposal.book.id)

    def next_signers(self) -> NamedSigners:
        """Return new signers under the next unused exit lock."""
        channel = self.channel
        return self.wallet.name_signers(channel.proposal.book.id, channel.next_signers.exit_lock.number + 1)

"""Keeps a machine's roster store of roster changes level with those of its peers, by exchanging inventories.

Nothing is sent while no change has ever been proposed and all machines run one release.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from cluster.protocol.machine.pacing import transfer_ms
from cluster.protocol.machine.release_gate import NotAdmitted, ReleaseGate
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.exchange import (
    Item,
    Offer,
    accept,
    assembled,
    assembled_shares,
    catalogue,
    held_statement,
    is_countdown,
    lacking,
    optional_slots,
    without_countdowns,
)
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import statement_id
from cluster.protocol.messages.changes.members import Held, Members, OtherRelease, WalletProof
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Header, Kind
from cluster.protocol.messages.release import RELEASE, mismatch_text
from cluster.protocol.records.members import LinkRecord

RETRY_MS = 4_000
"""How long to wait before repeating a message although nothing has changed on either side.

It counts from when the message can have arrived. It does not grow, since these messages carry suspensions and refusals.
"""

SILENT_AFTER_MS = 15_000
"""Nothing is sent to a peer that has been silent for this long, unless it speaks only when asked."""


@dataclass(slots=True)
class _Peer:
    boot_id: bytes
    heard_at_ms: int
    inventory: frozenset[Held] | None = None
    wants_reply: bool = False
    sent: tuple[int, frozenset[Held] | None] | None = None
    """The roster store's version and the peer's inventory when the last message was sent."""
    due_ms: int = 0
    sent_lists: tuple[tuple[OtherRelease, ...], tuple[bytes, ...]] = ((), ())
    offered: frozenset[Held] = frozenset()
    """The statements in its last message. The roster store had the version `offered_at` once it had read them."""
    offered_at: int = -1


class MemberSync:
    """Exchanges links, proposals and votes with the peers that have greeted this machine."""

    def __init__(
        self,
        roster_store: RosterStore,
        *,
        with_statements: Callable[[bytes], bool],
        peers_only_reply: bool = False,
    ) -> None:
        """`with_statements(peer)` says whether proposals and votes are exchanged with a peer, or only links.

        With `peers_only_reply`, a peer's silence does not mean that it is gone.
        """
        self.roster_store = roster_store
        self.gate = ReleaseGate(roster_store)
        self.reported: dict[bytes, tuple[OtherRelease, ...]] = {}
        """The machines of another release, as each coordinator lists them."""
        self.unnoted: dict[bytes, tuple[bytes, ...]] = {}
        """The air-gapped signers from which each coordinator has no note."""
        self.carried: frozenset[Held] | None = None
        """The inventory of a coordinator that is not in the roster yet, if the process exchanges items with one."""
        self._with_statements = with_statements
        self._peers_only_reply = peers_only_reply
        self._peers: dict[bytes, _Peer] = {}
        self._catalogues: dict[tuple[bool, bool], tuple[int, dict[Held, Item], frozenset[Held]]] = {}
        self._assembled_version = -1

    def heard_ms(self) -> dict[bytes, int]:
        """Return when each peer that has greeted was last heard."""
        return {key: peer.heard_at_ms for key, peer in self._peers.items()}

    def admit(self, sender: bytes, message: bytes, signature: bytes, turn: Turn) -> None:
        """Pass a message through the gate, and forget a peer that it refuses. Call this before the body is read."""
        try:
            self.gate.check(sender, message, signature, turn)
        except NotAdmitted:
            self._peers.pop(sender, None)
            self.reported.pop(sender, None)
            raise

    def heard(self, header: Header, now_ms: int) -> None:
        """Note the header of any verified message from a peer."""
        sender, peer = header.sender, self._peers.get(header.sender)
        if header.kind in {Kind.HELLO, Kind.MEMBERS} and (peer is None or peer.boot_id != header.boot_id):
            self._peers[sender] = _Peer(header.boot_id, now_ms)
            self.reported.pop(sender, None)
        elif peer is not None:
            peer.heard_at_ms = now_ms

    def mismatches(self) -> dict[bytes, str]:
        """Return, for each machine that this one or a coordinator refuses, the line that names both releases."""
        roster = self.roster_store.roster
        lines = {
            other.identity: mismatch_text(roster.name_of(other.identity), other.release, entry.name)
            for entry in roster.coordinators
            for other in self.reported.get(entry.identity, ())
            if other.release != RELEASE
        }
        lines |= {peer: self.gate.text(peer) for peer in self.gate.refused}
        return {key: line for key, line in lines.items() if roster.standing(key).may_act}

    def carry(self, message: Message, turn: Turn) -> None:
        """Store what is new and valid in a peer's message. Call `heard` first."""
        body, sender = message.body, message.header.sender
        assert isinstance(body, Members)
        statements = (
            body.statements if self._with_statements(sender) else tuple(filter(is_countdown, body.statements))
        )
        accept(self.roster_store, Offer(body.links, statements), turn.now.wall_ms, turn.store)
        peer = self._peers[sender]
        peer.inventory, peer.wants_reply = frozenset(body.inventory), body.wants_reply
        versions = {statement_id(statement)[:16] for statement in statements}
        peer.offered = frozenset(held for held in body.inventory if held.version in versions)
        peer.offered_at = self.roster_store.version
        self.reported[sender] = body.refused
        self.unnoted[sender] = body.unnoted

    def assemble(self, proofs: Callable[[], Iterable[WalletProof]], turn: Turn) -> None:
        """Store the links that the nodes' votes and certificates complete. `proofs` lists the finished wallets."""
        if self._assembled_version != self.roster_store.version:
            for link in assembled(self.roster_store, proofs):
                turn.store(LinkRecord(turn.now.wall_ms, link))
            for link in assembled_shares(self.roster_store):
                turn.store(LinkRecord(turn.now.wall_ms, link))
            self._assembled_version = self.roster_store.version

    def send(
        self, turn: Turn, refused: tuple[OtherRelease, ...] = (), unnoted: tuple[bytes, ...] = ()
    ) -> None:
        """Send each peer what it lacks, or this machine's inventory if the two differ or the peer asked.

        `refused` and `unnoted` are a coordinator's lists for `Members`. A change of either is sent too.
        """
        listed = refused, unnoted
        now_ms = turn.now.monotonic_ms
        for key, peer in self._peers.items():
            is_gone = not self._peers_only_reply and now_ms - peer.heard_at_ms > SILENT_AFTER_MS
            if is_gone or (
                peer.inventory is None and self.roster_store.is_empty and listed == peer.sent_lists
            ):
                continue
            items, inventory = self._catalogue(key)
            differs, state = peer.inventory != inventory, (self.roster_store.version, peer.inventory)
            is_fresh = state != peer.sent or now_ms >= peer.due_ms
            if ((differs or peer.wants_reply) and is_fresh) or listed != peer.sent_lists:
                offer = Offer() if peer.inventory is None else lacking(items, peer.inventory)
                sent = turn.send(
                    Kind.MEMBERS, key, Members(tuple(items), offer.links, offer.statements, differs, *listed)
                )
                peer.wants_reply, peer.sent, peer.sent_lists = False, state, listed
                peer.due_ms = now_ms + transfer_ms(len(sent.letter)) + RETRY_MS

    def has_greeted(self, key: bytes) -> bool:
        """Return True if a peer has greeted with this release."""
        return key in self._peers

    def is_level(self, key: bytes, *, with_countdowns: bool = False) -> bool:
        """Return True if a peer is known to hold the same links and statements as this machine.

        Statements that this machine has read and cannot use do not count, such as votes for a wallet that it lacks.
        """
        peer = self._peers.get(key)
        if peer is None:
            return False
        differing = (peer.inventory or frozenset()) ^ self._catalogue(key)[1]
        if peer.offered_at == self.roster_store.version:
            differing -= peer.offered
        return not (differing if with_countdowns else without_countdowns(differing))

    def has_backlog(self, key: bytes) -> bool:
        """Return True if a peer may lack a link, a proposal, a refusal, or the newest version of a statement."""
        peer = self._peers.get(key)
        if peer is None:
            return True
        theirs = peer.inventory or frozenset()
        missing = without_countdowns(self._catalogue(key)[1] - theirs)
        optional = optional_slots(self.roster_store, {held.key for held in theirs}) if missing else set()
        return any(held.key not in optional for held in missing)

    def has_link(self, key: bytes, epoch_id: bytes) -> bool:
        """Return True if a peer has listed the link that begins this epoch."""
        peer = self._peers.get(key)
        return peer is not None and any(epoch_id.startswith(held.key) for held in peer.inventory or ())

    def has_left(self, proposal_id: bytes) -> bool:
        """Return True unless this machine has a vote on the proposal that no peer is known to have stored."""
        vote = self.roster_store.votes(proposal_id).get(self.roster_store.me)
        inventories = (self.carried, *(peer.inventory for peer in self._peers.values()))
        return vote is None or any(held_statement(vote) in (inventory or ()) for inventory in inventories)

    @property
    def is_carried(self) -> bool:
        """True if a coordinator that is not in the roster yet holds the same items as this machine."""
        return (
            self.carried is not None
            and without_countdowns(self.carried) == self._catalogue(self.roster_store.me)[1]
        )

    def _catalogue(self, key: bytes) -> tuple[dict[Held, Item], frozenset[Held]]:
        wanted = with_statements, with_countdowns = self._with_statements(key), key != self.roster_store.me
        cached = self._catalogues.get(wanted)
        if cached is None or cached[0] != self.roster_store.version:
            items = catalogue(
                self.roster_store, with_statements=with_statements, with_countdowns=with_countdowns
            )
            cached = self._catalogues[wanted] = (self.roster_store.version, items, frozenset(items))
        return cached[1], cached[2]

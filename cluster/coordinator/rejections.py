"""Passes the approvers' rejections on between nodes, and keeps a node from signing what it may not know is refused."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping

from cluster.coordinator.gathering import GATHER_MS
from cluster.coordinator.job import Job
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.rejection_store import KeptReply, Rejection, RejectionStore, read_answered
from cluster.protocol.machine.rejection_sync import RejectionSync
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.records.log import Body
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS
from cluster.protocol.requests.precedents import most_refusals, paid_outputs, payees_of
from cluster.protocol.requests.report_codes import AS_RESCUE
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet

FETCH_MS = 10_000
"""How long payments wait for the rejections that a node offers: once for each node, since it may lie."""

_MAX_SEARCHED = 16
_FEWEST_TO_END = 2

_MAX_PARSED_BYTES = 256 * 1024
"""How much of one approver's refused requests an export parses. The rest counts as covering the payment."""


def may_cover(refused: SignedMessage, spend_id: bytes, subject: Subject) -> bool:
    """Return False if the rejection of a request for `spend_id` is surely not about `subject`. Nothing is parsed."""
    if subject.proof is not None:
        return subject.proof.text.encode() in refused.letter
    outputs = paid_outputs(subject.spend)
    if spend_id == subject.spend_id or subject.is_channel_payment or len(outputs) > _MAX_SEARCHED:
        return True
    return any(output.payee != output.script_pubkey or output.payee in refused.letter for output in outputs)


class RejectionKeeper(Part):
    """Stores the rejections that approvers and nodes send, and knows which of them each node has confirmed."""

    kinds = frozenset({Kind.REJECTIONS})

    def __init__(
        self, roster: Roster, wallets: Mapping[bytes, Wallet], look_again: Callable[[], None]
    ) -> None:
        self._wallets = wallets
        self._look_again = look_again
        self._fetch_until_ms: dict[bytes, int] = {}
        self._wall_ms = 0
        self._roster = roster
        self._started: Now | None = None
        self._gathers_before_ms = 0
        self.store = RejectionStore()
        self.sync = RejectionSync(roster, self.store, self._may_see, CLOCK_SKEW_MS)
        self.sync.must_wait = self._may_have_ended

    def _may_see(self, node: bytes, kept: Rejection) -> bool:
        wallet = self._wallets.get(kept.refusal.header.wallet_id)
        if wallet is None or wallet.charter.participant(node) is None:
            return False
        if kept.approval is None and self.sync.had_ended(node, kept):
            return False  # a node that lies frees only itself
        return not self._is_ended_by(self.sync.ended_at(kept), node, kept)

    def _is_ended_by(self, others: set[bytes], node: bytes, kept: Rejection) -> bool:
        """Return True if their suspensions keep a rejection from a node. It would bind that node in every wallet."""
        if kept.approval is not None or node in others or len(others) < _FEWEST_TO_END:
            return False
        charters = (wallet.charter for wallet in self._wallets.values())
        return all(
            len(it.participants(others)) >= it.t for it in charters if it.participant(node) is not None
        )

    def _may_have_ended(self, node: bytes, kept: Rejection) -> bool:
        """Return True just after a start, while the other nodes may yet say that an older rejection has ended."""
        if kept.refusal.body.said_at_ms >= self._gathers_before_ms:
            return False
        silent = {entry.identity for entry in self._roster.nodes} - self.sync.confirmed_by(kept) - {node}
        return self._is_ended_by(silent | self.sync.ended_at(kept), node, kept)

    def is_uninformed(self, job: Job, node: bytes, now: Now) -> bool:
        """Return True if a node must not be asked to sign or book a request yet, as it may lack a rejection."""
        if node in job.verdicts and AS_RESCUE in job.verdicts[node][0].codes:
            return False  # a node that lies exempts only itself
        fetching = (peer for peer, until_ms in self._fetch_until_ms.items() if now.monotonic_ms < until_ms)
        if any(map(self.sync.awaits, fetching)) and _may_wait(job.subject):
            return True
        lacked = (kept.refusal for kept in _alike(self.sync.unconfirmed(node, now.wall_ms), job.subject))
        return any(may_cover(reply.passed.request, reply.body.spend_id, job.subject) for reply in lacked)

    def covering(self, subject: Subject, node: bytes, wall_ms: int) -> Iterator[SignedMessage]:
        """Yield for an air-gapped signer one standing rejection by each approver who has one that covers a request."""
        by_person: dict[bytes, list[Rejection]] = {}
        for kept in _alike(self.sync.shown(node, wall_ms), subject):
            by_person.setdefault(kept.person, []).append(kept)
        for rejections in by_person.values():
            if (reply := self._first_covering(rejections, subject)) is not None:
                yield reply.passed.reply

    def _first_covering(self, rejections: list[Rejection], subject: Subject) -> KeptReply | None:
        standing = [kept.refusal for kept in rejections if kept.approval is None]
        # A rejection of this very transaction comes first, since it also binds a higher fee.
        standing.sort(key=lambda reply: reply.body.spend_id != subject.spend_id)
        payees = payees_of(subject)
        room = _MAX_PARSED_BYTES
        for reply in standing:
            if reply.body.spend_id == subject.spend_id or len(rejections) > most_refusals(
                of_proofs=reply.is_proof
            ):
                return reply
            if not may_cover(reply.passed.request, reply.body.spend_id, subject):
                continue
            room -= len(reply.passed.request.letter)
            refused = None if room < 0 else read_answered(reply, self._wallets[reply.header.wallet_id])
            if refused is None or payees & payees_of(refused):
                return reply
        return None

    def has_backlog(self, node: bytes) -> bool:
        """Return True if a node has yet to confirm a standing rejection."""
        return bool(self.sync.unconfirmed(node, self._wall_ms))

    def receive(self, message: Message, turn: Turn) -> None:
        """Take a node's offer, replies or confirmations. The node may then complete a quorum."""
        self.sync.receive(message, turn)
        if self.sync.awaits(message.header.sender):
            self._fetch_until_ms.setdefault(message.header.sender, turn.now.monotonic_ms + FETCH_MS)
        self._look_again()

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Keep the reply in a new or replayed record."""
        self.store.apply(entry)

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a reply that is no longer passed on."""
        return self.store.needs(entry)

    def tick(self, turn: Turn) -> int | None:
        """Offer each node the rejections that it has not confirmed."""
        self._wall_ms = turn.now.wall_ms
        started = self._started = self._started or turn.now
        is_gathering = turn.now.monotonic_ms < started.monotonic_ms + GATHER_MS
        self._gathers_before_ms = started.wall_ms if is_gathering else 0
        return self.sync.offer(turn)


def _alike(rejections: Iterable[Rejection], subject: Subject) -> Iterator[Rejection]:
    """Yield the rejections of proofs if `subject` is one, and otherwise those of payments."""
    return (kept for kept in rejections if kept.refusal.is_proof == (subject.proof is not None))


def _may_wait(subject: Subject) -> bool:
    """Return False for a transaction that pays nobody, and for a sweep that its sender calls a rescue."""
    if subject.proof is not None:
        return True
    paid = paid_outputs(subject.spend)
    is_sweep = len(paid) == len(subject.spend.outputs) and not subject.is_channel_payment
    return bool(paid) and not (is_sweep and subject.claims_rescue)

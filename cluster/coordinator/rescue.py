"""An emergency coordinator that requests one rescue (emergency sweep), collects its signatures, and does no
more.

It runs under the identity of a node or client in the roster whose seed the owner still has. A node accepts it
only if that node's owner has allowed that identity, and then only for rescues
(see `cluster.signer.node.deciding.rescue_gate`).

It stores nothing on disk. After a restart it makes the request again. The owners' approvals still count,
because they refer to the transaction and not to the request. If the nodes tell it of other nodes or shares
than its backup has, it is replaced by one that knows them, which repeats the same request.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import msgpack

from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.signing.job import Job
from cluster.coordinator.signing.jobs import JobTrace
from cluster.protocol.machine.parts import Feature
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.effective import effective_roster
from cluster.protocol.messages.changes.members import Link
from cluster.protocol.messages.codec import BadMessage, Identity, Message, MessageSigner, open_inner
from cluster.protocol.messages.kinds import NO_ID, Kind, Request
from cluster.protocol.records.listed import MemoryLog
from cluster.protocol.records.members import LinkRecord
from cluster.protocol.requests.subject import Subject, describe
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.origin import as_in, holders_in
from cluster.protocol.wallets.wallet import Wallet

_FROM_NODES = {
    Kind.HELLO, Kind.VERDICT, Kind.NONCES, Kind.PARTIAL_SIGNATURES, Kind.GONE, Kind.BUSY, Kind.WITHDRAW,
    Kind.CLOCK_ASK, Kind.CLOCK_SAID, Kind.HEARTBEAT, Kind.HEAD_ASK, Kind.HEAD_SAID, Kind.PERSON_RECEIPT,
    Kind.BUNDLE_ASK, Kind.RESERVED, Kind.MEMBERS, Kind.BOARD,
}  # fmt: skip
"""The kinds accepted from nodes: those needed for signing, clock checks and rollback detection."""

_NOT_TO_NODES = {Kind.STATUS, Kind.PARTLY_SIGNED, Kind.HELD_ASK}
"""Message kinds that a rescue coordinator never sends to nodes: those for clients, and regular coordinators'
queries.
"""

_FROM_APPROVERS = {Kind.HELLO, Kind.STATUS_QUERY, Kind.PERSON_SAYS, Kind.MEMBERS, Kind.BOARD}
"""Message kinds accepted from approvers (queries and replies), since a policy may require their approval."""


class RescueCoordinator(Coordinator):
    """A coordinator that collects the signatures for one rescue (emergency sweep) of one wallet."""

    def __init__(
        self,
        *,
        roster: Roster,
        roster_digest: bytes,
        identity: Identity,
        boot_id: bytes,
        wallet: Wallet,
        features: Iterable[Feature[Coordinator]],
        links: Iterable[Link] = (),
    ) -> None:
        """`links` are the verified links that lead to `roster`. Nodes that lack them get them."""
        super().__init__(
            roster=roster,
            roster_digest=roster_digest,
            identity=identity,
            boot_id=boot_id,
            records=MemoryLog(),
            features=features,
        )
        self._wallet = as_in(roster, wallet)
        self._identity = identity
        self._boot_id = boot_id
        self.keygen.kept.borrow(wallet)
        self.request_id = NO_ID
        self._request: Message | None = None
        self._checked_version = -1
        for link in links:
            self.roster_store.apply(LinkRecord(0, link))

    @property
    def next_roster(self) -> None:
        """None, since there are no records to rebuild from. The nodes obey newer links by themselves."""

    def successor(self, boot_id: bytes) -> RescueCoordinator | None:
        """Return the coordinator that must go on in this one's place, or None while nodes and shares are the same."""
        if self._checked_version == self.roster_store.version:
            return None
        self._checked_version, history = self.roster_store.version, self.roster_store.history
        roster = effective_roster(history, [self._wallet.first_charter], NO_ID)
        is_same = holders_in(roster, self._wallet) == holders_in(self.roster, self._wallet)
        if is_same and roster.nodes == self.roster.nodes:
            return None
        successor = RescueCoordinator(
            roster=roster,
            roster_digest=self._roster_digest,
            identity=self._identity,
            boot_id=boot_id,
            wallet=self._wallet,
            features=self.parts.features,
            links=history.all_links(),
        )
        successor._request = self._request
        return successor

    def ask_again(self, now: Now, entropy: bytes) -> tuple[Subject, Step]:
        """Make the request of the coordinator whose `successor` this is, under the same id."""
        assert self._request is not None  # `ask` has made it
        assert isinstance(self._request.body, Request)
        subject = describe(self._wallet, self._request.body, self._identity.public)
        turn = self._turn(now, entropy)
        self.signing.request(self._request, turn)
        self.request_id = subject.request_id
        return subject, self._end(turn)

    def ask(self, psbt: bytes, now: Now, entropy: bytes, *, life_ms: int) -> tuple[Subject, Step]:
        """Ask the nodes to sign the rescue PSBT. Raise BadRequest if it is invalid, or ValueError on a second call."""
        if self.request_id != NO_ID:
            raise ValueError("a rescue coordinator makes only one request")
        turn = Turn(
            now, entropy, self.head, MessageSigner(self._identity, self.roster.cluster_id, self._boot_id)
        )
        body = Request(psbt, "rescue", turn.random())
        subject = describe(self._wallet, body, self._identity.public)
        self._request = self._signed(body, subject, now.wall_ms + life_ms)
        return self.ask_again(now, entropy)

    @property
    def job(self) -> Job | JobTrace | None:
        """The rescue request's state while it is open, a summary of its outcome once it has ended, or None
        before `ask`.
        """
        jobs = self.signing.jobs
        return jobs.whole.get(self.request_id) or jobs.ended.get(self.request_id)

    @property
    def expires_at_ms(self) -> int:
        """The wall time at which the rescue request expires, or 0 before `ask`."""
        return 0 if self._request is None else self._request.header.expires_at_ms

    def _signed(self, body: Request, subject: Subject, expires_at_ms: int) -> Message:
        message_signer = MessageSigner(self._identity, self.roster.cluster_id, self._boot_id)
        signed = message_signer.send(
            Kind.REQUEST,
            self._identity.public,
            body,
            wallet_id=self._wallet.wallet_id,
            request_id=subject.request_id,
            expires_at_ms=expires_at_ms,
        )
        return open_inner(signed, Kind.REQUEST)

    def dispatch(self, message: Message, turn: Turn) -> None:
        """Handle only the node and approver messages that a rescue needs."""
        role = self.roster.role_of(message.header.sender) or "node"  # a removed node may answer by a file
        allowed = {"node": _FROM_NODES, "person": _FROM_APPROVERS}.get(role, set())
        if message.header.kind not in allowed:
            raise BadMessage(
                "rescue-only", f"{message.header.kind.name} messages are not allowed in a rescue"
            )
        super().dispatch(message, turn)

    def _end(self, turn: Turn) -> Step:
        """Finish the step, and drop the messages that are meant for a client.

        This coordinator is its own client. It may run under a node's identity, and that node would receive
        them.
        """
        step = super()._end(turn)
        people = {person.identity for person in self.roster.people}
        return Step(
            step.store,
            tuple(
                out
                for out in step.send
                if out.addressee in people or msgpack.decode(out.letter)[0][1] not in _NOT_TO_NODES
            ),
            step.ask,
            step.notify,
            step.wake_at_ms,
        )

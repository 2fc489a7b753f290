"""A world for testing policy changes, with sample profiles, owners, approvers and forged messages."""

from __future__ import annotations

from worlds.evil import admit
from worlds.policed import PolicedWorld
from worlds.world import TestIdentity

from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import NoBody, Statement, StatementKind
from cluster.protocol.messages.codec import MessageSigner, encode
from cluster.protocol.messages.hello import RELEASE_ID
from cluster.protocol.messages.kinds import NO_ID, Kind, SignedMessage
from cluster.protocol.messages.kinds import Body as MessageBody
from cluster.protocol.records.journal import ComplaintRecord
from cluster.protocol.records.log import NO_WALLET, Body, Head
from cluster.protocol.records.table import read
from cluster.protocol.requests.changes.policy_changes import Terms
from cluster.signer.node.owner_commands import Answer, ClockConfirmed
from cluster.signer.node.policies.own_changes import Pending
from cluster.signer.node.policies.peer_changes import PeerChange
from policy.budget.elapsed import Moment

HOUR_MS = 3_600_000

HEAD = """\
schema: 1
name: changing
network: regtest
limits:
  amount: {sent: 50_000sat}
  velocity: unlimited
tiers:
  - name: all
    when: {pays_only: anyone}
    then: approve
"""
OWNER_ALONE = HEAD + "change: {cooldown: 24h}\n"
WITH_NODES = HEAD + "change: {nodes: [role1], cooldown: 48h, cancel: [role2]}\n"
WITH_PEOPLE = HEAD + "change: {people: {board: 1}, cooldown: 1h, cancel: [guard]}\n"


def looser(policy: str) -> str:
    """Return the policy with a higher amount limit."""
    return policy.replace("50_000sat", "60_000sat")


def tighter(policy: str) -> str:
    """Return the policy with a lower amount limit."""
    return policy.replace("50_000sat", "40_000sat")


class ChangingWorld(PolicedWorld):
    """Three nodes (role0, role1, role2) with one policy, and two approvers: ann (board) and bob (guard)."""

    def __init__(self, policy: str = OWNER_ALONE, *, seed: int = 1) -> None:
        super().__init__(policy, seed=seed, people={"ann": ("board",), "bob": ("guard",)})
        self.run(ms=100)

    # Queries.

    def pending(self, name: str = "node0") -> Pending:
        """Return a node's only pending change."""
        [pending] = self.node(name).policies.own.pending.values()
        return pending

    def cooldown_start(self, name: str = "node0") -> Moment:
        """Return the moment from which the cooldown of a node's only pending change counts."""
        return self.watch.judges[name].corrections.corrected(self.pending(name).since)

    def heard(self, name: str) -> PeerChange:
        """Return the newest change that a node received from a peer."""
        return list(self.node(name).policies.heard.heard.values())[-1]

    def limit(self, name: str = "node0", wallet_id: bytes = NO_WALLET) -> str:
        """Return the amount limit of the active policy, as written."""
        kept = self.node(name).policies.profiles.in_force(wallet_id)
        assert kept is not None
        return kept.text.partition("{sent: ")[2].partition("}")[0]

    def version(self, name: str = "node0") -> int:
        """Return the version of the active policy for all wallets."""
        return self.node(name).policies.profiles.version_for(NO_WALLET)

    def kept(self, name: str, kind: type[Body]) -> list[Body]:
        """Return the records of one type on a node's disk."""
        entries = (read(record) for record in self.seats[name].disk)
        return [entry for entry in entries if isinstance(entry, kind)]

    def complaints(self, name: str) -> list[str]:
        """Return the complaint codes on a machine's disk."""
        return [
            entry.code for entry in self.kept(name, ComplaintRecord) if isinstance(entry, ComplaintRecord)
        ]

    # Actions.

    def loosen(self, name: str = "node0", policy: str = OWNER_ALONE) -> Pending:
        """Make an owner propose a looser profile, and deliver the announcements."""
        self.propose_policy(name, looser(policy))
        self.run(ms=100)
        return self.pending(name)

    def decide(self, name: str, change_id: bytes, yes: bool) -> None:
        """Make an owner consent to or reject a change, and deliver the messages."""
        self.answer(name, Answer(change_id, yes))
        self.run(ms=100)

    def wait(self, ms: int) -> None:
        """Skip ahead by about `ms`, running events only for the last minute or so."""
        self.advance(max(0, ms - 60_000))
        self.run(ms=min(ms, 60_000) + 6_000)

    def jump(self, ms: int) -> None:
        """Shift the wall clock, but not the monotonic clock."""
        self.now = Now(self.now.wall_ms + ms, self.now.monotonic_ms)

    def silence_clocks(self) -> None:
        """Drop clock messages. All nodes share one clock here, so they would vouch for each other's wrong time."""
        kinds = {Kind.CLOCK_ASK, Kind.CLOCK_SAID, Kind.CLOCK_RELAY}
        self.hook = lambda envelope: [] if envelope.kind in kinds else [envelope]

    def confirm_clock(self, name: str = "node0") -> None:
        """Make the owner confirm that the node's clock is right."""
        self.perform(name, self.node(name).answer(ClockConfirmed(), self.now, self.entropy()))

    # Forged messages.

    def letter(
        self,
        author: TestIdentity,
        kind: Kind,
        body: MessageBody,
        *,
        wallet_id: bytes = NO_ID,
        to: str = "coord",
    ) -> SignedMessage:
        """Return an arbitrary message signed by `author`."""
        self._boots = getattr(self, "_boots", 0) + 1
        message_signer = MessageSigner(author, self.roster.cluster_id, self._boots.to_bytes(16, "big"))
        return message_signer.send(
            kind,
            self.seats[to].identity.public,
            body,
            wallet_id=wallet_id,
            session_id=RELEASE_ID if kind is Kind.HELLO else NO_ID,
            expires_at_ms=self.now.wall_ms + 60_000,
        )

    def statement(self, author, kind, subject, body=NoBody(), *, wallet_id=NO_ID):  # noqa: B008
        """Return an arbitrary statement signed by the member called `author`."""
        identity, now_ms = self.seats[author].identity, self.now.wall_ms
        dates = now_ms, now_ms + 30 * 24 * HOUR_MS
        signer = MessageSigner(identity, self.roster.cluster_id, bytes(16))
        about = self.roster.cluster_id, wallet_id, identity.public, kind, subject
        turn = Turn(self.now, self.entropy(), Head(), signer)
        return turn.sign_statement(Statement(*about, encode(body), *dates, (), self.entropy()[:16]))

    def proposal(self, author, change, *, wallet_id=NO_ID):
        """Return the proposal of any change."""
        change_id = Terms.of(wallet_id, self.seats[author].identity.public, change).id
        kind = StatementKind.POLICY_PROPOSAL
        return ChangingWorld.statement(self, author, kind, change_id, change, wallet_id=wallet_id)

    def consent(self, author, change_id, yes=True):
        """Return a consent to, or cancellation of, any change id."""
        kind = StatementKind.CONSENT if yes else StatementKind.CANCELLATION
        return ChangingWorld.statement(self, author, kind, change_id)

    def carry(self, name, *statements):
        """Give a machine statements as a peer would, whoever signed them, and run the resulting events."""
        machine = self.seats[name].machine
        turn = machine._turn(self.now, self.entropy())
        machine.board.take(statements, turn)
        self.perform(name, machine._end(turn))
        self.run(ms=100)

    def hand_over(self, name: str, author: TestIdentity, message: SignedMessage) -> None:
        """Deliver a message as if it came over its author's connection, and run the resulting events."""
        machine = self.seats[name].machine
        assert machine is not None
        admit(machine, author.public)
        step = machine.receive(author.public, message.letter, message.signature, self.now, self.entropy())
        self.perform(name, step)
        self.run(ms=100)

    def identity(self, name: str) -> TestIdentity:
        return self.seats[name].identity

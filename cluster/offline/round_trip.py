"""One visit to a node without network: a bundle goes in, each step is committed, and one answer comes out.

The node's clock is not read. A visit happens at the time that its bundle states, so that the letters in it make sense.
That time is the word of an untrusted coordinator, and moves no budget: the policy's clock stays in doubt.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TypeVar

from cluster.errors import UsageError
from cluster.judge.judgement import Judge
from cluster.machine.step import Notice, Now, Step
from cluster.machine.turn import Topic, Turn
from cluster.messages.codec import BadMessage, Message, decode, header_of, stored_message
from cluster.messages.kinds import NO_ID, Header, Kind, Propose, SignedMessage
from cluster.messages.offline import Bundle, BundleAnswer, Drilled, Reserved, SignedOffline
from cluster.node.node import Node
from cluster.node.owner_commands import OwnerSays
from cluster.node.vault import Vault
from cluster.offline.pool import Drawer, Pools
from cluster.records.log import Record
from cluster.records.offline import OfflineRunRecord
from cluster.records.past import RecordLog
from cluster.requests.bundles import BACK, read_bundle, read_reserved
from cluster.roster.roster import Roster

T = TypeVar("T")


@contextmanager
def refusing(what: str = "bundle") -> Iterator[None]:
    """What is wrong with a letter becomes one sentence for the person who carried it."""
    try:
        yield
    except BadMessage as bad:
        raise UsageError(f"this {what} is refused: {str(bad).partition(': ')[2]}; export it again") from None


@dataclass(frozen=True, slots=True)
class Brought:
    """A bundle whose signatures are good; `reserved` is by identity key."""

    header: Header
    bundle: Bundle
    letters: Sequence[Message]
    reserved: dict[bytes, Reserved]

    @classmethod
    def read(cls, signed: SignedMessage, roster: Roster, me: bytes) -> Brought:
        """UsageError unless it is for this node; no secret is needed for that."""
        with refusing():
            header, bundle, messages = read_bundle(signed, roster, me)
            reserved = dict(read_reserved(one, roster, me, header.request_id) for one in bundle.reserved)
            asked = (header_of(one.body.request.letter) for one in messages if isinstance(one.body, Propose))
            proposed = [(one.wallet_id, one.request_id) for one in asked]
            wanted = [] if header.request_id == NO_ID else [(header.wallet_id, header.request_id)]
            if proposed != wanted or len(reserved) != len(bundle.reserved):
                raise BadMessage("bundle-mixed", "its parts are of several bundles")
            if not wanted and roster.coordinator(header.sender) is None:
                raise BadMessage("rescue-only", "its maker may gather a rescue, and nothing else")
        return cls(header, bundle, messages, reserved)


@dataclass(frozen=True, slots=True)
class Premises:
    """The node and what it stands on; `commit` returns once records are on the disk, `entropy` gives 32 bytes."""

    node: Node
    vault: Vault
    judge: Judge
    chain: RecordLog
    drawer: Drawer
    commit: Callable[[Sequence[Record]], object]
    entropy: Callable[[], bytes]


class OfflineRun:
    """Drives a node through one bundle, and collects what it says."""

    def __init__(self, premises: Premises, brought: Brought) -> None:
        self.premises, self.node, self.brought = premises, premises.node, brought
        self.now = Now(brought.bundle.made_at_ms, 0)
        self.maker = brought.header.sender
        self.said: list[Message] = []
        self.notices: list[Notice] = []
        self.verdict: SignedMessage | None = None
        self.signed: list[SignedOffline] = []
        self.drilled: list[Drilled] = []
        self._visits = [
            decode(one.body, OfflineRunRecord) for one, _ in premises.chain.standing() if one.kind == "visit"
        ]
        self.pools = Pools(premises.vault, premises.drawer, premises.chain)

    def check_age(self) -> None:
        """UsageError for a bundle that a later one has replaced, or that had expired when the last one was made."""
        header = self.brought.header
        same = [one for one in self._visits if one.request_id == header.request_id]
        is_replaced = bool(same) and self.now.wall_ms < same[-1].at_ms
        if is_replaced or (self._visits and header.expires_at_ms < self._visits[-1].at_ms):
            raise UsageError(
                "this bundle is older than one that was here before: export it again "
                "(--older takes it, if the coordinator's clock was ahead then)"
            )

    def begin(self) -> bool:
        """Start the node; whether its records are the newest, as far as its anchor and the others know."""
        node = self.node
        node.policies.own.is_offline = True
        self._carry_out(node.start(self.now, self.premises.entropy()))

        def compare(turn: Turn) -> None:
            for peer, said in self.brought.reserved.items():
                if said.statement is not None:
                    node.heads.handed_back(peer, said.statement, turn)
            node.heads.stand_alone(turn)

        self.do(compare)
        for wallet_id in () if node.heads.quarantine is None else node.keygen.wallets:
            self.pools.burn(wallet_id)
        return node.heads.settled

    def receive(self, message: Message) -> None:
        """Give the node one letter of the bundle; BadMessage says what is wrong with it."""
        self.do(
            lambda turn: self.node.handle(self.maker, message.signed.letter, message.signed.signature, turn)
        )

    def owner_says(self, word: OwnerSays) -> None:
        """Raises NothingToAnswer."""
        self._carry_out(self.node.answer(word, self.now, self.premises.entropy()))

    def do(self, act: Callable[[Turn], T]) -> T:
        """One step; what it noted is committed before its result, or its BadMessage, comes out."""
        came: list[T | BadMessage] = []

        def caught(turn: Turn) -> None:
            try:
                came.append(act(turn))
            except BadMessage as bad:
                came.append(bad)

        self._carry_out(self.node.visited(caught, self.now, self.premises.entropy()))
        if isinstance(came[0], BadMessage):
            raise came[0]
        return came[0]

    def answer(self) -> SignedMessage | None:
        """All that the node has to say, with how far its records have come; None when there is nothing to carry."""
        header = self.brought.header
        self.do(lambda turn: turn.store(OfflineRunRecord(turn.now.wall_ms, header.request_id)))
        self.do(lambda turn: self.node.beats.send(self.node.heads.deeds, turn))
        *_, beat = (one for one in self.said if one.header.kind is Kind.HEARTBEAT)
        news = [one for one in self.said if one.header.kind in BACK and one.header.kind is not Kind.HEARTBEAT]
        if not (news or self.verdict or self.drilled):
            return None
        once = {(one.header.kind, one.header.request_id, one.body): one.signed for one in (*news, beat)}
        body = BundleAnswer(tuple(once.values()), self.verdict, tuple(self.signed), tuple(self.drilled))
        topic, life_ms = Topic(header.wallet_id, header.request_id), header.expires_at_ms - self.now.wall_ms
        return self.do(lambda turn: turn.write(topic, Kind.BUNDLE_ANSWER, self.maker, body, life_ms=life_ms))

    def _carry_out(self, step: Step) -> None:
        if step.store:
            self.premises.commit(step.store)
        ours = (one for one in step.send if one.addressee == self.maker)
        self.said += [stored_message(SignedMessage(one.letter, one.signature)) for one in ours]
        self.notices += step.notify

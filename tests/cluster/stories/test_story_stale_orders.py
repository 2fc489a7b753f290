"""A signing order delayed by a partition is refused if the request has changed state in the meantime.

Each order is genuine and would have been obeyed on time: it has two nodes' verdicts and unused nonces.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

import pytest
from worlds.evil import EvilCoordinator, admit, signed_by
from worlds.spends import payment
from worlds.values import replace
from worlds.wire import Envelope, honest
from worlds.world import ScriptedJudge, World

from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import Message, open_inner
from cluster.protocol.messages.kinds import Decision, Gone, Kind, Nonces, Order, SignedMessage, Verdict
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.judgement import Judgement, Replies
from cluster.signer.node.owner_commands import Answer
from cluster.signer.node.vault import nonces_of
from curve import tagged_hash
from policy.judging.tags import QUORUM_POLICY

LIFE_MS = 24 * 3_600_000


@dataclass
class Mind(ScriptedJudge):
    """A policy that may change in mid-request."""

    version: int = 1
    refuses: bool = False

    def judge(self, subject: Subject, words: Replies, now: Now) -> Judgement:
        """Approve, unless this version or the owner refuses."""
        refuses = self.refuses or (words.owner is not None and not words.owner.yes)
        self.decide = lambda *_: Decision.REFUSE if refuses else Decision.APPROVE
        digest = tagged_hash("test/policy", bytes([self.version]))
        return replace(super().judge(subject, words, now), policy_digest=digest)


@dataclass
class Parted:
    """A request whose orders were sent as the network split. `late` is the node that receives its order much later."""

    life_ms: int = LIFE_MS
    minds: dict[str, Mind] = field(default_factory=dict)
    held: list[Envelope] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.world = World(judges=lambda name: self.minds.setdefault(name, Mind(name)))
        self.wallet = self.world.make_wallet()
        self.world.run(ms=200)
        self.world.hook = self.hold
        self.view = self.world.request(self.wallet, payment(self.wallet), life_ms=self.life_ms)
        assert self.world.run(lambda: len(self.held) == 2)
        self.late = self.held[0].addressee
        self.letter = SignedMessage(self.held[0].letter, self.held[0].signature)
        opened = open_inner(self.letter, Kind.ORDER)
        assert isinstance(opened.body, Order)
        self.order, self.ids = opened.body, opened.header
        self.evil = EvilCoordinator(self.world)
        self.world.hook = honest
        assert self.has_its_nonces()

    def hold(self, envelope: Envelope) -> list[Envelope]:
        """Hold back the signing orders."""
        if envelope.kind is not Kind.ORDER:
            return [envelope]
        self.held.append(envelope)
        return []

    def has_its_nonces(self) -> bool:
        """Return True if the late node still has the nonces in the order."""
        seat = self.world.seats[self.late]
        messages = (open_inner(entry.nonces, Kind.NONCES) for entry in self.order.entries)
        mine = next(message.body for message in messages if message.header.sender == seat.identity.public)
        assert isinstance(mine, Nonces)
        assert seat.vault is not None
        name = nonces_of(self.ids.request_id, self.ids.sender)
        batch = seat.vault._nonces.get((self.ids.wallet_id, name))
        return batch is not None and batch.pubnonces == mine.pubnonces

    def message_comes(self) -> list[Message]:
        """Deliver the original message late, and return the node's reply."""
        return self.evil.hand_over(self.late, self.letter)

    def order_comes_anew(self) -> list[Message]:
        """Deliver the same order in a new message, as an attacker would, and return the node's reply."""
        ids = {"wallet_id": self.ids.wallet_id, "request_id": self.ids.request_id}
        return self.evil.tell(self.late, Kind.ORDER, self.order, **ids)

    def the_others_sign(self) -> None:
        """Finish the request without the late node, which receives the result before the order."""
        finals: list[Envelope] = []

        def without_it(envelope: Envelope) -> list[Envelope]:
            if self.late not in {envelope.sender, envelope.addressee}:
                return [envelope]
            finals.extend([envelope] if envelope.kind is Kind.FINAL else [])
            return []

        self.world.hook = without_it
        self.world.restart("coord")
        admit(self.world.coordinator, self.world.seats[self.late].identity.public)
        assert self.world.run(lambda: self.view.final is not None and bool(finals), ms=30_000)
        self.world.stop("coord")
        self.world.hook = honest
        self.world.deliver(finals[0])


def nonces_expire(scene: Parted) -> None:
    scene.world.run(ms=61_000)


def approvals_expire(scene: Parted) -> None:
    scene.world.run(ms=20 * 60_000)


def node_restarts(scene: Parted) -> None:
    scene.world.restart(scene.late)


def request_ends_unsigned(scene: Parted) -> None:
    scene.world.run(ms=scene.life_ms + 1_000)


def others_sign(scene: Parted) -> None:
    scene.the_others_sign()


def owner_withdraws(scene: Parted) -> None:
    scene.world.answer(scene.late, Answer(scene.ids.request_id, False))


def policy_refuses_from_now_on(scene: Parted) -> None:
    scene.minds[scene.late].refuses = True


def policy_is_another(scene: Parted) -> None:
    scene.minds[scene.late].version = 2


MEANWHILE: tuple[tuple[Callable[[Parted], None], int], ...] = (
    (nonces_expire, LIFE_MS),
    (approvals_expire, LIFE_MS),
    (node_restarts, LIFE_MS),
    (request_ends_unsigned, 30_000),
    (others_sign, LIFE_MS),
    (owner_withdraws, LIFE_MS),
    (policy_refuses_from_now_on, LIFE_MS),
    (policy_is_another, LIFE_MS),
)
"""What happens before the network heals, and how long the request lives."""


def is_no(message: Message) -> bool:
    """Return True if a message only reports that the order or the request is no longer valid."""
    refuses = isinstance(message.body, Verdict) and message.body.decision is Decision.REFUSE
    return refuses or isinstance(message.body, Gone) or message.header.kind is Kind.HELD_FINAL


@pytest.mark.parametrize("comes", [Parted.message_comes, Parted.order_comes_anew])
def test_an_order_that_is_only_late_is_obeyed(comes: Callable[[Parted], list[Message]]) -> None:
    """This shows that each refusal below is caused by what happened in the meantime."""
    scene = Parted()
    scene.world.run(ms=10_000)
    assert [answer.header.kind for answer in comes(scene)] == [Kind.PARTIAL_SIGNATURES]
    assert len(signed_by(scene.world, scene.late)) == 1


@pytest.mark.parametrize(("meanwhile", "life_ms"), MEANWHILE)
def test_a_stale_order_is_not_obeyed(meanwhile: Callable[[Parted], None], life_ms: int) -> None:
    """Both the delayed message and a resent order are refused, and their nonces are discarded."""
    scene = Parted(life_ms)
    meanwhile(scene)
    # these are detected when the order arrives
    if meanwhile not in {policy_refuses_from_now_on, policy_is_another}:
        assert not scene.has_its_nonces()
    answers = scene.message_comes() + scene.order_comes_anew()
    assert not signed_by(scene.world, scene.late)
    if (
        meanwhile is policy_is_another
    ):  # it approves again with the same nonces, so an order for them is not stale
        assert answers[0].body == Gone(QUORUM_POLICY)
        assert Kind.PARTIAL_SIGNATURES not in {answer.header.kind for answer in answers}
        return
    assert answers
    assert all(is_no(answer) for answer in answers)
    assert not scene.has_its_nonces()

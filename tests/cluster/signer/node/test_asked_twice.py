"""If an interrupted command repeats its request, the node's owner is asked only once."""

from __future__ import annotations

import pytest
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER, payment

from cluster.protocol.messages.kinds import Decision
from cluster.signer.node.owner_commands import Answer

POLICY = """\
schema: 1
name: asks
network: regtest
limits:
  fee: {max: 5_000sat, max_share: unlimited}
  amount: {sent: unlimited}
  velocity: unlimited
tiers:
  - {name: any, when: {pays_only: anyone}, then: ask}
"""


@pytest.mark.parametrize("yes", [True, False])
def test_a_request_given_again_is_one_question_and_one_answer(*, yes: bool) -> None:
    world = PolicedWorld(POLICY)
    wallet = world.make_wallet()
    psbt = payment(wallet, script=STRANGER)
    first, second = (world.request(wallet, psbt, "rescue") for _ in range(2))
    other = world.request(wallet, payment(wallet, script=STRANGER, label="another"), "rescue")
    assert world.run(lambda: world.node("node0").ticket(other.subject.request_id) is not None)
    asked = [question.subject for question in world.node("node0").questions(world.now)]
    assert asked == [second.subject.request_id, other.subject.request_id]
    world.answer("node0", Answer(first.subject.request_id, yes))
    judged = [
        world.node("node0").ticket(one.subject.request_id).judgement.decision
        for one in (first, second, other)
    ]
    said = Decision.APPROVE if yes else Decision.REFUSE
    assert judged == [said, said, Decision.ASK]

"""A repeated command first receives the messages that the coordinator queued while its client was offline."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from worlds.spends import payment
from worlds.wire import honest
from worlds.world import ScriptedJudge, World

from assent._client.signing.signing import ask
from assent.cli.common.output import Output
from cluster.devices.device import REPEAT_MS
from cluster.errors import Waiting
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.kinds import Decision
from cluster.signer.node.owner_commands import Answer


def asked_again(folder, *, is_signed):
    """Repeat a request that one node approved and two passed to their owners while the client was offline."""

    def judge(name):
        return ScriptedJudge(
            name, lambda _, said: Decision.APPROVE if said or name == "node0" else Decision.ASK
        )

    world, kept = World(judges=judge), []
    wallet = world.make_wallet()
    world.hook = lambda message: kept.append(message) or [] if message.addressee == "client" else [message]
    world.run(ms=2 * REPEAT_MS)  # the reply to its presence query is queued too
    first = world.request(wallet, payment(wallet))
    world.run(ms=500)
    if is_signed:
        world.answer("node1", Answer(first.subject.request_id, True))
        world.run(ms=500)
    world.hook = honest
    world.restart("client")

    def wait(until, timeout_s):
        for message in kept:
            world.deliver(message)
            if until():
                return
        assert world.run(until, ms=timeout_s * 1000)

    line = SimpleNamespace(client=world.client, wait=wait, silence="")
    client = SimpleNamespace(
        party=SimpleNamespace(need_roster=lambda: world.roster, datadir=DataDir(folder, "regtest")),
        progress=Output(as_json=False).report,
        line=lambda: nullcontext(line),
    )
    return ask(client, first.subject, first.asked, 10, 60, offline=True)[0]


def test_an_old_status_sends_nobody_to_the_safe_again(tmp_path):
    assert asked_again(tmp_path, is_signed=True).final is not None


def test_a_request_that_still_lacks_approvals_does(tmp_path):
    with pytest.raises(Waiting, match="assent offline export") as raised:
        asked_again(tmp_path, is_signed=False)
    assert raised.value.code == "awaiting-round-trip"

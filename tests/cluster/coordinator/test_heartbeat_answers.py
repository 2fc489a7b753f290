# tier: quick
"""When a coordinator delays its answer to a heartbeat."""

from types import SimpleNamespace as Fields

import pytest

from cluster.coordinator.relays import ANSWER_AFTER_MS, HeadForwarder
from cluster.protocol.machine.step import Now


@pytest.mark.parametrize(
    ("beats", "delay_ms"),
    [
        pytest.param([(b"b", 0), (b"a", 2_000)], ANSWER_AFTER_MS, id="first"),
        pytest.param([(b"a", 0), (b"b", 2_000), (b"a", 3_000)], ANSWER_AFTER_MS, id="urgent"),
        pytest.param([(b"a", 0), (b"b", 200), (b"a", 5_000)], ANSWER_AFTER_MS, id="another is near"),
        pytest.param([(b"a", 0), (b"b", 200), (b"a", 5_000), (b"b", 5_200)], None, id="that one has come"),
        pytest.param([(b"a", 0), (b"b", 2_000), (b"a", 5_000)], None, id="none is near"),
    ],
)
def test_an_answer_waits_only_while_another_heartbeat_is_likely(beats, delay_ms):
    roster = Fields(nodes=[Fields(identity=b"a"), Fields(identity=b"b")])
    heads = HeadForwarder(roster)
    for node, at_ms in beats:
        turn = Fields(now=Now(at_ms, at_ms), send=lambda *message: None)
        heads.tick(turn)
        heads._beat(Fields(header=Fields(sender=node, boot_id=b""), signed=Fields(signature=at_ms)), turn)
    assert heads.tick(turn) == (delay_ms and at_ms + delay_ms)

"""A host's answer has only the fields that its reader knows."""

from typing import Annotated

from msgspec import msgpack

from cluster.features.channels.protocol.revisions import SINCE_14, encode_for
from lightning.values import U32, Value


class Inner(Value, frozen=True):
    old: int
    new: Annotated[U32, SINCE_14] = 0


class Outer(Value, frozen=True):
    items: tuple[Inner, ...]
    new: Annotated[Inner | None, SINCE_14] = None


def test_new_fields_at_any_depth_reach_only_a_reader_that_knows_them():
    value = Outer((Inner(1, 2),), Inner(3, 4))
    assert msgpack.decode(encode_for(value, 9), type=Outer) == value
    for revision in (0, 8):
        assert msgpack.decode(encode_for(value, revision)) == {"items": [{"old": 1}]}

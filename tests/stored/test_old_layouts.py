"""A struct that was stored with fewer fields, or with a tail, reads as today's. Nothing else is let through."""

import pytest
from msgspec import Struct, msgpack

from assent_migrations.layouts import LAYOUTS, Layout, as_stored
from cluster.protocol.members.statements import read_statement
from cluster.protocol.messages.changes.members import Statement
from cluster.protocol.messages.codec import decode, encode


class Grown(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    name: str
    limit: int | None = None
    is_marked: bool = False


class GrownList(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, tag=1):
    items: tuple[Grown | None, ...]


@pytest.fixture(autouse=True)
def layout(monkeypatch):
    monkeypatch.setitem(LAYOUTS, "Grown", Layout(1, {2: "limit", 3: "is_marked"}))


@pytest.mark.parametrize(
    ("stored", "value"),
    [
        (["a"], Grown("a")),
        (["a", [[2, b"\x07"], [3, b"\xc3"]]], Grown("a", 7, is_marked=True)),
    ],
)
def test_an_old_layout_reads_as_todays_also_inside_another_struct(stored, value):
    assert decode(msgpack.encode(stored), Grown) == value
    assert decode(msgpack.encode([1, [None, stored]]), GrownList) == GrownList((None, value))


@pytest.mark.parametrize(
    "data",
    [
        msgpack.encode(["a", 7]),
        msgpack.encode(["a", []]),
        msgpack.encode(["a", [[4, b"\x07"]]]),
        msgpack.encode(["a", [[2, b"\xc0"]]]),
        msgpack.encode(["a", [[2, b"\xcc\x07"]]]),
        msgpack.encode(["a", [[3, b"\xc3"], [2, b"\x07"]]]),
        msgpack.encode(["a", [[5, b"\x07"]]]),
        b"\xdc\x00\x01\xa1a",
        b"\x91\xd9\x01a",
        b"\x91\xa1a\x00",
    ],
)
def test_an_old_layout_must_be_canonical_and_have_no_unknown_field(data):
    with pytest.raises(ValueError, match="Grown"):
        decode(data, Grown)


def test_a_value_encodes_as_it_was_stored_unless_a_later_field_is_set(monkeypatch):
    assert as_stored(Grown("a")) == msgpack.encode(["a"])
    assert as_stored(Grown("a", 0, is_marked=True)) == msgpack.encode(["a", [[2, b"\x00"], [3, b"\xc3"]]])
    monkeypatch.setitem(LAYOUTS, "Grown", Layout(1, {2: "limit"}))
    assert as_stored(Grown("a", is_marked=True)) == encode(Grown("a", is_marked=True))


def test_a_stored_proposal_of_a_receiver_keeps_its_wallet_and_hides_no_field():
    def statement(*tail):
        member = ["viewer", "till", bytes(32), bytes(32), [], "", "", None, *tail]
        return Statement(bytes(32), msgpack.encode([1, 7, [[member], [], [], []]]), bytes(64))

    wallet = (500, msgpack.encode(["channels", bytes(32)]))
    assert read_statement(statement()).edits.added[0].receives_for is None
    assert read_statement(statement([wallet])).edits.added[0].receives_for == ("channels", bytes(32))
    with pytest.raises(ValueError, match="proposal"):
        read_statement(statement([wallet, (501, b"\x01")]))

"""A struct grows by a tail: an unknown even field is refused, and an unknown odd one is kept byte for byte."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Annotated

import pytest
from msgspec import Meta, Struct, msgpack
from msgspec.structs import replace
from worlds.tails import EVEN, ODD, with_tail
from worlds.world import TestIdentity

from cluster.protocol.messages.codec import BadMessage, MessageSigner, decode, encode, open_inner
from cluster.protocol.messages.kinds import NO_ID, Final, Gone, Kind
from cluster.protocol.messages.members import Members
from cluster.protocol.messages.tails import (
    MAX_TAIL_BYTES,
    Extensible,
    Field,
    UnknownField,
    bound_id,
    encode_known,
    named_fields,
)
from cluster.protocol.messages.unsigned import UNSIGNED, Carried, read_unsigned

ALICE = TestIdentity("alice")


class Leaf(Extensible, frozen=True, tag="leaf"):
    number: int = 0


class LongLeaf(Leaf, frozen=True, tag="long"):
    more: tuple[int, ...] = ()


class Branch(Struct, frozen=True):
    leaves: dict[str, tuple[Leaf | None, ...]]


class Tree(Extensible, frozen=True):
    branch: Branch


HINT = Field(1, "Leaf", "hint", str)
LIMIT = Field(2, "Leaf", "limit", Annotated[int, Meta(le=100)])
TABLE = (HINT, LIMIT)


def tree(tail=()):
    return Tree(Branch({"a": (Leaf(7, ext=tail), None)}))


def gone():
    return MessageSigner(ALICE, NO_ID, bytes(16)).send(Kind.GONE, NO_ID, Gone("x"), expires_at_ms=1)


def test_an_empty_tail_is_left_out_at_every_depth():
    assert encode(tree()) == msgpack.encode([{"leaves": {"a": [["leaf", 7], None]}}])
    assert encode(LongLeaf()) == msgpack.encode(["long", 0, []])
    assert decode(encode(tree()), Tree) == tree()


@pytest.mark.parametrize(("inner", "outer"), [([[]], []), ([], [[]])])
def test_a_written_empty_tail_is_not_canonical(inner, outer):
    with pytest.raises(ValueError, match="canonical"):
        decode(msgpack.encode([{"leaves": {"a": [["leaf", 7, *inner]]}}, *outer]), Tree)


def test_an_unknown_odd_field_is_kept_at_every_depth():
    data = msgpack.encode([{"leaves": {"a": [["leaf", 7, ODD]]}}, ODD])
    assert encode(decode(data, Tree)) == data


def test_an_unknown_even_field_is_refused_at_every_depth():
    for value in (tree(EVEN), replace(tree(), ext=EVEN)):
        with pytest.raises(UnknownField, match="upgrade"):
            decode(encode(value), Tree)


def test_an_even_number_is_known_only_in_its_own_struct():
    tail = LIMIT.put(Leaf(), 5, [9]).ext
    assert decode(encode(tree(tail)), Tree, TABLE) == tree(tail)
    assert LIMIT.get(decode(encode(LongLeaf(ext=tail)), LongLeaf, TABLE)) == 5
    with pytest.raises(UnknownField):
        decode(encode(replace(tree(), ext=tail)), Tree, TABLE)


@pytest.mark.parametrize(
    "tail",
    [
        ((3, b""), (1, b"")),
        ((1, b""), (1, b"")),
        ((-1, b""),),
        ((65_537, b""),),
        ((1, bytes(MAX_TAIL_BYTES)),),
        ((1, bytes(130)), (3, bytes(130))),
        tuple((2 * n + 1, b"") for n in range(17)),
    ],
)
def test_a_tail_is_bounded_and_ascends(tail):
    with pytest.raises(ValueError, match=r"Tree|Leaf"):
        decode(encode(tree(tail)), Tree)
    with pytest.raises(BadMessage) as caught:
        open_inner(with_tail(gone(), tail, ALICE), Kind.GONE)
    assert caught.value.code == "letter-form"


@pytest.mark.parametrize("data", [b"", b"\xc1", b"\xcc\x05", b"\x65", b"\xa1\xff", b"\x05\x05"])
def test_a_malformed_known_field_is_refused_if_even_and_absent_if_odd(data):
    with pytest.raises(ValueError, match="malformed"):
        decode(encode(Leaf(ext=((2, data),))), Leaf, TABLE)
    assert HINT.get(decode(encode(Leaf(ext=((1, data),))), Leaf, TABLE)) is None


def test_fields_are_put_in_order_beside_unknown_ones():
    leaf = HINT.put(LIMIT.put(Leaf(ext=ODD), 0, [9]), "soon", [9, 10])
    assert leaf.ext == ((1, b"\xa4soon"), (2, b"\0"), *ODD)
    assert (HINT.get(leaf), LIMIT.get(leaf), HINT.get(Leaf())) == ("soon", 0, None)
    assert named_fields(leaf) == {"number": 0}


@pytest.mark.parametrize(
    ("field", "value", "content"), [(HINT, Leaf(), "x" * 256), (LIMIT, Leaf(), 101), (HINT, tree(), "")]
)
def test_no_field_is_put_that_a_reader_would_refuse(field, value, content):
    with pytest.raises(ValueError, match="does not fit"):
        field.put(value, content, [9])


@pytest.mark.parametrize("readers", [[], [0], [9, 8]])
def test_no_field_is_put_unless_every_reader_is_known_to_read_tails(readers):
    assert HINT.put(Leaf(), "soon", readers) == Leaf()
    with pytest.raises(ValueError, match="upgrade"):
        LIMIT.put(Leaf(), 5, readers)


def test_the_product_writes_a_tail_only_through_its_field():
    root = Path(__file__).parents[4]
    sources = (file for package in ("assent", "cluster") for file in (root / package).rglob("*.py"))
    assert [file.name for file in sources if re.search(r"\bext=", file.read_text())] == ["tails.py"]


def test_a_message_keeps_an_odd_field_and_names_the_upgrade_for_an_even_one():
    assert open_inner(with_tail(gone(), ODD, ALICE), Kind.GONE).body.ext == ODD
    for tail, code in ((EVEN, "letter-version"), ((), "letter-form")):
        with pytest.raises(BadMessage) as caught:
            open_inner(with_tail(gone(), tail, ALICE), Kind.GONE)
        assert caught.value.code == code


def test_a_machine_signs_no_odd_field_that_it_does_not_know():
    final = Final(((bytes(64),),), (0,), b"tx")
    signer = MessageSigner(ALICE, NO_ID, bytes(16))
    signed = signer.send(Kind.FINAL, NO_ID, replace(final, ext=ODD), expires_at_ms=1)
    assert open_inner(signed, Kind.FINAL).body == final
    known = HINT.put(Leaf(), "soon", [9]).ext
    assert encode_known(tree(known + ODD), TABLE) == encode(tree(known))


def test_an_unsigned_request_follows_the_same_rule():
    odd, even = (Carried(Members((), (), (), False, ext=tail)) for tail in (ODD, EVEN))
    assert read_unsigned(encode(odd), UNSIGNED) == odd
    assert read_unsigned(encode(even), UNSIGNED) is None


def test_only_even_fields_change_an_id():
    assert bound_id(NO_ID, ()) == bound_id(NO_ID, ODD) == NO_ID
    assert bound_id(NO_ID, EVEN + ODD) == bound_id(NO_ID, EVEN)
    tails = ((), ((2, b""),), ((4, b""),), ((2, b"a"),), ((2, b""), (4, b"")))
    assert len({bound_id(plain, tail) for plain in (NO_ID, b"\1" * 32) for tail in tails}) == 10

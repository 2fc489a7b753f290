# tier: quick
"""A request's note carries a text, payees' names and an origin, and none can pose as another."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from cluster.protocol.requests.notes import RequestNote, read_note, write_note

PIECES = st.sampled_from(["|", " | ", "\\", " ", "\n", "0: ", "12: ", "from: ", "+2 more", "…", "a", "é"])


def texts(pieces):
    return st.lists(PIECES | st.text(max_size=3), max_size=pieces).map("".join)


def test_the_form_is_readable_as_plain_text():
    assert write_note("March", {2: "Ben", 0: "Acme"}, "phone") == "March | 0: Acme | 2: Ben | from: phone"
    assert write_note("a|b", {1: ""}, "") == r"a\|b"
    assert write_note("", {}, "phone") == "from: phone"
    assert write_note("", {}, "") == ""


@given(texts(6), st.dictionaries(st.integers(0, 999), texts(4), max_size=4), texts(3))
@example("from: phone", {}, "")
@example("0: Acme", {}, "")
@example("+2 more", {}, "")
@example("\\0: Acme", {0: "a | 1: b", 1: "c\\"}, "d ")
def test_what_fits_is_read_back_exactly(note, names, origin):
    named = {index: name for index, name in names.items() if name}
    assert read_note(write_note(note, names, origin)) == RequestNote(note, named, origin)


@given(
    texts(6),
    st.integers(0, 300),
    st.dictionaries(st.integers(0, 999), texts(20).filter(bool), max_size=40),
    texts(3),
)
@example("\\", 300, {}, "")
@example("\\", 300, {}, "ab")
@example("\\", 300, {0: "a"}, "abc")
def test_a_long_note_keeps_its_origin_and_counts_the_names_left_out(start, times, names, origin):
    note = start * times
    written = write_note(note, names, origin)
    read = read_note(written)
    assert len(written) <= 500
    assert read.origin == origin
    assert read.names.items() <= names.items() and len(read.names) + read.more == len(names)
    assert read.text == note or (read.text.endswith("…") and note.startswith(read.text[:-1]))


def test_a_batch_names_as_many_payees_as_fit():
    written = write_note("wages", {index: f"worker {index}" for index in range(1000)}, "phone")
    assert written.endswith("| 29: worker 29 | +970 more | from: phone") and len(written) > 485


@pytest.mark.parametrize(
    "note", ["a | b", r"C:\bills", "0: a | 0: b", "from: a | 0: b", "x | 01: a", "x | from: a | from: b", "|"]
)
def test_a_note_in_another_form_is_all_text(note):
    assert read_note(note) == RequestNote(note)


def test_a_lone_surrogate_does_not_spoil_the_request():
    assert write_note("caf\udce9", {}, "") == "caf?"


@pytest.mark.parametrize(("names", "origin"), [({-1: "a"}, ""), ({}, "x" * 201)])
def test_what_could_not_be_read_back_is_refused(names, origin):
    with pytest.raises(ValueError, match="note"):
        write_note("", names, origin)

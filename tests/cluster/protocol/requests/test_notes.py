# tier: quick
"""A request's note carries a text and an origin, and neither can pose as the other. Names travel beside it."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from assent._client.payments.driving.request_notes import fitted_names
from assent_migrations.note_names import split_names
from cluster.protocol.messages.spending.payee_facts import ClaimedName
from cluster.protocol.messages.spending.signing import MAX_PSBT_BYTES
from cluster.protocol.requests.notes import RequestNote, read_note, write_note
from cluster.protocol.requests.subject import names_fit

PIECES = st.sampled_from(["|", " | ", "\\", " ", "\n", "0: ", "from: ", "…", "a", "é"])


def texts(pieces):
    return st.lists(PIECES | st.text(max_size=3), max_size=pieces).map("".join)


def test_the_form_is_readable_as_plain_text():
    assert write_note("March", "phone") == "March | from: phone"
    assert write_note("a|b", "") == r"a\|b"
    assert write_note("", "phone") == "from: phone"
    assert write_note("", "") == ""


@given(texts(6), texts(3))
@example("from: phone", "")
@example("\\from: phone", "d ")
def test_what_fits_is_read_back_exactly(note, origin):
    assert read_note(write_note(note, origin)) == RequestNote(note, origin)


@given(texts(6), st.integers(0, 300), texts(3))
@example("\\", 300, "")
@example("\\", 300, "ab")
@example("\\", 300, "abc")
def test_a_long_note_keeps_its_origin(start, times, origin):
    note = start * times
    written = write_note(note, origin)
    read = read_note(written)
    assert len(written) <= 500
    assert read.origin == origin
    assert read.text == note or (read.text.endswith("…") and note.startswith(read.text[:-1]))


@pytest.mark.parametrize("note", ["a | b", r"C:\bills", "from: a | 0: b", "x | from: a | from: b", "|"])
def test_a_note_in_another_form_is_all_text(note):
    assert read_note(note) == RequestNote(note)


def test_a_lone_surrogate_does_not_spoil_the_request():
    assert write_note("caf\udce9", "") == "caf?"


def test_an_origin_that_could_not_be_read_back_is_refused():
    with pytest.raises(ValueError, match="note"):
        write_note("", "x" * 201)


def test_the_longest_names_of_a_thousand_payees_stay_whole():
    names = [ClaimedName(index, f"{index:x<255}") for index in range(1_000)]
    assert fitted_names(names, bytes(100_000)) == tuple(names)


def test_only_beside_the_largest_psbt_are_long_names_shortened():
    psbt, names = bytes(MAX_PSBT_BYTES - 100), [ClaimedName(0, "Ben"), ClaimedName(1, "x" * 255)]
    short, long = fitted = fitted_names(names, psbt)
    assert names_fit(fitted, psbt) and short == names[0]
    assert long.name.endswith("x…") and len(long.name) > 70
    assert fitted_names(names, bytes(MAX_PSBT_BYTES)) == ()


@pytest.mark.parametrize(
    ("stored", "text", "origin", "names"),
    [
        ("March | 0: Acme | 2: B\\|n | +3 more | from: phone", "March", "phone", {0: "Acme", 2: "B|n"}),
        ("0: Acme", "", "", {0: "Acme"}),
        ("\\2026: taxes | 1: Ben", "2026: taxes", "", {1: "Ben"}),
        ("\\from: a | from: b", "from: a", "b", {}),
        ("from: phone", "", "phone", {}),
        ("a | b", "a | b", "", {}),
    ],
)
def test_the_names_in_a_note_of_an_earlier_release_are_still_read(stored, text, origin, names):
    note, named = split_names(stored)
    assert (read_note(note), named) == (RequestNote(text, origin), names)

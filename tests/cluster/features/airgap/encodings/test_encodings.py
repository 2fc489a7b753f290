"""The encodings of a bundle, and the collector that decodes all of them."""

import base64
import random
import textwrap
import tracemalloc
import zlib
from contextlib import suppress

import pytest
from segno import consts
from worlds.carrier import bundle_of
from worlds.codes import has_code

from cluster.errors import UsageError
from cluster.features.airgap.encodings import armour, bbqr, bytewords, qr, ur
from cluster.features.airgap.encodings.collector import Collector, Progress
from cluster.features.airgap.encodings.limits import MAGIC, MAX_BYTES, Damaged, Mixed, TooLarge, TooManyFrames
from cluster.features.airgap.encodings.series import FORMS, series

BUNDLE, OTHER = bundle_of(900), bundle_of(900, 1)


def frames(form, data=BUNDLE, version=9):
    one = series(data, form, version)
    return [one.frame(at) for at in range(one.count)]


def text_of(form):
    return armour.write(BUNDLE) if form == "text" else "\n".join(frames(form))


def collected(*brought):
    collector = Collector()
    for one in brought:
        collector.add(one)
    return collector.bundle()


def test_the_capacities_are_those_of_the_library_that_draws():
    for version in range(1, 41):
        bits = consts.SYMBOL_CAPACITY[version][consts.ERROR_LEVEL_L]
        bits -= 13 if version < 10 else 15 if version < 27 else 17
        assert qr.capacity(version) == bits * 2 // 11


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("version", [5, 11, 27])
def test_frames_fit_and_come_back_in_any_order_and_repeated(form, version):
    for size in (*range(13, 200, 3), 255, 256, 1020, 1021, 1325, 1326, 5000):
        made = frames(form, bundle_of(size), version) * 2
        random.Random(size).shuffle(made)
        assert max(map(len, made)) <= qr.capacity(version)
        assert collected(*made) == bundle_of(size)


def test_what_twelve_frames_hold():
    assert [len(bbqr.frames(bundle_of(size))) for size in (15_900, 15_901)] == [12, 13]


def test_the_last_frame_of_the_longest_ur_series_fits():
    assert len(ur.Writer(bundle_of(1295 * 1023 - 5)).frame(2**32 - 2)) <= qr.capacity(27)


def test_mixed_parts_alone_are_enough():
    assert collected(*map(ur.Writer(BUNDLE, 5).frame, range(100, 160))) == BUNDLE


@pytest.mark.parametrize("form", FORMS)
def test_progress_counts_what_is_new_and_survives_a_refusal(form):
    collector, made = Collector(), frames(form)
    assert collector.add("a poster on the wall") == Progress(0, 0)
    assert collector.add(made[1]) == collector.add(made[1]) == Progress(1, len(made))
    with pytest.raises(Mixed):
        collector.add(frames(form, OTHER)[1])
    with pytest.raises(
        UsageError, match=f"only 1 of {len(made)} frames", check=has_code("bundle-incomplete")
    ):
        collector.bundle()
    assert collector.add(" ".join(made)).is_complete
    assert collector.bundle() == BUNDLE


def wrapped(text):
    return "\n".join(textwrap.fill(line, 60, break_on_hyphens=False) for line in text.splitlines())


@pytest.mark.parametrize("form", ["text", *FORMS])
@pytest.mark.parametrize(
    "sent",
    [
        lambda text: f"Here it is:\n{text}\nThanks",
        lambda text: text.replace("\n", "\r\n"),
        lambda text: text.replace("\n", " "),
        lambda text: text.replace("--", "—").replace("A", "A\u200b"),
        lambda text: textwrap.indent(wrapped(text), "> > "),
        lambda text: f"{text}\n{text}",
    ],
)
def test_a_text_survives_mail_and_chat(form, sent):
    assert collected(sent(text_of(form))) == BUNDLE


def part(cbor, numbers="1-2"):
    return f"UR:BYTES/{numbers}/{bytewords.write(bytes.fromhex(cbor))}"


def deflated(body):
    return "B$ZB0100" + base64.b32encode(body).decode().rstrip("=")


@pytest.mark.parametrize(
    ("error", "brought"),
    [
        (Mixed, [BUNDLE, OTHER]),
        (Mixed, [armour.write(BUNDLE) + armour.write(OTHER)]),
        (Mixed, [BUNDLE, frames("ur")[0]]),
        (Mixed, [frames("ur")[0], BUNDLE]),
        (Mixed, [frames("ur")[0], frames("bbqr")[1]]),
        (Mixed, [frames("ur")[0], frames("ur", OTHER)[1]]),
        (Mixed, ["B$HB0300AA", "B$HB0201AA"]),
        (Mixed, ["B$HB0300AA", "B$HB0301AABB"]),
        (Mixed, [part("85010202004100"), part("85010202004101")]),
        (Damaged, ["B$HB0000AA"]),
        (Damaged, ["B$XB0100AA"]),
        (Damaged, ["B$2B0200AA"]),
        (Damaged, [deflated(zlib.compress(BUNDLE, wbits=-10)[:-1])]),
        (Damaged, [deflated(zlib.compress(BUNDLE, wbits=-10) + b"x")]),
        (Damaged, [armour.write(BUNDLE)[:-40]]),
        (Damaged, [armour.write(BUNDLE)[40:]]),
        (Damaged, [part("85000202004100", "0-2")]),
        (Damaged, [part("850102020040")]),
        (Damaged, [part("85010202004141"), part("85020202004100", "2-2")]),
        (TooLarge, [part("85011affffffff02004100")]),
        (TooLarge, [MAGIC + bytes(MAX_BYTES)]),
        (UsageError, ["ur:crypto-psbt/aeaeaeae"]),
        (UsageError, frames("bbqr", b"psbt\xff")),
        (UsageError, [b"\xff\x00"]),
    ],
)
def test_refusals(error, brought):
    with pytest.raises(error):
        collected(*brought)


@pytest.mark.parametrize("form", ["text", *FORMS])
def test_a_changed_character_is_refused_or_harmless_where_the_form_has_a_checksum(form):
    text, dice = text_of(form), random.Random(0)
    for at in (*range(40), *dice.sample(range(len(text)), 160)):
        with suppress(UsageError):
            data = collected(text[:at] + dice.choice(["", *"AZ09/-é\0"]) + text[at + 1 :])
            assert data == BUNDLE or form == "bbqr"


def test_a_zip_bomb_is_not_unpacked():
    assert len(collected(*bbqr.frames(MAGIC.ljust(MAX_BYTES)))) == MAX_BYTES
    bomb = bbqr.frames(MAGIC.ljust(6 * MAX_BYTES))
    tracemalloc.start()
    try:
        with pytest.raises(TooLarge):
            collected(*bomb)
        assert tracemalloc.get_traced_memory()[1] < 3 * MAX_BYTES
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("form", FORMS)
def test_too_many_frames(form):
    with pytest.raises(TooManyFrames):
        series(bundle_of(120_000), form, 5)

# tier: all
"""Interoperability: zbar, Chromium and npm libraries decode our frames, and we decode those of the libraries."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from handset.browser import PACKAGES, missing
from worlds.carrier import bundle_of
from worlds.pixels import picture, saved, zbar

from cluster.features.airgap.encodings import bbqr, qr, ur
from cluster.features.airgap.encodings.collector import Collector
from cluster.features.airgap.encodings.page import page
from cluster.features.airgap.encodings.series import FORMS, series

PEERS = PACKAGES.with_name("qr")


def read(text):
    collector = Collector()
    collector.add(text)
    return collector.bundle()


def node(script, *words, given=None):
    command = ["node", Path(__file__).with_name(script), *words]
    return json.loads(subprocess.check_output(command, input=json.dumps(given), text=True))


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("version", [11, 18, 27])
def test_zbar_reads_the_pixels_at_three_sizes(form, version, tmp_path):
    bundle = bundle_of(qr.capacity(version) * 3 // 4)
    one = series(bundle, form, version)
    codes = [qr.modules(one.frame(at), version) for at in range(one.count)]
    for scale in (2, 3, 5):
        assert read(zbar(saved(tmp_path, [picture(rows, scale) for rows in codes]))) == bundle


@pytest.mark.skipif(not (PEERS / "ready").exists(), reason="tests/peers/qr/build was not run")
def test_both_forms_agree_both_ways_with_independent_libraries():
    cases = []
    for data, version in ((bundle_of(20), 27), (bundle_of(1500), 5), (bundle_of(300) * 30, 27)):
        writer = ur.Writer(data, version)
        skipped = writer.count // 2  # so that mixed parts are needed
        cases.append(
            {
                "hex": data.hex(),
                "bbqr": bbqr.frames(data, version)[::-1],
                "ur": [writer.frame(skipped + at) for at in range(3 * writer.count)],
                "skipped": skipped,
                "fragment": (qr.capacity(version) - 85) // 2,
            }
        )
    answers = node("peers.mjs", PEERS, given=cases)
    for ours, theirs in zip(cases, answers, strict=True):
        assert theirs["read"] == [ours["hex"]] * 2
        assert theirs["ur"] == [frame.lower() for frame in ours["ur"]]
        for frames in (theirs["ur"], *theirs["bbqr"]):
            assert read("\n".join(frames)).hex() == ours["hex"]
    assert {case["bbqr"][0][2] for case in cases} == set("2Z")
    assert {frames[0][2] for frames in answers[-1]["bbqr"]} == set("H2Z")


@pytest.mark.skipif(bool(missing()), reason=missing())
def test_zbar_reads_the_page_in_chromium(tmp_path):
    bundle, file = bundle_of(700), tmp_path / "page.html"
    file.write_text(page(bundle, "<b>.bundle"), encoding="utf-8")
    assert node(
        "page.mjs", PACKAGES, os.environ.get("ASSENT_CHROMIUM") or shutil.which("chromium"), tmp_path
    ) == {
        "faults": [],
        "loaded": [file.as_uri()],
        "places": ["Frame 2 of 3", "Frame 2 of 3", "Frame 3 of 3"],
        "title": "<b>.bundle, 700 bytes",
    }
    for form, beginning in (("BBQr", "B$"), ("UR", "UR:")):
        for size in ("Fine", "Medium", "Coarse"):
            text = zbar(tmp_path.glob(f"{form}-{size}-*.png"))
            assert text.startswith(beginning) and read(text) == bundle

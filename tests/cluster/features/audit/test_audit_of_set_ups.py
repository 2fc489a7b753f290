"""The databases of the ready set-ups and of earlier releases pass an audit."""

from __future__ import annotations

from pathlib import Path

import pytest
from stored.archives import releases, unpack
from worlds.audited_worlds import audit_of
from worlds.audits import audited
from worlds.bereft import BereftWorld


@pytest.mark.parametrize("set_up", ["solo", "tiers", "couple", "shop", "company"])
def test_a_ready_set_up_passes_after_a_payment_and_a_rescue(set_up: str) -> None:
    world = BereftWorld(set_up, phone="phone")
    world.restart("spare")
    world.settle(6_000)
    assert world.is_signed(world.request_everything())
    assert world.is_rescued()
    report = audit_of(world, databases_only=True)
    assert report.proven and report.results[3].checked >= 2 * world.t, report.lines


def test_an_air_gapped_signer_passes_and_may_be_absent() -> None:
    world = BereftWorld("solo", air_gapped=True)
    world.lose_and_suspend("phone")
    assert world.is_signed(world.request_everything())
    report = audit_of(world, databases_only=True)
    assert report.proven, report.lines
    report = audit_of(world, databases_only=True, spare=None)
    assert not (report.proven or report.violated or report.gaps_beyond(["spare"])), report.lines


@pytest.mark.parametrize("archive", releases("release-{}.tar.gz"))
def test_what_an_earlier_release_stored_passes(
    archive: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    databases = map(str, unpack(archive, tmp_path).rglob("records.sqlite3"))
    code, outcomes, said = audited(["--databases-only", *databases], capsys)
    assert (code, set(outcomes.values())) == (0, {"holds"}), said

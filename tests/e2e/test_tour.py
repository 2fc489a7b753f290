"""Run every command of the manual set-up with the installed wheel, and then use the cluster."""

from __future__ import annotations

import re
import stat
from pathlib import Path

import pytest
from e2e.tour import REPOSITORY, Block, Ran, Tour, blocks, json_of

from cluster.protocol.wallets.backup import read_backup
from taproot import read_spend

# Each block of the page has its own timeout. On a busy machine all of them take longer than a test may.
pytestmark = pytest.mark.patient

PAGE = REPOSITORY / "docs/guides/start-and-join.md"
CONTINUED = Path(__file__).with_name("tour_continued.md")

START = next(block for block in blocks(PAGE) if "coordinator run" in block.text)


def start(tour: Tour, *names: str) -> None:
    """Restart the named background processes with the page's commands."""
    lines = [line for line in START.text.splitlines() if any(f"{name}.pid" in line for name in names)]
    tour.run(Block(START.line, "\n".join(lines), 0))


def test_the_manual_setup_works_as_described(binaries: Path, tmp_path: Path) -> None:
    tour = Tour(tmp_path, binaries=binaries)
    try:
        check_output([tour.run(block) for block in (*blocks(PAGE), *blocks(CONTINUED))])
        check_signed_files(tmp_path)
        check_privacy(tmp_path, tour.words)
        check_resuming(tour)
    finally:
        tour.stop()


def check_output(results: list[Ran]) -> None:
    """Assert that the commands print what the texts describe."""

    def output(command: str, occurrence: int = 0) -> str:
        ran = [ran for ran in results if command in ran.block.text][occurrence]
        return ran.out + ran.err

    first, second = re.findall(r"^bcrt1\w+$", output("assent address --new"), re.MULTILINE)
    assert first == second
    assert re.search(r"^0[12]0000000001[0-9a-f]+$", output("--tx"), re.MULTILINE)
    assert "(unverified)" in output("assent pending --datadir phone")
    assert "policy-destination" in output("theft.psbt")
    assert re.search(r"records unproven.*phone", output("assent status --datadir offline-new", 1))


def check_signed_files(home: Path) -> None:
    wallet = read_backup((home / "home.backup.json").read_bytes())[1].public
    assert read_spend((home / "rent.psbt").read_bytes(), wallet).sent_sats == 50_000
    for name, signed in {"rent": True, "car": True, "bread": True, "theft": False, "book": False}.items():
        path = home / f"{name}.signed.psbt"
        assert path.exists() is signed
        assert not signed or path.read_bytes().startswith(b"psbt\xff")


def check_privacy(home: Path, words: dict[str, str]) -> None:
    """Assert that no file has a seed phrase, no log has an address, amount or note, and permissions are private."""
    assert set(words) == {"home", "phone", "offline", "relay", "laptop"}
    for path in home.rglob("*"):
        if not path.is_file():
            continue
        data = path.read_bytes()
        assert not any(phrase.encode() in data for phrase in words.values()), path
        if path.suffix == ".log":
            assert b"bcrt1" not in data
            assert b"50000" not in data
            assert b"50_000" not in data
            assert b"rent for May" not in data
    for name in ("home", "relay", "laptop"):
        datadir = home / name / "regtest"
        assert stat.S_IMODE(datadir.stat().st_mode) == 0o700
        for file in ("seed.sealed", "records.sqlite3", "config.yaml"):
            assert stat.S_IMODE((datadir / file).stat().st_mode) == 0o600


def check_resuming(tour: Tour) -> None:
    """Assert that signing fails without a coordinator (7) or a quorum (6), and later resumes the same request."""
    start(tour, "home")
    sign = ("sign", "book.psbt", "--datadir", "laptop", "--passphrase-file", "pass", "--json")
    away = tour.assent(*sign, "--timeout", "2s")
    assert away.returncode == 7, away.stderr
    assert json_of(away)["error"]["exit_code"] == 7  # type: ignore[index]
    start(tour, "relay")
    alone = tour.assent(*sign, "--timeout", "8s")
    assert alone.returncode == 6, alone.stderr
    assert "asking again for the same request" in alone.stderr
    assert "cannot reach offline, phone" in alone.stderr
    start(tour, "phone")
    done = json_of(tour.assent(*sign, "--timeout", "30s"))
    assert done["state"] == "final"
    again = json_of(tour.assent(*sign, "--out", "again.psbt"))
    assert again["transaction"] == done["transaction"]
    assert json_of(tour.assent("status", "--json", "--datadir", "home"))["pending"] == 0


def test_the_wheel_contains_the_page(binaries: Path, tmp_path: Path) -> None:
    page = tmp_path / PAGE.name
    page.write_text(Tour(tmp_path, binaries=binaries).assent("pages", "start-and-join").stdout)
    followed = list(blocks(page))
    assert len(followed) > 5
    assert followed == list(blocks(PAGE))

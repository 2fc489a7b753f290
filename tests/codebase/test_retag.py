# tier: quick
"""A retagged wheel has the same machine code under a name that later Pythons load."""

import csv
import sys
from pathlib import Path
from zipfile import ZipFile

import pytest

from tools import retag
from tools.locked import install_lock

ROOT = Path(__file__).resolve().parents[2]


def test_a_retagged_wheel_keeps_its_code_and_uses_the_locked_cffi(tmp_path):
    wheel = tmp_path / "coincurve-21.0.0-cp313-cp313-linux_x86_64.whl"
    with ZipFile(wheel, "w") as archive:
        archive.mkdir("coincurve")
        archive.writestr("coincurve/_libsecp256k1.cpython-313-x86_64-linux-gnu.so", b"curve")
        archive.writestr("coincurve/_cffi_backend.cpython-313-x86_64-linux-gnu.so", b"bound to 3.13")
        archive.writestr("coincurve-21.0.0.dist-info/WHEEL", "Tag: cp313-cp313-linux_x86_64\n")
        archive.writestr("coincurve-21.0.0.dist-info/RECORD", "outdated")
    retagged = retag.retag(wheel)
    assert retagged.name == "coincurve-21.0.0-cp313-abi3-linux_x86_64.whl"
    with ZipFile(retagged) as archive:
        files = {name: archive.read(name) for name in archive.namelist()}
    assert {name: content for name, content in files.items() if name.endswith(".so")} == {
        "coincurve/_libsecp256k1.abi3.so": b"curve"
    }
    assert files["coincurve/_cffi_backend.py"].startswith(b"from _cffi_backend import")
    assert files["coincurve-21.0.0.dist-info/WHEEL"] == b"Tag: cp313-abi3-linux_x86_64\n"
    recorded = csv.reader(files["coincurve-21.0.0.dist-info/RECORD"].decode().splitlines())
    assert [row[0] for row in recorded] == list(files)


@pytest.mark.parametrize("pin", retag.PINS)
def test_only_locked_versions_are_retagged(pin):
    assert f"\n{pin} \\\n" in (ROOT / "requirements.lock").read_text()


def test_a_wheel_that_does_not_match_its_hash_is_not_retagged(tmp_path, monkeypatch, capfd):
    with ZipFile(tmp_path / "coincurve-21.0.0-py3-none-any.whl", "w") as archive:
        info = "coincurve-21.0.0.dist-info"
        archive.writestr(f"{info}/METADATA", "Metadata-Version: 2.1\nName: coincurve\nVersion: 21.0.0\n")
        archive.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\n")
    lock = tmp_path / "requirements.lock"
    lock.write_text(f"{retag.PINS[0]} \\\n    --hash=sha256:{'0' * 64}\n")
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(tmp_path))
    monkeypatch.setattr(retag, "PYTHON", (3, 12))  # so that every supported Python retags
    monkeypatch.setattr(retag, "retag", lambda wheel: pytest.fail(f"{wheel} was accepted"))
    with pytest.raises(SystemExit, match="cannot install"):
        install_lock(Path(sys.executable), lock)
    assert "DO NOT MATCH THE HASHES" in capfd.readouterr().err

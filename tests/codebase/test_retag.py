"""A retagged wheel has the same machine code under a name that later Pythons load."""

import csv
from pathlib import Path
from zipfile import ZipFile

import pytest

from tools import retag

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

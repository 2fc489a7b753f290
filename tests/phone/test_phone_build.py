"""Checks of the page's build that need no compiler."""

from __future__ import annotations

import re
import subprocess
import zipfile
from pathlib import Path

from in_pyodide.__main__ import Pyodide
from worlds.pairings import raises_code

from assent._device.phone.page_files import page_folder, publish_page
from cluster.errors import ConfigError
from phone.build.inputs import ROOT, fetched
from phone.build.page import OURS, _write_manifest
from phone.build.wheel import _built, wheel


def used(pattern: str) -> set[str]:
    files = [file for package in OURS for file in (ROOT / package).rglob("*.py")]
    return {name for file in files for name in re.findall(pattern, file.read_text(encoding="utf-8"))}


def test_the_stand_in_has_all_that_is_asked_of_wally() -> None:
    text = (ROOT / "phone/standins/wallycore.py").read_text(encoding="utf-8")
    assert set() < used(r"\bwallycore\.(\w+)") <= set(re.findall(r"^(?:def )?(\w+)", text, re.MULTILINE))


def test_no_call_of_wally_needs_the_tables_that_the_build_removes() -> None:
    text = (ROOT / "phone/standins/wallycore.py").read_text(encoding="utf-8")
    called = set(re.findall(r"^def ([a-z]\w+)", text, re.MULTILINE))
    harmless = (
        r"(tx|psbt)_(get_\w+|output_get_\w+|from_bytes|to_bytes|extract|signing_cache_enable)|addr\w+|base\w+"
    )
    others = {name for name in called if not re.fullmatch(harmless, name)}
    assert others == {"map_from_dict", "hash160", "ec_public_key_from_private_key"}


def test_the_library_exports_all_that_is_asked_of_it() -> None:
    exports = (ROOT / "phone/native/exports.txt").read_text(encoding="ascii").split()
    assert set() < used(r"\blib\.(secp256k1_\w+)") <= set(exports)


def test_nothing_reads_the_annotations_of_functions_which_the_page_lacks() -> None:
    assert used(r"singledispatch|inspect\.signature|__annotations__|get_annotations") == set()
    assert used(r"get_type_hints\((\w+)") == {"request_type"}  # a class


def test_a_wheel_has_the_page_and_takes_no_altered_one(tmp_path: Path) -> None:
    page = tmp_path / "page"
    page.mkdir()
    (page / "index.html").write_text("x" * 5_000)
    (page / "sw.js").write_text('"RELEASE"')
    release = _write_manifest(page)
    with zipfile.ZipFile(wheel(page, tmp_path / "dist")) as made:
        made.extractall(tmp_path / "installed")
    assert publish_page(page_folder(tmp_path / "installed"), tmp_path / "host") == (release, 4)
    (page / "index.html").write_text("y")
    with raises_code(ConfigError, "phone-app-damaged"):
        wheel(page, tmp_path / "dist")


def test_a_wheel_is_built_without_the_page_too(tmp_path: Path) -> None:
    with zipfile.ZipFile(_built("wheel", ROOT, tmp_path)) as made:
        assert not [name for name in made.namelist() if name.startswith("assent/shipped/phone")]


START = """
import os, sys
compiled = []
sys.addaudithook(lambda event, given: event == "compile" and compiled.append(str(given[0])))
import cluster.features.phone.device.browser
count = lambda: sum("def __create_fn__" in source for source in compiled)
print("dataclasses compiled:", count())
print("files kept:", [path for path in ("/assent.zip", "/lib/python314.zip", "/assent/tzdata") if os.path.exists(path)])
import dataclasses
print(dataclasses.make_dataclass("Late", ["field"])(1), count())
"""


def test_the_built_page_starts_without_compiling_or_keeping_what_it_need_not(host, tmp_path: Path) -> None:
    (tmp_path / "start.py").write_text(START)
    pyodide = Pyodide(fetched(), tmp_path, tmp_path)
    with zipfile.ZipFile(pyodide.inputs.npm / "pyodide" / "python_stdlib.zip") as library:
        library.extract("pkgutil.py", tmp_path)  # for `runpy`
    command = pyodide.command("start", is_packed=True)
    said = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    assert said.splitlines() == ["dataclasses compiled: 0", "files kept: []", "Late(field=1) 1"]

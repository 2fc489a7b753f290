# tier: quick
"""The build of the Android app's copy of the page."""

from __future__ import annotations

import hashlib
import json
import re
from pathlib import Path

import pytest
from handset.standin import PAGE

from phone.build.shell import OVERLAY, carried

REPLACED = sorted(
    path.relative_to(OVERLAY).as_posix() for path in OVERLAY.rglob("*.mjs") if path.name != "shell.mjs"
)


def exported(file: Path) -> set[str]:
    source = file.read_text(encoding="utf-8")
    return set(re.findall(r"^export (?:(?:async )?(?:const|function) )?(\w+)", source, re.MULTILINE))


@pytest.mark.parametrize("name", REPLACED)
def test_a_module_offers_the_same_as_the_one_that_it_replaces(name: str) -> None:
    assert set() < exported(PAGE / name) == exported(OVERLAY / name)


def test_the_app_carries_its_own_modules_and_lists_exactly_its_files(tmp_path: Path) -> None:
    page, www = tmp_path / "page", tmp_path / "android" / "www"
    page.mkdir()
    for name in ("sw.js", "files.json", "main.mjs", "main.mjs.gz", "passkey.mjs"):
        (page / name).write_text("of the page")
    release = carried(page, www)
    listed = json.loads((www / "files.json").read_bytes())
    files = {path.relative_to(www).as_posix() for path in www.rglob("*") if path.is_file()}
    assert set(listed) == files - {"files.json"} == {"main.mjs", "shell.mjs", *REPLACED}
    assert (
        listed["passkey.mjs"]["sha256"] == hashlib.sha256((OVERLAY / "passkey.mjs").read_bytes()).hexdigest()
    )
    assert release == hashlib.sha256((www / "files.json").read_bytes()).hexdigest()

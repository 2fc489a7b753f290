"""Makes sure that the code about to hold a key share is ours: nobody else may own our package names.

Assent is an application in an environment of its own, and its packages have plain names (`policy`, `curve`),
which other distributions use too. If one of them were installed beside us, `import policy` could load a
stranger's rules. The command asks `ownership_fault` before anything else, and refuses to run on an answer.
This finds mistakes and careless installs; it cannot stop someone who can already write into the environment.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterator
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import unquote, urlsplit

if TYPE_CHECKING:
    from importlib.resources.abc import Traversable

__all__ = ["DISTRIBUTION", "PACKAGES", "ownership_fault"]

DISTRIBUTION = "assent"
PACKAGES = ("curve", "frost", "musig2", "taproot", "chain", "policy", "cluster", "assent")

# A first segment only: `policy/…`, `policy.py`, `policy.cpython-311-….so`; not `boto/policy.py`.
_TOP_LEVEL = re.compile(rf'\n"?({"|".join(PACKAGES)})(?:/|\.)')


def ownership_fault() -> str | None:
    """One line saying who else owns a name of ours, or which package is foreign; None if all is well."""
    home = Path(__file__).resolve().parents[2]
    return _claimed_by_another() or _not_from_home(home) or _not_installed_here(home)


def _installed() -> Iterator[Traversable]:
    """What installers have left of each distribution on the path, in folders or in archives."""
    for entry in map(Path, sys.path):
        with suppress(OSError):
            yield from (one for one in _inside(entry) if one.name.lower().endswith(("dist-info", "egg-info")))


def _inside(entry: Path) -> Iterator[Traversable]:
    if not entry.is_file():
        return entry.iterdir()
    import zipfile

    try:
        return zipfile.Path(entry).iterdir()
    except zipfile.BadZipFile:
        return iter(())


def _text(info: Traversable, name: str) -> str:
    try:
        return (info / name).read_bytes().decode(errors="replace")
    except (OSError, KeyError):
        return ""


def _is_ours(info: Traversable) -> bool:
    return info.name.lower().rpartition(".")[0].partition("-")[0] == DISTRIBUTION


def _claimed_by_another() -> str | None:
    """Look for a distribution other than ours whose files would stand under one of our names."""
    for info in _installed():
        for package in _claims(info):
            said = _text(info, "METADATA") or _text(info, "PKG-INFO")
            fields = dict(reversed(re.findall(r"(?m)^(Name|Version): *(\S+)", said)))
            name = fields.get("Name", "a distribution without a name")
            if name.lower() == DISTRIBUTION:
                break  # by its metadata: an installer that was stopped leaves a folder of another name
            return (
                f"the package name '{package}' also belongs to the installed distribution {name} "
                f"{fields.get('Version')}: install Assent in an environment of its own, or remove {name}"
            )
    return None


def _claims(info: Traversable) -> list[str]:
    """Our names among the top-level names of a distribution, from its own list of files."""
    said = _text(info, "top_level.txt").split()
    files = _text(info, "RECORD") or _text(info, "installed-files.txt")
    return [package for package in PACKAGES if package in said] + _TOP_LEVEL.findall(f"\n{files}")


def _not_from_home(home: Path) -> str | None:
    """Look for a package of ours that this process loaded, or would load, from some other place."""
    for package in PACKAGES:
        loaded = sys.modules.get(package)
        spec = loaded.__spec__ if loaded is not None else find_spec(package)
        if spec is None or spec.origin is None:
            return f"the package '{package}' is missing from Assent in {home}: install it anew"
        if Path(spec.origin).resolve().parent != home / package:
            return f"the package '{package}' comes from {spec.origin}, not from Assent's own place {home}"
    return None


def _not_installed_here(home: Path) -> str | None:
    """Look whether the distribution called assent is this very code, and the only one."""
    ours = tuple(filter(_is_ours, _installed()))
    if not ours:
        return f"Assent in {home} runs without being installed: use the environment that `make env` creates"
    for place in map(_place, ours):
        if place != home:
            return f"the installed '{DISTRIBUTION}' is in {place}, and this code in {home}: keep only one"
    return None


def _place(info: Traversable) -> Path:
    """Where a distribution's packages are loaded from; an editable one names it in direct_url.json."""
    try:
        direct = json.loads(_text(info, "direct_url.json") or "{}")
        if direct.get("dir_info", {}).get("editable"):
            return Path(unquote(urlsplit(direct["url"]).path)).resolve()
    except (ValueError, KeyError, AttributeError):
        pass
    return Path(str(info)).parent.resolve()

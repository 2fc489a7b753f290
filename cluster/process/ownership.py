"""Checks that Assent's package names resolve to Assent's own code before a key share is loaded.

The packages have generic names (`policy`, `curve`) that other distributions use too. If one of those were
installed in the same environment, `import policy` could load foreign rules. The CLI calls `ownership_fault`
first and refuses to run if it reports a problem. This catches installation mistakes. It cannot stop an attacker
who can already write to the environment.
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

from cluster.io.presence import is_file

if TYPE_CHECKING:
    from importlib.resources.abc import Traversable

__all__ = ["DISTRIBUTION", "HOME", "PACKAGES", "ownership_fault"]

HOME = Path(__file__).resolve().parents[2]
"""The directory that contains Assent's packages."""

DISTRIBUTION = "assent"
PACKAGES = (
    "curve",
    "frost",
    "musig2",
    "taproot",
    "chain",
    "lightning",
    "policy",
    "cluster",
    "assent",
    "assent_migrations",
)

# Matches only a first path segment: `policy/…`, `policy.py` or `policy.cpython-311-….so`, but not
# `boto/policy.py`.
_TOP_LEVEL = re.compile(rf'\n"?({"|".join(PACKAGES)})(?:/|\.)')


def ownership_fault() -> str | None:
    """Return an error message if a package name such as `policy` could import code that is not Assent's, else None."""
    return _claimed_by_another() or _not_from_home(HOME) or _not_installed_here(HOME)


def _installed() -> Iterator[Traversable]:
    """Yield the metadata directory of each distribution on `sys.path`, including those in zip archives.

    The files are read directly, because `importlib.metadata` is slow to import.
    """
    for entry in map(Path, sys.path):
        with suppress(OSError):
            yield from (
                item for item in _inside(entry) if item.name.lower().endswith(("dist-info", "egg-info"))
            )


def _inside(entry: Path) -> Iterator[Traversable]:
    if not is_file(entry):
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
    """Return an error message if another distribution has files under one of our package names, or None."""
    for info in _installed():
        for package in _claims(info):
            metadata = _text(info, "METADATA") or _text(info, "PKG-INFO")
            fields = dict(reversed(re.findall(r"(?m)^(Name|Version): *(\S+)", metadata)))
            name = fields.get("Name", "(unnamed)")
            if name.lower() == DISTRIBUTION:
                break  # check the metadata, because an interrupted installer leaves a renamed directory
            return (
                f"the package name '{package}' also belongs to the installed distribution {name} "
                f"{fields.get('Version')}: install Assent in an environment of its own, or remove {name}"
            )
    return None


def _claims(info: Traversable) -> list[str]:
    """Return the Assent package names (such as `policy`) that the installed distribution `info` provides."""
    top_level = _text(info, "top_level.txt").split()
    files = _text(info, "RECORD") or _text(info, "installed-files.txt")
    return [package for package in PACKAGES if package in top_level] + _TOP_LEVEL.findall(f"\n{files}")


def _not_from_home(home: Path) -> str | None:
    """Return an error message if an Assent package is missing or resolves outside the directory `home`, else None."""
    for package in PACKAGES:
        loaded = sys.modules.get(package)
        spec = loaded.__spec__ if loaded is not None else find_spec(package)
        if spec is None or spec.origin is None:
            return f"the package '{package}' is missing from Assent in {home}; reinstall Assent"
        if Path(spec.origin).resolve().parent != home / package:
            return f"the package '{package}' comes from {spec.origin}, not from Assent's directory {home}"
    return None


def _not_installed_here(home: Path) -> str | None:
    """Return an error message unless Assent is installed in the directory `home` and nowhere else."""
    ours = tuple(filter(_is_ours, _installed()))
    if not ours:
        return f"Assent in {home} runs without being installed: use the environment that `make env` creates"
    for location in map(_package_root, ours):
        if location != home:
            return (
                f"the installed '{DISTRIBUTION}' is in {location}, but this code is in {home}; keep only one"
            )
    return None


def _package_root(info: Traversable) -> Path:
    """Return the directory of a distribution's packages. An editable install names it in direct_url.json."""
    try:
        direct = json.loads(_text(info, "direct_url.json") or "{}")
        if direct.get("dir_info", {}).get("editable"):
            return Path(unquote(urlsplit(direct["url"]).path)).resolve()
    except (ValueError, KeyError, AttributeError):
        pass
    return Path(str(info)).parent.resolve()

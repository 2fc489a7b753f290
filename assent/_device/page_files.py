"""Where the page for phones is, inside an installed program or built in a clone, and a copy of it for a web host."""

from __future__ import annotations

import hashlib
import json
import shutil
from pathlib import Path

from cluster.errors import ConfigError, StateError

__all__ = ["page_folder", "published"]

LIST, WORKER = "files.json", "sw.js"
"""Every file with its hash, and what holds the hash of that list: it goes last, so that it names only what is there."""


HOME = Path(__file__).resolve().parents[2]


def page_folder(home: Path = HOME) -> Path:
    """The folder with the page, below the program's own; ConfigError says how to get one."""
    for folder in (home / "assent" / "shipped" / "phone", home / "build" / "phone"):
        if (folder / "index.html").is_file():
            return folder
    raise ConfigError(
        "the page for phones is not here: install a release's wheel, which has it, or build it in a clone with "
        "`make phone`"
    )


def published(source: Path, folder: Path) -> tuple[str, int]:
    """Write the page there, beside an older release or into an empty folder; the release's hash, and how many files.

    Raises:
        ConfigError: a file is not the one that its release names.
        StateError: something else is there, or the disk refuses.
    """
    release = _checked(source)
    if folder.exists() and (not folder.is_dir() or (any(folder.iterdir()) and not (folder / LIST).is_file())):
        raise StateError(f"{folder}: something else is here: name a new folder, or that of an older page")
    files = sorted(path.relative_to(source) for path in source.rglob("*") if path.is_file())
    for name in sorted(files, key=lambda name: (name.name == WORKER, name.name == LIST)):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source / name, folder / name)
    return release, len(files)


def _checked(source: Path) -> str:
    """The hash that names the release, once every file is the one on its list."""
    try:
        listed = (source / LIST).read_bytes()
        for name, known in json.loads(listed).items():
            if hashlib.sha256((source / name).read_bytes()).hexdigest() != known["sha256"]:
                raise ConfigError(
                    f"{source / name}: was altered since the page was built: install or build it anew"
                )
        release = hashlib.sha256(listed).hexdigest()
        if release not in (source / WORKER).read_text(encoding="utf-8"):
            raise ConfigError(f"{source / WORKER}: belongs to another page: install or build it anew")
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise ConfigError(
            f"{source}: this page is not whole ({type(error).__name__}): install or build it anew"
        ) from None
    return release

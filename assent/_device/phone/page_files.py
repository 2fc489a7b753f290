"""Find the phone app's files, in an installed package or a built checkout, and export them for a web host."""

from __future__ import annotations

import hashlib
import json
import shutil
from pathlib import Path

from assent._device.shipped import HOME
from cluster.errors import ConfigError, StateError
from cluster.io.presence import exists, is_dir, is_file

__all__ = ["page_folder", "publish_page"]

LIST, WORKER = "files.json", "sw.js"
"""The file that lists the app's files with their hashes, and the service worker that pins that list's hash.

These two are copied last, so that they never refer to a file that is still missing.
"""


def page_folder(home: Path = HOME) -> Path:
    """Return the directory that holds the phone app. Raise ConfigError if it is not installed or built."""
    for folder in (home / "assent" / "shipped" / "phone", home / "build" / "phone"):
        if is_file(folder / "index.html"):
            return folder
    raise ConfigError(
        "the phone's web page is not installed here; see `assent pages install`, or run `make phone` in a checkout",
        code="phone-app-missing",
    )


def publish_page(source: Path, folder: Path) -> tuple[str, int]:
    """Copy the phone app into `folder`, and return the release's hash and the number of files.

    `folder` must be new, empty, or hold a published copy of the app.

    Raises:
        ConfigError: a source file does not match the release's list of hashes.
        StateError: `folder` holds something else.
    """
    release = _verify_release(source)
    if exists(folder) and (not is_dir(folder) or (any(folder.iterdir()) and not is_file(folder / LIST))):
        raise StateError(
            f"{folder} holds other files; choose a new directory, or one where the app is published",
            code="directory-not-empty",
        )
    files = sorted(path.relative_to(source) for path in source.rglob("*") if is_file(path))
    for name in sorted(files, key=lambda name: (name.name == WORKER, name.name == LIST)):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source / name, folder / name)
    return release, len(files)


def _verify_release(source: Path) -> str:
    """Verify every file against the list of hashes, and return the list's hash, which identifies the release."""
    try:
        listed = (source / LIST).read_bytes()
        for name, entry in json.loads(listed).items():
            if hashlib.sha256((source / name).read_bytes()).hexdigest() != entry["sha256"]:
                raise ConfigError(
                    f"{source / name} has changed since the phone app was built; reinstall or rebuild it",
                    code="phone-app-damaged",
                )
        release = hashlib.sha256(listed).hexdigest()
        if release not in (source / WORKER).read_text(encoding="utf-8"):
            raise ConfigError(
                f"{source / WORKER} is from another release of the phone app; reinstall or rebuild it",
                code="phone-app-damaged",
            )
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise ConfigError(
            f"the phone app in {source} is incomplete ({type(error).__name__}); reinstall or rebuild it",
            code="phone-app-damaged",
        ) from None
    return release

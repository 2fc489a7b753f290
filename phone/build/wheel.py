"""`python -m phone.build.wheel` builds Assent's wheel in dist/, with the built page inside.

It builds from the sdist in a temporary directory, because a page left in the checkout's package would hide
newer builds. The same sources and tools give the same bytes, in any folder and at any time.
"""

from __future__ import annotations

import shutil
import sys
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory

from assent._device.phone.page_files import publish_page
from cluster.errors import ClusterError
from phone.build.inputs import ROOT, BuildError, run

FILE_TIME = {"SOURCE_DATE_EPOCH": "1580601600"}
"""The time of every file in the wheel. It is hatchling's default, which a builder's environment could override."""


def wheel(page: Path, into: Path) -> Path:
    """Build the wheel in `into` and return its path. Raise ConfigError if the page does not match its hashes."""
    with TemporaryDirectory() as folder:
        work = Path(folder)
        with tarfile.open(_built("sdist", ROOT, work)) as members:
            members.extractall(work / "source", filter="data")
        [source] = (work / "source").iterdir()
        publish_page(page, source / "assent" / "shipped" / "phone")
        into.mkdir(parents=True, exist_ok=True)
        return Path(shutil.copy(_built("wheel", source, work), into))


def _built(kind: str, source: Path, work: Path) -> Path:
    command = (sys.executable, "-m", "hatchling", "build", "-t", kind, "-d", work / kind)
    run(*command, cwd=source, environment=FILE_TIME)
    [artifact] = (work / kind).iterdir()
    return artifact


if __name__ == "__main__":
    try:
        print(wheel(ROOT / "build" / "phone", ROOT / "dist"))
    except (BuildError, ClusterError) as error:
        sys.exit(f"wheel: {error}")

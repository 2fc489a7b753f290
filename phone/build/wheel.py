"""`python -m phone.build.wheel`: the program's wheel in dist/, with the built page inside.

It is built from the source archive in a folder of its own: a page left in the clone's package would hide newer ones.
"""

from __future__ import annotations

import shutil
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from assent._device.page_files import publish_page
from cluster.errors import ClusterError
from phone.build.inputs import ROOT, BuildError, run, unpack


def wheel(page: Path, into: Path) -> Path:
    """Build the wheel into a folder; ConfigError when the page is not what its release says."""
    with TemporaryDirectory() as folder:
        work = Path(folder)
        unpack(_built("sdist", ROOT, work), work / "source")
        [source] = (work / "source").iterdir()
        publish_page(page, source / "assent" / "shipped" / "phone")
        into.mkdir(parents=True, exist_ok=True)
        return Path(shutil.copy(_built("wheel", source, work), into))


def _built(kind: str, source: Path, work: Path) -> Path:
    run(sys.executable, "-m", "hatchling", "build", "-t", kind, "-d", work / kind, cwd=source)
    [made] = (work / kind).iterdir()
    return made


if __name__ == "__main__":
    try:
        print(wheel(ROOT / "build" / "phone", ROOT / "dist"))
    except (BuildError, ClusterError) as error:
        sys.exit(f"wheel: {error}")

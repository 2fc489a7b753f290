"""`python -m phone.build.shell` copies the built page into phone/shell/www for the native app."""

from __future__ import annotations

import shutil
from pathlib import Path

from phone.build.inputs import ROOT
from phone.build.page import LIST, SERVICE_WORKER, write_list

SHELL = ROOT / "phone" / "shell"


def carried(page: Path, to: Path) -> str:
    """Replace `to` with a copy of the page plus the app's own modules, and return its release hash."""
    shutil.rmtree(to, ignore_errors=True)
    shutil.copytree(page, to, ignore=shutil.ignore_patterns("*.gz", SERVICE_WORKER, LIST))
    shutil.copytree(SHELL / "page", to, dirs_exist_ok=True)
    return write_list(to, compress=False)


if __name__ == "__main__":
    print(f"{SHELL / 'www'}: release {carried(ROOT / 'build' / 'phone', SHELL / 'www')}")

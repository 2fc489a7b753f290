"""`python -m phone.build [FOLDER]` builds the phone's page in FOLDER (default: build/phone)."""

from __future__ import annotations

import sys
from pathlib import Path

from phone.build.inputs import ROOT, BuildError, fetched
from phone.build.library import library
from phone.build.page import build


def main() -> None:
    """Build the page, and print its release hash and download size."""
    page = Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / "build" / "phone"
    try:
        inputs = fetched()
        release = build(inputs, library(inputs), page)
    except BuildError as error:
        sys.exit(f"phone: {error}")
    files = [
        file for file in page.rglob("*") if file.is_file() and not file.with_name(f"{file.name}.gz").exists()
    ]
    size = sum(file.stat().st_size for file in files)
    print(f"{page}: release {release}, {size / 1e6:.1f} MB to download")


main()

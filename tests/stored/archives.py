"""Where the files of earlier releases are, and how a test module takes each of them."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import pytest

STORED = Path(os.environ.get("ASSENT_STORED") or Path(__file__).resolve().parents[3] / "shared" / "stored")


def releases(ending: str) -> list[Any]:
    """One pytest parameter per release; without any, the module is skipped, and under CI it fails."""
    files = sorted(STORED.glob(f"release-*{ending}"))
    if not files:
        reason = f"no release-*{ending} in {STORED}; ASSENT_STORED names another folder"
        if os.environ.get("CI"):
            pytest.fail(reason, pytrace=False)
        pytest.skip(reason, allow_module_level=True)
    return [pytest.param(file, id=file.name.removesuffix(ending)) for file in files]

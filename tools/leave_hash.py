"""Write the SHA-256 of `leave.py` into its guide (`make docs`)."""

from __future__ import annotations

import re
from pathlib import Path

from assent._client.backups.leaving_files import script_sha256

_GUIDE = Path(__file__).resolve().parents[1] / "docs" / "guides" / "leave-assent.md"


def page() -> str:
    """Return the guide with the present hash."""
    text, count = re.subn(
        r"[0-9a-f]{64}(?=  leave\.py\n)", script_sha256(), _GUIDE.read_text(encoding="utf-8")
    )
    if count != 1:
        raise ValueError(f"{_GUIDE} must show the output of `sha256sum leave.py` once")
    return text


if __name__ == "__main__":
    _GUIDE.write_text(page(), encoding="utf-8")

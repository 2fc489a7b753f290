"""The files with which a holder moves a wallet's coins without Assent."""

from __future__ import annotations

import hashlib
from pathlib import Path

from mnemonic import Mnemonic

__all__ = ["leaving_files", "script_sha256"]

# The script is data here. Importing it would put code that joins a key into an Assent process.
_FOLDER = Path(__file__).resolve().parents[2] / "standalone"


def leaving_files() -> dict[str, bytes]:
    """Return the script, its specification and BIP 39's word list, by the names that they need in one folder."""
    words = "".join(f"{word}\n" for word in Mnemonic("english").wordlist)
    return {
        "leave.py": (_FOLDER / "leave.py").read_bytes(),
        "SPEC.md": (_FOLDER / "SPEC.md").read_bytes(),
        "english.txt": words.encode("ascii"),
    }


def script_sha256() -> str:
    """Return the SHA-256 of `leave.py` in hex, as `sha256sum` prints it."""
    return hashlib.sha256((_FOLDER / "leave.py").read_bytes()).hexdigest()

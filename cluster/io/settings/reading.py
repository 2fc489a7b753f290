"""Reads a settings file into a tree with line numbers.

`cluster.io.settings.strict_yaml` describes the supported subset of YAML.
"""

from __future__ import annotations

from pathlib import Path

from cluster.errors import StateError, one_line
from cluster.io.settings.strict_yaml import MAX_FILE_BYTES, POLICY_TOO_LARGE, SettingsError
from cluster.io.settings.user_files import read_user_file

__all__ = ["read_policy_text", "read_settings_text"]


def read_policy_text(path: Path) -> str:
    """Act as `read_settings_text`, with advice for a policy that lists too many payees."""
    return read_settings_text(path, too_large=POLICY_TOO_LARGE)


def read_settings_text(path: Path, *, too_large: str = "") -> str:
    """Return a settings file's text. Raise SettingsError if it is unreadable, too large or not UTF-8."""
    name = str(path)
    try:
        raw = read_user_file(path, max_bytes=MAX_FILE_BYTES)
    except StateError as fault:
        if too_large and fault.code == "file-too-large":
            raise SettingsError(name, 0, "", too_large) from None
        raise SettingsError(name, 0, "", str(fault).removeprefix(one_line(f"{name}: "))) from None
    try:
        return raw.decode("utf-8")
    except UnicodeDecodeError as fault:
        from cluster.protocol.inputs.text import SAVE_AS_UTF_8

        line = raw.count(b"\n", 0, fault.start) + 1
        raise SettingsError(name, line, "", SAVE_AS_UTF_8) from None

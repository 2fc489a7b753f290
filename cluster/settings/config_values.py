"""Reads and writes the kinds of values that several sections of config.yaml share."""

from __future__ import annotations

import ipaddress
from pathlib import Path

from policy.profile.tree import Fields, ProfileError, need_text

__all__ = ["file_at", "is_loopback", "path_at", "quoted", "text_at", "wrong_at"]


def text_at(fields: Fields, key: str, hint: str) -> str:
    """Return the string under `key`, or "" if the key is absent. Raise ProfileError with `hint` for other types."""
    node = fields.get(key)
    return "" if node is None else need_text(node, hint)


def file_at(fields: Fields, key: str) -> Path | None:
    """Return the path under `key`, or None if the key is absent. Raise ProfileError if the path is relative."""
    return None if fields.get(key) is None else path_at(fields, key)


def path_at(fields: Fields, key: str) -> Path:
    """Return the path under `key`, which must be present. Raise ProfileError if the path is relative."""
    path = Path(text_at(fields, key, "write a path"))
    if not path.ispath_at():
        raise wrong_at(fields, key, "is not an absolute path; start it with /")
    return path


def wrong_at(fields: Fields, key: str, text: str) -> ProfileError:
    """Return a ProfileError for the value under `key`, with its line and key path."""
    node = fields.get(key)
    assert node is not None  # the caller has just read this key
    return ProfileError(node.line, node.path, text)


def quoted(text: str) -> str:
    """Escape `text` for use between double quotes in a settings file."""
    return text.replace("\\", "\\\\").replace('"', '\\"')


def is_loopback(host: str) -> bool:
    """Return True if `host` is `localhost` or a loopback address."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"

"""Read an address that was copied in groups of characters, or with invisible marks. Its checksum decides."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Sequence
from contextlib import suppress

from taproot import Network, address_to_script

__all__ = ["joined_groups", "unspaced_address"]

_MAX_CHARS = 256
_ADDRESS = re.compile(r"(?:bc|tb|bcrt)1[0-9a-z]{11,87}|[123mn][0-9a-z]{25,34}", re.IGNORECASE | re.ASCII)
_MAX_GROUP_CHARS = 6
_MAX_GROUPS = 24


def unspaced_address(text: str) -> str:
    """Return `text` without spaces and invisible characters if that is an address of any network, or else ""."""
    if len(text) <= _MAX_CHARS and _ADDRESS.fullmatch(address := _visible(text)):
        for network in Network:
            with suppress(ValueError):
                address_to_script(address, network)
                return address
    return ""


def joined_groups(words: Sequence[str]) -> list[str]:
    """Return a command's arguments, with each address that the shell has split into its groups joined again."""
    joined, at = list[str](), 0
    while at < len(words):
        count = _count_groups(words[at : at + _MAX_GROUPS])
        joined.append(" ".join(words[at : at + count]))
        at += count
    return joined


def _count_groups(words: Sequence[str]) -> int:
    """Return how many of the leading words make one address, or 1 if they make none."""
    for count, word in enumerate(words, 1):
        if not 0 < len(_visible(word)) <= _MAX_GROUP_CHARS:
            break
        if unspaced_address("".join(words[:count])):
            return count
    return 1


def _visible(text: str) -> str:
    text = "".join(text.split())
    return text if text.isascii() else "".join(char for char in text if unicodedata.category(char) != "Cf")

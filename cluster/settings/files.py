"""The policy files that a person writes: from their text to a typed profile."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from cluster.settings.reading import read_settings_text
from cluster.settings.strict_yaml import (
    MAX_DEPTH,
    MAX_FILE_BYTES,
    MAX_NODES,
    SettingsError,
    parse_settings,
)
from cluster.settings.time_zones import zone_of
from policy.profile.payee_lists import NO_PAYEES, PayeeLists, missing_list, unpacked
from policy.profile.profile import Profile
from policy.profile.read_values import Readers
from policy.profile.tree import ProfileError
from policy.reading.profile import read_profile
from taproot import descriptor_scripts, read_payee

__all__ = [
    "SettingsError",
    "parse_settings",
    "READERS",
    "profile_of_text",
    "profile_of_texts",
    "load_profile",
    "MAX_FILE_BYTES",
    "MAX_DEPTH",
    "MAX_NODES",
]


def load_profile(path: Path) -> Profile:
    """The policy profile in a file; SettingsError naming file, line and path when it does not load."""
    return profile_of_text(read_settings_text(path), str(path))


READERS = Readers(read_payee, zone_of, descriptor_scripts)
"""What a profile's texts mean here: addresses, time zones, descriptors."""


def profile_of_text(
    text: str, file: str = "profile", base: str = "", payees: PayeeLists = NO_PAYEES
) -> Profile:
    """The policy profile a text describes; SettingsError (a ValueError) when it does not load.

    `base` is the text of the profile that it extends; empty where it extends none. `payees` are the lists in files that
    are here: with one missing it can be read and compared, and not judged by (`Profile.missing_payees`).
    """
    below = profile_of_text(base, f"{file} (base)", payees=payees) if base else None
    known = dict(payees)

    def listed(digest: bytes) -> frozenset[bytes]:
        return unpacked(known[digest]) if digest in known else frozenset({missing_list(digest)})

    try:
        return read_profile(parse_settings(text, file), replace(READERS, payees=listed), below)
    except ProfileError as wrong:
        raise SettingsError(file, wrong.line, wrong.path, wrong.text) from None


def profile_of_texts(text: str, base: str, payees: PayeeLists = NO_PAYEES) -> Profile:
    """The policy profile of a text and of the one that it extends (empty: none), as a record or a letter holds them."""
    return profile_of_text(text, base=base, payees=payees)

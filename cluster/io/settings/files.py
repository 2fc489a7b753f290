"""Parses policy files into typed profiles."""

from __future__ import annotations

from dataclasses import replace
from functools import cache

from cluster.io.settings.strict_yaml import (
    MAX_DEPTH,
    MAX_FILE_BYTES,
    MAX_NODES,
    POLICY_TOO_LARGE,
    SettingsError,
    parse_settings,
)
from cluster.io.settings.time_zones import zone_of
from policy.profile.named_wallets import REFERENCE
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
    "MAX_FILE_BYTES",
    "MAX_DEPTH",
    "MAX_NODES",
]


READERS = Readers(read_payee, zone_of, descriptor_scripts)
"""The parsers for the addresses, time zones and descriptors in a profile."""


def profile_of_text(
    text: str, file: str = "profile", base: str = "", payees: PayeeLists = NO_PAYEES
) -> Profile:
    """Parse a policy profile. Raise SettingsError (a ValueError) if it is invalid.

    `base` is the text of the profile that this one extends, or "". `payees` holds the available payee list
    files. A profile with a missing list can be read and compared, but cannot judge requests (see
    `Profile.missing_payees`).
    """
    if len(text) > MAX_FILE_BYTES:
        raise SettingsError(file, 0, "", POLICY_TOO_LARGE)
    base_profile = profile_of_text(base, f"{file} (base)", payees=payees) if base else None
    known = dict(payees)

    def listed(digest: bytes) -> frozenset[bytes]:
        return unpacked(known[digest]) if digest in known else frozenset({missing_list(digest)})

    @cache
    def wallet_ids() -> dict[str, bytes]:
        return {it[2]: bytes.fromhex(it[3]) for it in REFERENCE.finditer(f"{base}\n{text}") if it[3]}

    readers = replace(READERS, payees=listed, wallet_id=lambda name: wallet_ids().get(name, b""))
    try:
        return read_profile(parse_settings(text, file), readers, base_profile)
    except ProfileError as wrong:
        raise SettingsError(file, wrong.line, wrong.path, wrong.text) from None


def profile_of_texts(text: str, base: str, payees: PayeeLists = NO_PAYEES) -> Profile:
    """Parse the text of a stored or received policy profile. `base` is its parent profile's text, or ""."""
    return profile_of_text(text, base=base, payees=payees)

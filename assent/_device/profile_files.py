"""The profile files that commands are given: a profile, and the one that it extends, read and checked together."""

from __future__ import annotations

import time
from pathlib import Path

from cluster.errors import ConfigError, UsageError
from cluster.judge.profiles import Profiles, Texts
from cluster.records.journal import PolicyRecord
from cluster.records.log import NO_WALLET
from cluster.settings.files import parse_settings, profile_of_text, profile_of_texts
from cluster.settings.payee_files import with_payee_lists
from cluster.settings.reading import read_settings_text
from policy.profile.payee_lists import NO_PAYEES, PayeeLists
from policy.profile.profile import Profile
from policy.profile.tree import Mapping, Node, ProfileError, Scalar
from policy.reading.profile import extends
from taproot import Network

__all__ = ["as_request", "first_policy", "profile_of", "profiles_of", "read_profile_files", "wall_ms"]


def read_profile_files(file: Path, base: Path | None, network: str | None, *, some: bool = False) -> Texts:
    """The texts of a profile that loads and is for this network; ConfigError names file, line and path.

    A file that extends NAME is read with `base`, or with NAME.yaml beside it; where the base is for `some` of several
    files, this one may extend nothing.
    """
    text, payees = _read(file)
    name = _extended(text, file)
    if name is None:
        if base is not None and not some:
            raise UsageError(f"--base: {file} extends nothing")
        texts = Texts(text, payees=payees)
    else:
        below, more = _read(base or file.parent / f"{name}.yaml")
        texts = Texts(text, below, (*payees, *more))
    profile = profile_of(texts, str(file))
    if network is not None and profile.network.value != network:
        raise ConfigError(f"{file}: this profile is for {profile.network.value}, and this node for {network}")
    return texts


def profile_of(texts: Texts, file: str = "profile") -> Profile:
    """The profile that texts describe; SettingsError names the file."""
    return profile_of_text(texts.text, file, texts.base, texts.payees)


def as_request(do: str, texts: Texts, wallet: str) -> dict[str, object]:
    """What a running node is asked about a profile."""
    from cluster.admin.policies import lists_as_facts

    request: dict[str, object] = {"do": do, "text": texts.text, "base": texts.base, "wallet": wallet}
    return request | (lists_as_facts(texts.payees) if texts.payees else {})


def _read(file: Path) -> tuple[str, PayeeLists]:
    """A profile's text with the digests of the files of payees that it names, and those lists."""
    text = read_settings_text(file)
    try:
        network = Network(str(_at_top(parse_settings(text, str(file)), "network")))
    except (ProfileError, ValueError):
        return text, NO_PAYEES  # reading the whole file says better what is wrong with it
    return with_payee_lists(text, file.parent, network)


def _at_top(tree: Node, key: str) -> object:
    entries = tree.entries if isinstance(tree, Mapping) else ()
    return next((one.node.value for one in entries if one.key == key and isinstance(one.node, Scalar)), None)


def _extended(text: str, file: Path) -> str | None:
    try:
        return extends(parse_settings(text, str(file)))
    except ProfileError:
        return None  # reading the whole file says better what is wrong with it


def profiles_of(network: str) -> Profiles:
    """Nothing in force yet, at a node of this network."""
    return Profiles(profile_of_texts, network)


def first_policy(texts: Texts, network: str) -> PolicyRecord:
    """The record that puts a profile in force at a node that has none."""
    now_ms = wall_ms()
    return profiles_of(network).adopt(texts, NO_WALLET, at_ms=now_ms, policy_ms=now_ms)


def wall_ms() -> int:
    """The wall clock of this machine."""
    return time.time_ns() // 1_000_000

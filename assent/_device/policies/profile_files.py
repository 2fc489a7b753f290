"""Read and validate a profile file, together with the profile that it extends and its payee lists."""

from __future__ import annotations

import time
from pathlib import Path
from typing import ClassVar

from assent.events import Event, Level, Progress, ignore
from cluster.errors import ConfigError, UsageError
from cluster.io.settings.files import parse_settings, profile_of_text, profile_of_texts
from cluster.io.settings.payee_files import with_payee_lists
from cluster.io.settings.reading import read_policy_text
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.judge.profiles import Profiles, Texts
from policy.profile.payee_lists import NO_PAYEES, PayeeLists
from policy.profile.profile import Profile
from policy.profile.tree import Mapping, Node, ProfileError, Scalar
from policy.reading.profile import extends
from taproot import Network

__all__ = [
    "AddressLeftOut",
    "first_policy",
    "profile_of",
    "profiles_of",
    "read_profile_files",
    "read_profile_text",
    "wall_ms",
]


class AddressLeftOut(Event, frozen=True):
    """A line of a payee file has an address that is not read as a payee."""

    level: ClassVar[Level] = Level.WARNING
    text: str

    def describe(self) -> str:
        """Return the warning, which names the file and the line."""
        return f"warning: {self.text}"


def read_profile_files(
    file: Path,
    base: Path | None,
    network: str | None,
    progress: Progress = ignore,
    *,
    shared_base: bool = False,
) -> Texts:
    """Read and validate a profile, together with its base (parent) profile if it has `extends: NAME`.

    Args:
        base: the parent's file. The default is NAME.yaml in the directory of `file`.
        network: the network that the profile must be for, or None for any.
        progress: receives the warnings about its payee files.
        shared_base: ignore `base` if the profile has no parent, instead of raising UsageError.

    Raises:
        ConfigError: the profile is invalid. The message names the file, line and key.
    """
    text, payees = _read(file, progress)
    name = _extended_name(text, file)
    if name is None:
        if base is not None and not shared_base:
            raise UsageError(
                f"--base was given, but {file} has no `extends`; leave the option out", code="unused-base"
            )
        texts = Texts(text, payees=payees)
    else:
        base_text, base_payees = _read(base or file.parent / f"{name}.yaml", progress)
        texts = Texts(text, base_text, (*payees, *base_payees))
    return _checked(texts, str(file), network)


def read_profile_text(text: str, network: str) -> Texts:
    """Validate a profile that refers to no other file. Raise ConfigError if it is invalid."""
    return _checked(Texts(text), "policy", network)


def _checked(texts: Texts, file: str, network: str | None) -> Texts:
    profile = profile_of(texts, file)
    if network is not None and profile.network.value != network:
        raise ConfigError(
            f"{file}: this profile is for {profile.network.value}, but this node runs on {network}; "
            "change its `network`",
            code="wrong-network",
        )
    return texts


def profile_of(texts: Texts, file: str = "profile") -> Profile:
    """Parse a profile. Raise SettingsError, naming `file`, if it is invalid."""
    return profile_of_text(texts.text, file, texts.base, texts.payees)


def _read(file: Path, progress: Progress) -> tuple[str, PayeeLists]:
    """Return a profile's text, and the contents of the payee list files that it names.

    The hash of each of those files is inserted into the text, which ties the profile to their exact contents.
    """
    text = read_policy_text(file)
    try:
        network = Network(str(_top_level_value(parse_settings(text, str(file)), "network")).lower())
    except (ProfileError, ValueError):
        return text, NO_PAYEES  # the full parse reports the problem more precisely
    return with_payee_lists(text, file.parent, network, lambda warning: progress(AddressLeftOut(warning)))


def _top_level_value(tree: Node, key: str) -> object:
    entries = tree.entries if isinstance(tree, Mapping) else ()
    return next(
        (entry.node.value for entry in entries if entry.key == key and isinstance(entry.node, Scalar)), None
    )


def _extended_name(text: str, file: Path) -> str | None:
    try:
        return extends(parse_settings(text, str(file)))
    except ProfileError:
        return None  # the full parse reports the problem more precisely


def profiles_of(network: str) -> Profiles:
    """Return an empty `Profiles`, the container in which a node on `network` keeps its policies."""
    return Profiles(profile_of_texts, network)


def first_policy(texts: Texts, network: str) -> PolicyRecord:
    """Return the record that makes a profile the first policy of a new node."""
    now_ms = wall_ms()
    return profiles_of(network).adopt(texts, NO_WALLET, at_ms=now_ms, policy_ms=now_ms)


def wall_ms() -> int:
    """Return the current Unix time in milliseconds."""
    return time.time_ns() // 1_000_000

"""This program's release, and the sentence that refuses another one. All machines of a cluster run one release."""

from __future__ import annotations

RELEASE = 16
"""The N of version 0.N. A patch release changes no format, and keeps the number."""

UNNUMBERED = 15
"""Stands for every release that states no number of its own: 0.15 and all before it."""


def release_name(release: int) -> str:
    """Return a release as users know it, such as `0.16`."""
    return f"0.{release}" if release > UNNUMBERED else f"0.{UNNUMBERED} or earlier"


def mismatch_text(other: str, release: int, own: str) -> str:
    """Name two machines with their releases, and the one to upgrade. `other` runs `release`, and `own` this one."""
    (older, low), (newer, high) = sorted([(other, release), (own, RELEASE)], key=lambda machine: machine[1])
    return f"{older} runs {release_name(low)} and {newer} runs {release_name(high)}; upgrade {older}"


def newer_data_text(data: str, release: int, own: str = "this machine") -> str:
    """Name stored data that a newer release wrote, both releases, and the machine to upgrade."""
    return (
        f"{data} was written by {release_name(release)} and {own} runs {release_name(RELEASE)}; upgrade {own}"
    )

"""Derives the texts of the ready policies of earlier releases, which nodes still hold.

`profiles` maps the name of each of today's ready policies to its text.
"""

from __future__ import annotations

from collections.abc import Mapping

from assent_migrations.earlier_policies import EARLIER_POLICIES
from assent_migrations.previous_policies import PHRASES_OF_14, PHRASES_OF_15, PREVIOUS_POLICIES


def as_in_15(profiles: Mapping[str, str]) -> Mapping[str, str]:
    """Return the ready policies as release 0.15 had them."""
    return _with_phrases(profiles, PHRASES_OF_15)


def as_in_14(profiles: Mapping[str, str]) -> Mapping[str, str]:
    """Return the ready policies as release 0.14 had them."""
    return _with_phrases(as_in_15(profiles), PHRASES_OF_14)


def as_before(profiles: Mapping[str, str]) -> Mapping[str, str]:
    """Return the ready policies as releases 0.6 to 0.13 had them."""
    return {**as_in_14(profiles), **PREVIOUS_POLICIES}


def replaced_versions(profiles: Mapping[str, str]) -> tuple[Mapping[str, str], ...]:
    """Return the ready policies of each earlier release, the newest first."""
    return as_in_15(profiles), as_in_14(profiles), PREVIOUS_POLICIES, EARLIER_POLICIES


def _with_phrases(profiles: Mapping[str, str], phrases: Mapping[str, Mapping[str, str]]) -> Mapping[str, str]:
    texts = dict(profiles)
    for name in phrases.keys() & texts.keys():
        texts[name] = texts[name].partition("\ntests:\n")[0]
        for phrase, earlier in phrases[name].items():
            texts[name] = texts[name].replace(phrase, earlier)
    return texts

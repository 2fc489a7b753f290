"""Surveys of the shipped sets of profiles, each computed once for all workers."""

from datetime import UTC, datetime

from profiles.shipped import file_of, shipped
from worlds import shared

from policy.exposure.survey import survey

NOW_MS = int(datetime(2027, 1, 4, 11, tzinfo=UTC).timestamp()) * 1000


def surveyed(roles):
    """Return who can sign what in a set whose threshold is a majority."""
    profiles, threshold = {role: shipped(file_of(role)) for role in roles}, len(roles) // 2 + 1
    return shared.result(("survey", roles), lambda: survey(profiles, threshold=threshold, now_ms=NOW_MS))

"""Reads the backup and evidence files of releases 7 to 15, which had a field whose name was advice for release 6."""

from __future__ import annotations

from msgspec import Raw, json

_ADVICE = "upgrade Assent if it cannot read version"


def upgraded_json(data: bytes) -> bytes:
    """Return a JSON object without that field. The caller refuses what is malformed."""
    try:
        fields = json.decode(data, type=dict[str, Raw])
    except (ValueError, RecursionError):
        return data
    return json.encode(fields) if fields.pop(_ADVICE, None) is not None else data

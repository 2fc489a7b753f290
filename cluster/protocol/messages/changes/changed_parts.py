"""The part of a policy whose amounts a proposal changes: one tier, or the limits on every payment.

A part is a flat list of values, so that a machine without the policy and without a YAML parser can show what changes.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

MAX_PARTS = 8
MAX_ROWS = 128
"""The most rows in all the parts of one proposal."""

MAX_VALUE_CHARS = 48


class PartRow(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """One value of a part, at a path such as `when.velocity.sum`. `new` is "" if it stays.

    An amount is a decimal number of its smallest unit, or `unlimited`.
    """

    path: Annotated[str, Meta(max_length=64, pattern=r"^[a-z0-9_.\[\]-]+\Z")]
    old: Annotated[str, Meta(max_length=MAX_VALUE_CHARS, pattern=r"^[ -~]*\Z")]
    new: Annotated[str, Meta(max_length=16, pattern=r"^[a-z0-9]*\Z")] = ""


class ChangedPart(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A whole tier, or with an empty `tier` the whole `limits`, old and new. The rows are sorted by path."""

    tier: Annotated[str, Meta(pattern=r"^([a-z][a-z0-9_-]{0,31})?\Z")]
    rows: Annotated[tuple[PartRow, ...], Meta(max_length=MAX_ROWS)]


ChangedParts = Annotated[tuple[ChangedPart, ...], Meta(max_length=MAX_PARTS)]

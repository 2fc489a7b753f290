"""Describes a used-up budget. Every screen of a payment loads this, so it imports nothing else of ours."""

from __future__ import annotations

from msgspec import Struct


class UsedUp(Struct, frozen=True, omit_defaults=True):
    """A used-up budget. If `is_restored`, it only counts as such, because the node is new or was restored.

    That lasts until `until_ms`, or for `after_date_ms` from when the date is confirmed there. 0 means unknown.
    """

    is_restored: bool = False
    until_ms: int = 0
    after_date_ms: int = 0

"""Reads records of the kinds that are no longer written. The log keeps their kind and bytes."""

from __future__ import annotations

from collections.abc import Callable

from cluster.protocol.records.log import Body

OLD_KINDS: dict[str, Callable[[bytes], Body]] = {}
"""For each such kind, the function that returns today's body for its content, or raises ValueError."""

"""The code by which a verdict reports how long its request has waited for other nodes (`quorum.or_after`).

It reads `waited-60s-of-259200s`. A device that cannot count the time itself writes `reported-` for `waited-`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from policy.quorum import RoleWait

_CODE = re.compile(r"(waited|reported)-([0-9]{1,10})s-of-([0-9]{1,10})s")


def age_code(wait: RoleWait) -> str:
    """Return the verdict code that reports a wait. The age is rounded down."""
    source = "reported" if wait.is_reported else "waited"
    return f"{source}-{wait.age_ms // 1000}s-of-{wait.delay_ms // 1000}s"


def wait_in(codes: Iterable[str]) -> RoleWait | None:
    """Return the wait that a verdict's codes report, without its roles, or None."""
    match = next(filter(None, map(_CODE.fullmatch, codes)), None)
    if match is None:
        return None
    return RoleWait((), int(match[3]) * 1000, int(match[2]) * 1000, match[1] == "reported")


def reason_codes(codes: Iterable[str]) -> tuple[str, ...]:
    """Return a verdict's codes without the report of a wait."""
    return tuple(code for code in codes if not _CODE.fullmatch(code))

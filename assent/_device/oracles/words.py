"""Words for the age of an oracle's answer, shared by `assent status` and `assent doctor`."""

from __future__ import annotations

from cluster.admin.control.oracle_replies import OracleShown
from policy.profile.wording import elapsed

__all__ = ["age", "last_answer"]


def age(milliseconds: int) -> str:
    """Format a time that has passed, in seconds if it is short."""
    return f"{milliseconds // 1000} s" if milliseconds < 120_000 else elapsed(milliseconds)


def last_answer(oracle: OracleShown) -> str:
    """Describe an oracle's last valid answer."""
    if not oracle.is_asked:
        return "not asked while this node's own chain backend works"
    if oracle.age_ms is None or oracle.height is None:
        return "no answer since this start"
    return f"block {oracle.height:_}, {age(oracle.age_ms)} ago"

"""The text that `assent pending` and `assent requests` share: a proposed payee, and how to answer an entry."""

from __future__ import annotations

from cluster.admin.dates import local_date
from cluster.admin.pending import PayeeProposed
from cluster.errors import one_line

__all__ = ["payee_entry", "payee_text", "to_answer"]


def to_answer(entry_id: str, until_ms: int | None = None) -> str:
    """Return the line that says how to answer an entry, and by when."""
    when = "" if until_ms is None else f", by {local_date(until_ms)}"
    return f"  to answer: `assent approve {entry_id[:16]}` or `assent refuse {entry_id[:16]}`{when}"


def payee_text(payee: PayeeProposed) -> str:
    """Return a proposed payee, without how to answer it."""
    return "\n".join([f"payee {payee.id}", *(f"  {one_line(line)}" for line in payee.lines)])


def payee_entry(payee: PayeeProposed) -> str:
    """Return a proposed payee, with what the reader can do about it."""
    rows, short = [payee_text(payee)], payee.id[:16]
    if payee.is_asked:
        rows.append(to_answer(payee.id, payee.expires_at_ms))
    elif "cancel" in payee.can:
        when = "" if payee.takes_effect_at_ms is None else f", by {local_date(payee.takes_effect_at_ms)}"
        rows.append(f"  to stop it: `assent refuse {short}`{when}")
    return "\n".join(rows)

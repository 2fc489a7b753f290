"""Says which nodes have signed a receipt for a statement."""

from __future__ import annotations

from collections.abc import Sequence

__all__ = ["confirmations_text"]


def confirmations_text(what: str, confirmed: Sequence[str], unconfirmed: Sequence[str]) -> str:
    """Return a line that names the nodes with a receipt for `what`, and the others."""
    if not confirmed:
        return f"{what} is stored here, but has no receipt yet from {', '.join(unconfirmed)}"
    text = f"{what} is confirmed by {', '.join(confirmed)}"
    return f"{text}; no receipt yet from {', '.join(unconfirmed)}" if unconfirmed else text

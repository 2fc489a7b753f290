"""The yes/no confirmation prompt that several commands share."""

from __future__ import annotations

import click

__all__ = ["AFTER_APPROVAL", "confirmed_by_user"]

AFTER_APPROVAL = (
    "once enough nodes approve, the requesting device broadcasts the payment by itself, "
    "as long as `assent run` is running there; `assent payments` shows its status"
)


def confirmed_by_user(question: str) -> bool:
    """Ask the question, and return True if the user types `yes` or `y`."""
    answer: str = click.prompt(question, default="no", show_default=False, err=True)
    return answer.strip().lower() in {"yes", "y"}

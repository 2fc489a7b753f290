"""The yes/no confirmation prompt that several commands share."""

from __future__ import annotations

import click

from cluster.protocol.requests.notes import read_note

__all__ = ["after_approval", "confirmed_by_user"]


def after_approval(wallet: str | None, note: str | None, *, by_channel: bool) -> str:
    """Return what happens to a payment of `wallet` that has just been approved, and where to follow it."""
    listing = f"assent payments --wallet {wallet}" if wallet and by_channel else "assent payments"
    action = "sends the payment through the channels" if by_channel else "broadcasts the payment"
    text = (
        f"once enough nodes approve, the requesting device {action} by itself, "
        f"as long as `assent run` is running there; `{listing}` there shows its status"
    )
    if read_note(note or "").text != "rescue":
        return text
    return f"{text}. But a rescue with --listen is signed ONLY while that command runs; repeat it if it has ended"


def confirmed_by_user(question: str) -> bool:
    """Ask the question, and return True if the user types `yes` or `y`."""
    answer: str = click.prompt(question, default="no", show_default=False, err=True)
    return answer.strip().lower() in {"yes", "y"}

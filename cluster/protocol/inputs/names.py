"""Tells a payee's name such as `ann@work.example` from a Lightning address."""

from __future__ import annotations

from collections.abc import Iterable
from difflib import get_close_matches

from cluster.errors import UsageError
from policy.profile.wording import shown_in_ascii
from taproot.lightning.invoices import is_lightning
from taproot.uri import is_link

__all__ = ["check_unlike", "may_be_label", "unclear_name"]


def may_be_label(text: str) -> bool:
    """Return True for `name@host`, which can be a label as well as a Lightning address."""
    return "@" in text and not (is_lightning(text) or is_link(text))


def unclear_name(text: str, reason: str) -> UsageError:
    """Return the error for a Lightning address by which the user may mean a Bitcoin address."""
    advice = (
        f"give the Bitcoin address, or for the Lightning address write lightning:{shown_in_ascii(text, 100)}"
    )
    return UsageError(f"{shown_in_ascii(text, 100)} {reason}; {advice}", code="ambiguous-payee")


def check_unlike(text: str, names: Iterable[str]) -> None:
    """Raise UsageError if a Lightning address equals or resembles a payee's name."""
    for name in get_close_matches(text.lower(), [name.lower() for name in names if "@" in name], 1, 0.9):
        raise unclear_name(text, f"resembles the label {shown_in_ascii(name, 100)}")

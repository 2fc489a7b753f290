"""Searches a refused batch for an output that is refused even alone."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from taproot import SpendOutput

__all__ = ["payee_tags", "refused_alone"]


_MOST_PARTS = 48
"""The most parts of a batch that one search judges. One row among 2,000 takes 23, and dry runs are limited."""


_ABOUT_A_PAYEE = (
    "policy-amount", "policy-deny", "policy-destination", "policy-freeze", "policy-output-",
    "policy-recipient-new", "policy-script-type", "policy-tier-sent", "policy-tier-total", "policy-unless",
)  # fmt: skip
"""The starts of the tags that one payee or amount can cause. A fee or a budget is a matter of the whole batch."""


def payee_tags(codes: Iterable[str]) -> set[str]:
    """Return those codes of a refusal that one payee or its amount can have caused."""
    return {tag for tag in codes if tag == "policy-tier" or tag.startswith(_ABOUT_A_PAYEE)}


def refused_alone(
    outputs: Sequence[SpendOutput], why_refused: Callable[[Sequence[SpendOutput]], str]
) -> tuple[SpendOutput, str] | None:
    """Return an output that is refused even alone, with the reason. `why_refused` returns "" for a part that passes."""
    # The largest come first, since many parts may be refused only for their sum.
    parts = [sorted(outputs, key=lambda output: -output.amount_sats)] if outputs else []
    for _ in range(_MOST_PARTS):
        if parts and (why := why_refused(part := parts.pop())):
            if len(part) == 1:
                return part[0], why
            parts += [part[len(part) // 2 :], part[: len(part) // 2]]
    return None

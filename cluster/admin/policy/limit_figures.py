"""Puts the figure of the screens beside a policy's `sum` in a list of differences."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache

from msgspec.structs import replace

from cluster.admin.control.pending import Difference
from cluster.io.settings.policy_parts import changed_parts
from cluster.protocol.requests.changes.amount_changes import value_of
from cluster.protocol.requests.changes.part_amounts import WalletShape, amounts_in
from cluster.signer.judge.profiles import Texts

__all__ = ["with_figures"]


def with_figures(changes: list[Difference], old: Texts, new: Texts, t: int, n: int) -> list[Difference]:
    """Return the differences between two valid policies. Each changed `sum` says what one node of a t-of-n signs."""
    notes = _notes(old, new, WalletShape(t, n))
    return [
        replace(change, text=f"{change.text}; {notes[change.path]}") if change.path in notes else change
        for change in changes
    ]


@lru_cache(maxsize=8)
def _notes(old: Texts, new: Texts, shape: WalletShape) -> dict[str, str]:
    return dict(_sums(old, new, shape))


def _sums(old: Texts, new: Texts, shape: WalletShape) -> Iterator[tuple[str, str]]:
    for part in changed_parts(old.text, old.base, new.text, old.base):
        rows = {row.path: row for row in part.rows}
        for amount in amounts_in(part.tier, {path: row.old for path, row in rows.items()}, shape):
            row = rows[amount.path]
            if part.tier and row.new and row.path.endswith(".sum") and amount.fraction != (1, 1):
                before, after = (amount.show(value_of(amount, value)) for value in (row.old, row.new))
                yield (
                    f"tiers.{part.tier}.{row.path.removesuffix('.sum')}",
                    f"each node signs {before} -> {after}",
                )

"""Checks the parts of a policy that a proposal changes, and lists their differences for every screen."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import msgspec

from cluster.protocol.messages.changes.payees import MAX_PARTS, MAX_ROWS, ChangedPart, ChangedParts
from cluster.protocol.requests.changes.part_amounts import UNLIMITED, PartAmount, WalletShape, amounts_in
from policy.profile.units import COUNT, SATS

__all__ = [
    "AmountChange",
    "PartsDiffer",
    "WalletShape",
    "amount_changes",
    "amount_key",
    "amount_keys",
    "amount_warnings",
    "check_parts",
    "is_lowering",
    "value_of",
]

_CAPS = frozenset({"when.sent_up_to", "limits.sent_up_to", "amount.sent"})


@dataclass(frozen=True, slots=True)
class AmountChange:
    """One amount before and after a proposal. `is_raised` compares the numbers: a higher minimum is raised too."""

    name: str
    label: str
    old: str
    new: str
    is_raised: bool
    old_sats: int | None = None
    new_sats: int | None = None


class PartsDiffer(ValueError):
    """A policy lacks the old parts of a proposal. `is_absent` is True if it has no tier of their names."""

    def __init__(self, *, is_absent: bool) -> None:
        super().__init__(
            "this policy has none of these tiers" if is_absent else "this policy has other rules there"
        )
        self.is_absent = is_absent


def check_parts(parts: Sequence[ChangedPart]) -> None:
    """Raise ValueError unless each part is well formed, and changes amounts or payment counts and nothing else."""
    amount_changes(parts)


def amount_changes(parts: Sequence[ChangedPart], shape: WalletShape | None = None) -> list[AmountChange]:
    """Return every difference in `parts`. Raise ValueError as `check_parts` does.

    With `shape`, a limit over time is given as what each node signs. Without it, the label says that it is for all.
    """
    _check_form(parts)
    return [change for part in parts for change in _changes(part, shape)]


def amount_warnings(parts: Sequence[ChangedPart], shape: WalletShape | None = None) -> list[str]:
    """Return a line for each changed tier whose largest payment is more than its total over time allows."""
    return [warning for part in parts for warning in _warnings(part, shape)]


def amount_key(tier: str, path: str) -> str:
    """Return the key by which a lowering and a raise mean the same amount."""
    return f"{tier}/{path}"


def amount_keys(parts: Sequence[ChangedPart]) -> frozenset[str]:
    """Return the keys of the amounts that change."""
    return frozenset(amount_key(part.tier, row.path) for part in parts for row in part.rows if row.new)


def is_lowering(parts: Sequence[ChangedPart]) -> bool:
    """Return True if checked parts only lower what tiers approve without asking.

    A payment above such an amount goes to a later tier. One above a `limits` is refused, whoever approves it.
    """
    for part in parts:
        if not any((row.path, row.old) == ("then", "approve") for row in part.rows):
            return False
        for row in (row for row in part.rows if row.new):
            is_cap = row.path.startswith("when.") and (
                row.path.endswith("_up_to") or ".velocity." in row.path
            )
            if not is_cap or int(row.new) > int(row.old):
                return False
    return True


def value_of(amount: PartAmount, text: str) -> int | None:
    """Return the number in a row of `amount`, or None for no limit. Raise ValueError if no policy can hold it."""
    if text == UNLIMITED and amount.may_be_unlimited:
        return None
    if not text.isdigit() or text.startswith("0"):
        raise ValueError(f"{amount.name} must be {amount.unit.name} above zero")
    value = int(text)
    try:
        return amount.unit.parse(value if amount.unit is COUNT else amount.unit.show(value))
    except ValueError as error:
        raise ValueError(f"{amount.name}: {error}") from None


def _check_form(parts: Sequence[ChangedPart]) -> None:
    if not parts:
        raise ValueError("no amount changes")
    if len(parts) > MAX_PARTS or sum(len(part.rows) for part in parts) > MAX_ROWS:
        raise ValueError(
            f"one proposal holds at most {MAX_PARTS} tiers with {MAX_ROWS} values; change fewer at once"
        )
    try:
        msgspec.convert(msgspec.to_builtins(parts), ChangedParts)
    except msgspec.ValidationError:
        raise ValueError("a tier has a name or a value that no proposal can hold") from None
    if len({part.tier for part in parts}) < len(parts):
        raise ValueError("one proposal cannot change two tiers of the same name, or two `limits`")


def _changes(part: ChangedPart, shape: WalletShape | None) -> Iterator[AmountChange]:
    values = {row.path: row.old for row in part.rows}
    where = f"the tier {part.tier}" if part.tier else "`limits`"
    if [row.path for row in part.rows] != sorted(values):
        raise ValueError(f"the values of {where} are not in order")
    changed = [row for row in part.rows if row.new]
    if not changed or any(row.new == row.old for row in changed):
        raise ValueError(f"an amount of {where} does not change")
    amounts = {amount.path: amount for amount in amounts_in(part.tier, values, shape)}
    whole = {amount.path: amount for amount in amounts_in(part.tier, values, None)}
    for row in changed:
        if (amount := amounts.get(row.path)) is None:
            raise ValueError(f"{row.path} of {where} is not an amount")
        old, new = value_of(amount, row.old), value_of(amount, row.new)
        if amount.figure(old) == amount.figure(new):  # rounding to a node's part would hide the difference
            amount = whole[row.path]
        is_raised = old is not None and (new is None or new > old)
        in_sats = (amount.figure(old), amount.figure(new)) if amount.unit is SATS else (None, None)
        yield AmountChange(amount.name, amount.label, amount.show(old), amount.show(new), is_raised, *in_sats)


def _warnings(part: ChangedPart, shape: WalletShape | None) -> Iterator[str]:
    values = {row.path: row.new or row.old for row in part.rows}
    amounts = [amount for amount in amounts_in(part.tier, values, shape) if values[amount.path].isdigit()]
    caps = [amount for amount in amounts if amount.path in _CAPS]
    for total in amounts if caps else ():
        if not total.path.endswith(".sum") or total.path.startswith("unless."):
            continue
        cap = min(caps, key=lambda amount: int(values[amount.path]))
        cap_sats, total_sats = int(values[cap.path]), int(values[total.path])
        if cap_sats > (total.figure(total_sats) or 0):
            fate = "goes to a later tier" if total.path.startswith("when.") else "is refused"
            yield (
                f"{part.tier or 'every tier'}: one payment may be {cap.show(cap_sats)}, but the total is only "
                f"{total.show(total_sats)} {total.period}, so a payment above that {fate}"
            )

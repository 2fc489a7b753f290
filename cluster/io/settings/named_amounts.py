"""Lists a policy's amounts by the names that an owner types, and turns typed values into the parts of a proposal."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from cluster.errors import UsageError
from cluster.io.settings.amount_edits import with_parts
from cluster.io.settings.policy_parts import Part, parts_of
from cluster.io.settings.strict_yaml import SettingsError
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.messages.changes.payees import ChangedPart
from cluster.protocol.requests.changes.amount_changes import value_of
from cluster.protocol.requests.changes.part_amounts import UNLIMITED, PartAmount, WalletShape, amounts_in
from policy.profile.ready_amounts import TIERS_BUDGET_FACTOR
from policy.profile.tree import nearest
from policy.profile.units import COUNT, SATS, NotAQuantity
from policy.profile.wording import shown

__all__ = ["NamedAmount", "named_amounts", "read_pairs", "typed_parts"]

_SMALL, _LARGER, _LARGER_SUM = "small", "larger", "larger.sum"


@dataclass(frozen=True, slots=True)
class NamedAmount:
    """An amount or a number of payments that a proposal can change, with its present `value` as screens give it."""

    name: str
    label: str
    value: str


@dataclass(frozen=True, slots=True)
class _Field:
    part: Part
    amount: PartAmount

    @property
    def value(self) -> int | None:
        return value_of(self.amount, self.part.values[self.amount.path])


def named_amounts(text: str, base: str, shape: WalletShape | None = None) -> list[NamedAmount]:
    """Return the amounts of a policy, and then those of its base."""
    return [
        NamedAmount(name, field.amount.label, field.amount.show(field.value))
        for name, field in _fields(parts_of(text, base), shape).items()
    ]


def read_pairs(words: Iterable[str]) -> dict[str, str]:
    """Split each `NAME=VALUE`. Raise UsageError if one has another form, or a name comes twice."""
    pairs = dict[str, str]()
    for word in words:
        name, _, value = (piece.strip() for piece in word.partition("="))
        if not name or not value:
            raise UsageError(
                f"`{shown(word, 40)}` is not NAME=VALUE; write for example `fee.max=500000sat`, without spaces",
                code="invalid-field",
            )
        if name in pairs:
            raise UsageError(f"`{shown(name, 40)}` is given twice; give each name once", code="invalid-field")
        pairs[name] = value
    return pairs


def typed_parts(
    text: str, base: str, typed: Mapping[str, str], shape: WalletShape | None = None
) -> tuple[ChangedPart, ...]:
    """Return the parts that give a policy the `typed` values by name, which are figures as `named_amounts` gives.

    Raises:
        UsageError: a name is unknown, a value is invalid, or nothing would change.
    """
    parts = parts_of(text, base)
    fields = _fields(parts, shape)
    values = {name: _written(name, word, fields) for name, word in typed.items()}
    values = _as_at_set_up(values, fields)
    changes = list[ChangedPart]()
    for part in parts:
        own = {fields[name].amount.path: value for name, value in values.items() if fields[name].part is part}
        change = part.changed(
            {path: UNLIMITED if value is None else str(value) for path, value in own.items()}
        )
        if any(row.new for row in change.rows):
            changes.append(change)
    if not changes:
        raise UsageError(
            "this policy has these amounts already; if another node lacks them, run the command there",
            code="invalid-amount",
        )
    try:
        with_parts(text, base, changes)
    except SettingsError as error:
        raise UsageError(f"{error.path}: {error.text}", code="invalid-amount") from None
    except ValueError as error:
        raise UsageError(str(error), code="invalid-amount") from None
    return tuple(changes)


def _fields(parts: Iterable[Part], shape: WalletShape | None) -> dict[str, _Field]:
    fields = dict[str, _Field]()
    for part in parts:
        for amount in amounts_in(part.tier, part.values, shape):
            name = amount.name
            while name in fields:
                name = f"{'base' if part.is_in_base else 'limits'}.{name}"
            fields[name] = _Field(part, amount)
    return fields


def _written(name: str, word: str, fields: Mapping[str, _Field]) -> int | None:
    """Return the value to write into the policy for a typed figure."""
    field = fields.get(name)
    if field is None:
        raise UsageError(
            f"this policy has no amount `{shown(name, 40)}`{nearest(name, fields)}", code="invalid-field"
        )
    figure = _figure(name, word, field.amount)
    return field.value if figure == field.amount.figure(field.value) else field.amount.written(figure)


def _figure(name: str, word: str, amount: PartAmount) -> int | None:
    unit = amount.unit
    if word == UNLIMITED and amount.may_be_unlimited:
        return None
    if unit is SATS:
        return amount_sats(word, name)
    is_count = unit is COUNT and word.isascii() and word.isdigit() and len(word) < 20
    try:
        return unit.parse(int(word) if is_count else word)
    except NotAQuantity as error:
        raise UsageError(
            f"{name}: {error}; write {unit.name} such as {unit.example}", code="invalid-amount"
        ) from None


def _as_at_set_up(values: Mapping[str, int | None], fields: Mapping[str, _Field]) -> dict[str, int | None]:
    """In the three tiers, keep `small` below `larger`, and let the daily sum follow unless the owner has chosen it."""
    if not {_SMALL, _LARGER, _LARGER_SUM} <= fields.keys():
        return dict(values)
    small, larger = (values.get(name) or fields[name].value or 0 for name in (_SMALL, _LARGER))
    if small >= larger and not values.keys().isdisjoint({_SMALL, _LARGER}):
        show = fields[_SMALL].amount.show
        raise UsageError(
            f"small ({show(small)}) must be less than larger ({show(larger)}); change both",
            code="invalid-amount",
        )
    follows = fields[_LARGER_SUM].value == (fields[_LARGER].value or 0) * TIERS_BUDGET_FACTOR
    return {_LARGER_SUM: larger * TIERS_BUDGET_FACTOR, **values} if follows else dict(values)

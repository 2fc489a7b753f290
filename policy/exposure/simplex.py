"""The simplex method over exact fractions, for the small problems that a wallet's quorums produce."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction


@dataclass(frozen=True, slots=True)
class Row:
    """One constraint: the dot product of `factors` and the variables is at most `limit`, which must not be negative."""

    factors: tuple[Fraction, ...]
    limit: Fraction


def maximise(goal: Sequence[Fraction], rows: Sequence[Row]) -> tuple[Fraction, tuple[Fraction, ...]]:
    """Maximise `goal` over non-negative variables, and return the maximum and the variables' values.

    No limit is negative, so zero is a feasible start. Bland's rule prevents cycling. Raise ValueError if the
    problem is unbounded.
    """
    size, height = len(goal), len(rows)
    table = [
        [*row.factors, *(Fraction(column_index == line) for column_index in range(height)), row.limit]
        for line, row in enumerate(rows)
    ]
    costs = [*(-factor for factor in goal), *(Fraction(0),) * height, Fraction(0)]
    basis = list(range(size, size + height))
    while True:
        enters = next((column for column in range(size + height) if costs[column] < 0), None)
        if enters is None:
            break
        candidates = [
            (line[-1] / line[enters], basis[number], number)
            for number, line in enumerate(table)
            if line[enters] > 0
        ]
        if not candidates:
            raise ValueError("the problem is unbounded")
        leaves = min(candidates)[2]
        _pivot(table, costs, leaves, enters)
        basis[leaves] = enters
    solution = [Fraction(0)] * size
    for number, variable in enumerate(basis):
        if variable < size:
            solution[variable] = table[number][-1]
    return costs[-1], tuple(solution)


def _pivot(table: list[list[Fraction]], costs: list[Fraction], leaves: int, enters: int) -> None:
    row = table[leaves]
    pivot = row[enters]
    row = table[leaves] = [value / pivot for value in row]
    for other in (*table[:leaves], *table[leaves + 1 :], costs):
        factor = other[enters]
        if factor:
            for column, value in enumerate(row):
                if value:
                    other[column] -= factor * value

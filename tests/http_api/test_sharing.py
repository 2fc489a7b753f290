# tier: quick
"""Requests share a computation while it runs, and for as long afterwards as it may be reused."""

from __future__ import annotations

import asyncio
from itertools import count

import pytest

from assent.http.sharing import Shared


async def results_of_first_and_late_caller(shared: Shared[int]) -> tuple[int, int]:
    """Make a second caller run after the computation has ended, but before the event loop calls its callbacks."""
    numbers, late = count(1), []

    async def compute() -> int:
        if not late:
            late.append(asyncio.ensure_future(shared.get("key", compute)))
        return next(numbers)

    return await shared.get("key", compute), await late[0]


@pytest.mark.parametrize(("reuse_s", "expected"), [(0, (1, 2)), (3600, (1, 1))])
def test_a_finished_computation_is_shared_only_if_it_may_be_reused(
    reuse_s: int, expected: tuple[int, int]
) -> None:
    """Awaiting a finished one does not yield, so a long poll would spin and stop the server until its deadline."""
    assert asyncio.run(results_of_first_and_late_caller(Shared[int](reuse_s))) == expected

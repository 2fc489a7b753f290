"""What a payment costs the host and the members of a 3-of-4, by the number of the wallet's channels.

All run in one child process, without sockets. Each commits to its own database and has its own caches.
`ASSENT_BENCH_CHANNELS` sets the numbers, as in `1,32`.

Idle use is subtracted, and memory excludes the interpreter and the code. With 128 channels, a payment takes 1.20
times the CPU that it takes with one, a receipt 1.26 times, and a member has 1.9 MiB in place of 0.3.
"""

from __future__ import annotations

import functools
import json
import os
import subprocess
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator
from typing import Any

from bench.table import Table

SIZES = tuple(map(int, os.environ.get("ASSENT_BENCH_CHANNELS", "1,32,128").split(",")))
CPU_BARS, BYTES_BARS = {32: 1.5, 128: 2.5}, {32: 1.2}

_OURS = "lightning", "cluster", "curve", "frost", "taproot", "policy"


def separate_caches(party: list[object]) -> None:
    """Give each value of `party[0]` its own `lru_cache`s. Call it before the product is imported."""
    plain = functools.lru_cache

    def lru_cache(maxsize: Any = 128, typed: bool = False) -> Any:
        def wrap(function: Callable[..., object]) -> Callable[..., object]:
            if (function.__module__ or "").split(".")[0] not in _OURS:
                return plain(maxsize, typed)(function)
            caches: dict[object, Callable[..., object]] = defaultdict(
                functools.partial(plain(maxsize, typed), function)
            )

            @functools.wraps(function)
            def cached(*args: object, **named: object) -> object:
                return caches[party[0]](*args, **named)

            return cached

        return plain(maxsize) if callable(maxsize) else wrap

    functools.lru_cache = lru_cache


def table_of(costs: list[dict[str, float]]) -> Table:
    """Return the table of the costs for each of `SIZES`."""
    rows = []
    for size, cost in zip(SIZES, costs, strict=True):
        out, into, stored = (cost[key] / costs[0][key] for key in ("out", "in", "kB"))
        is_met = max(out, into) <= CPU_BARS.get(size, out + into) and stored <= BYTES_BARS.get(size, stored)
        figures = (
            cost["out"],
            out,
            cost["in"],
            into,
            cost["kB"],
            stored,
            cost["entries"],
            cost["idle"],
            cost["MiB"],
        )
        rows.append((size, *figures, ("met" if is_met else "MISSED") if size in CPU_BARS else None))
    return Table(
        name="many-channels",
        title="A single payment by the number of channels: the host and four members together",
        columns=(
            *("channels", "out (ms of CPU)", "out, to one", "in (ms of CPU)", "in, to one", "kB stored"),
            *("kB, to one", "entries", "idle (ms/s)", "a member (MiB)", "bars"),
        ),
        rows=tuple(rows),
        notes=(
            "Medians of alternating turns with durable writes, less the idle work. Bytes include the whole states.",
            "A member's memory is what it allocates from a start on, without the interpreter and the code.",
            f"Bars: {CPU_BARS[32]} and {CPU_BARS[128]} times the CPU, and {BYTES_BARS[32]} times the bytes with 32.",
        ),
        has_failed=any(row[-1] == "MISSED" for row in rows),
    )


def tables() -> Iterator[Table]:
    """Yield the table."""
    child = subprocess.run(
        [sys.executable, "-m", "bench.lightning.many_channels"], stdout=subprocess.PIPE, check=True
    )
    yield table_of(json.loads(child.stdout))


def main() -> None:
    """Measure, and print the costs as JSON."""
    party: list[object] = [None]
    separate_caches(party)
    from bench.lightning.metered_channels import grown, measure

    print(json.dumps(measure([grown(size) for size in SIZES], party)))


if __name__ == "__main__":
    main()

"""Pays lnd as many invoices as each line of input says, and prints the CPU milliseconds for each, by role.

`bench/channel_release.py` runs it with the code of two releases.
"""

from __future__ import annotations

import json
import sys

from bench.channel_load import Load, loaded
from bench.metering import cost_of


def batch_ms(load: Load, count: int) -> dict[str, float]:
    """Return the cost of one payment in a batch."""
    invoices = load.bills(load.peer, count)
    cpu_ms = cost_of(load.pids(), lambda: (load.pay(invoices), load.rest())).cpu_ms
    return {role: ms / count for role, ms in {**cpu_ms, "all": sum(cpu_ms.values())}.items()}


def main() -> None:
    """Serve until the input ends."""
    with loaded(3, 4, book_bits=10) as load:
        for line in sys.stdin:
            print(json.dumps(batch_ms(load, int(line))), flush=True)


if __name__ == "__main__":
    main()

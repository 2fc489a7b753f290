"""One side of `release:channels,batches`: runs a 3-of-4 with a channel to lnd, and one measurement per line.

The lines are `out COUNT` and `in COUNT`. It imports only what commit a375d659b has too.
"""

import json
import sys
import time

from bench.channel_load import Load, loaded
from bench.metering import cost_of

SETTLE_S = 0.4
"""Seconds to wait, so that the work after the last HTLC has left the commitments is counted too."""


def cpu_ms(load: Load, direction: str, count: int) -> float:
    """Return the CPU of our six processes for each of `count` payments at once."""
    payee, pay = {"out": (load.peer, load.pay), "in": (load.shop, load.be_paid)}[direction]
    invoices = load.bills(payee, count)
    cost = cost_of(load.pids(), lambda: (pay(invoices), load.rest(), time.sleep(SETTLE_S)))
    return sum(cost.cpu_ms.values()) / count


def main() -> None:
    with loaded(3, 4, book_bits=10) as load:
        for line in sys.stdin:
            direction, count = line.split()
            print(json.dumps({"cpu_ms": cpu_ms(load, direction, int(count))}), flush=True)


if __name__ == "__main__":
    main()

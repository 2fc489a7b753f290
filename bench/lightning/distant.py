"""The wait for a payment through a channel, on simulated links that take time.

Work takes no time, and a near member's round trip is 2 ms. In a 3-of-4 with one member at 400 ms, we pay in 12 ms.
With all members and the peer at 2 s, we pay in 16 s and are paid in 14 s.
"""

from __future__ import annotations

from collections.abc import Iterator

from worlds.distant_channels import measure

from bench.table import Table

WAIT_BAR_MS = 100

_MEMBERS = "node0", "node1", "node2", "node3"
_ONE_FAR = "one member at 400 ms"
_LINKS = {
    _ONE_FAR: {"node0": 400},
    "all members at 400 ms": dict.fromkeys(_MEMBERS, 400),
    "the members and the peer at 2 s": dict.fromkeys((*_MEMBERS, "peer"), 2_000),
}


def tables() -> Iterator[Table]:
    """Yield the table of waits. It fails if one distant member delays a payment."""
    rows = []
    for name, (wait_ms, entries) in measure(_LINKS):
        result = ("met" if wait_ms < WAIT_BAR_MS else "MISSED") if name.startswith(_ONE_FAR) else None
        rows.append((name, wait_ms, entries, result))
    yield Table(
        "channel_distant",
        "The wait for the preimage in a 3-of-4, in simulated milliseconds",
        ("round trips", "wait", "entries", f"bar {WAIT_BAR_MS}"),
        tuple(rows),
        ("Medians of three payments. Other members have a round trip of 2 ms, and work takes no time.",),
        has_failed=any(row[-1] == "MISSED" for row in rows),
    )

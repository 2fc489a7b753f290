# tier: all
"""Each peer in turn sends many false messages. Nothing unapproved is signed, nothing crashes, and memory is
bounded.

`ASSENT_STORM_LETTERS` sets the total number of messages, not counting those altered in transit (default 1,000).
"""

from __future__ import annotations

import os

import pytest
from worlds.evil_storm import held_bytes
from worlds.lying_storm import LyingStorm

from taproot.wallet import _Derived

MESSAGES = int(os.environ.get("ASSENT_STORM_LETTERS", "1000"))
SCHEMES = ("frost", "musig2")
LIARS = (("coord",), ("node2",), ("thief",), ("eva",), ("coord", "node2", "thief", "eva"))
SEED = 5
HONEST = ("node0", "node1", "coord", "spare")
PER_REQUEST_BYTES = 40_000
"""The memory that a small request uses while it is kept in full, which is for an hour after it failed."""

ONCE_BYTES = 1_000_000
"""Allowance for temporary memory: nonces and cached messages.

A wallet's cache of derived addresses is left out. It has its own bound, which `test_taproot_wallet.py` checks.
"""


@pytest.mark.patient
@pytest.mark.parametrize("liars", LIARS, ids="+".join)
@pytest.mark.parametrize("scheme", SCHEMES)
def test_no_altered_message_of_any_peer_crashes_a_machine_or_has_something_signed(
    scheme: str, liars: tuple[str, ...]
) -> None:
    storm = LyingStorm(scheme, liars, SEED)
    messages = MESSAGES // (len(LIARS) * len(SCHEMES))
    before = {name: held_bytes(storm.world.seats[name].machine, _Derived) for name in HONEST}
    while storm.blows < messages:
        storm.blow()
    for name in HONEST:
        if storm.world.seats[name].machine is not None:
            grown = held_bytes(storm.world.seats[name].machine, _Derived) - before[name]
            assert grown < ONCE_BYTES + PER_REQUEST_BYTES * storm.asked, (name, grown)
    assert storm.ends_well(), storm.views[-1]
    signed = storm.check_signed()
    assert signed > 0
    print(
        f"\n{storm.kinds.total()} letters, {storm.asked} requests, {signed} partial signatures; {dict(storm.kinds)}"
    )

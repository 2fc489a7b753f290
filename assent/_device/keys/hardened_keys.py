"""Load the keys of a node or coordinator, after locking the process's memory so that they are never swapped out."""

from __future__ import annotations

from collections.abc import Callable

from cluster.io.presence import exists
from cluster.process.hardening import MEMORY_BYTES, bound_memory, lock_memory, raise_descriptors
from cluster.process.party import Party
from cluster.protocol.keys.seed import Keys, Seed

__all__ = ["load_keys"]


def load_keys(
    party: Party,
    open_seed: Callable[[], Seed],
    on_swap_risk: Callable[[str], None],
    on_flood_risk: Callable[[str], None],
) -> Keys:
    """Decrypt the seed of a node or coordinator and return its keys, keeping them out of swap space.

    The process's memory is locked first. If that fails, `on_swap_risk` is called with the reason, and loading
    continues. Once the seed is decrypted, the process's memory use is capped, or else `on_flood_risk` is called.
    """
    if not exists(party.datadir.pending_file):  # a new coordinator runs before it has a roster
        party.need_roster()
    raise_descriptors()
    if fault := lock_memory(MEMORY_BYTES):
        on_swap_risk(fault)
    seed = open_seed()
    if fault := bound_memory(MEMORY_BYTES):  # only now, because the passphrase's key derivation needs more
        on_flood_risk(fault)
    return party.keys(seed)

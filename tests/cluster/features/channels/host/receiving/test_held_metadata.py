# tier: all
"""The host holds metadata within its bounds, and evicts none before it expires."""

import tracemalloc
from hashlib import sha256
from itertools import count, takewhile

from cluster.features.channels.host.held_metadata import MAX_BYTES, PAGE_BYTES, HeldMetadata

SHOP, OTHER, THIRD = b"shop", b"other", b"third"
PAYWALL_BYTES = 167
"""The size of the metadata for the route `l402:/paid`."""


def entry(client, number, size=PAYWALL_BYTES):
    secret = sha256(client + number.to_bytes(4)).digest()
    return secret, secret[::-1], (secret * 7)[:size]


def fill(held, client, expires_s=600):
    """Hold entries until one is refused, and return how many fit."""
    return sum(1 for _ in takewhile(lambda at: held.hold(client, *entry(client, at), expires_s), count()))


def has(held, client, number):
    secret, _, metadata = entry(client, number)
    return metadata in held.candidates(secret)


def test_a_flood_takes_at_most_16_mib_and_leaves_room_for_another_client():
    tracemalloc.start()
    try:
        held = HeldMetadata()
        counts = [fill(held, client) for client in (SHOP, OTHER, THIRD)]
        used, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert used <= MAX_BYTES == 16 * 2**20
    assert counts == [68_928, 22_976, 0]
    assert has(held, SHOP, 0) and has(held, OTHER, counts[1] - 1) and not has(held, SHOP, counts[0])


def test_entries_of_every_size_are_found_unchanged():
    held, entries = HeldMetadata(), [entry(SHOP, at, 158 + at % 43) for at in range(1_000)]
    assert all(held.hold(SHOP, *each, 600) for each in entries)
    assert all([*held.candidates(secret)] == [metadata] for secret, _, metadata in entries)
    assert [*held.candidates(b"")] == [*held.candidates(entries[0][0][1:])] == []


def test_secrets_that_start_alike_hide_no_entry():
    held = HeldMetadata()
    for metadata in (b"first", b"second"):
        held.hold(SHOP, bytes(32), bytes(32), metadata, 600)
    assert [*held.candidates(bytes(32))] == [b"first", b"second"]


def test_room_comes_back_only_when_invoices_expire():
    held = HeldMetadata(4 * PAGE_BYTES)
    held.hold(OTHER, *entry(OTHER, 0), 900)
    held.hold(OTHER, *entry(OTHER, 1), 300)
    fitting = fill(held, SHOP)
    held.drop_expired(600)
    assert fill(held, SHOP) == 0 and all(has(held, SHOP, at) for at in range(fitting))
    held.drop_expired(601)
    assert not has(held, SHOP, 0) and has(held, OTHER, 0)
    assert fill(held, SHOP, 1_200) == fitting

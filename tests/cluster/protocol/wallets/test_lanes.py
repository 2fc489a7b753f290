# tier: quick
"""Each client has address indexes of its own."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.protocol.roster.roster import ClientEntry, Roster
from cluster.protocol.wallets.lanes import Lane

CLIENTS = tuple(ClientEntry(f"client-{n}", bytes([n]) * 32, bytes([n]) * 32) for n in (7, 3, 5))
ROSTER = Roster(1, "regtest", bytes(32), 0, (), (), CLIENTS, ())


@given(st.integers(1, 64), st.integers(0, 10**6))
def test_the_clients_share_the_next_indexes_without_overlap(count, at_least):
    firsts = [Lane(slot, count).first(at_least) for slot in range(count)]
    assert sorted(firsts) == list(range(at_least, at_least + count))
    assert [first % count for first in firsts] == list(range(count))


def test_the_slot_is_the_position_in_the_roster():
    assert [Lane.of(ROSTER, client.identity) for client in CLIENTS] == [Lane(0, 3), Lane(1, 3), Lane(2, 3)]


def test_only_a_client_has_indexes():
    with pytest.raises(ValueError, match="not a client"):
        Lane.of(ROSTER, bytes(32))
    with pytest.raises(ValueError, match="slot"):
        Lane(2, 2)

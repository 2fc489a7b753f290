"""A greeting's lists fit into its tail, and never leave out an id."""

import pytest

from cluster.protocol.messages.kinds import NO_ID, PROTOCOL_VERSION, Hello
from cluster.protocol.messages.pending_ids import MAX_LISTED, may_include, with_ids
from cluster.protocol.messages.tails import OPEN_REQUESTS, PENDING_CHANGES


@pytest.mark.parametrize("count", [0, 1, MAX_LISTED, MAX_LISTED + 1])
def test_a_list_includes_its_ids_and_others_only_if_there_are_too_many(count):
    ids = [bytes([number]) * 32 for number in range(count)]
    hello = Hello(PROTOCOL_VERSION, (), NO_ID, 0, NO_ID, 0, ())
    hello = with_ids(with_ids(hello, PENDING_CHANGES, ids), OPEN_REQUESTS, ids)
    for listed in (PENDING_CHANGES.get(hello), OPEN_REQUESTS.get(hello)):
        assert all(may_include(listed, key) for key in ids)
        assert may_include(listed, bytes([0, 0, 1, 1]) * 8) == (count > MAX_LISTED)

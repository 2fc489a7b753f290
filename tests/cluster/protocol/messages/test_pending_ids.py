"""The lists of a node that catches up never leave out an id."""

import pytest

from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.hello import MAX_LISTED, CatchUpQuery, may_include, prefixes_of


@pytest.mark.parametrize("count", [0, 1, MAX_LISTED, MAX_LISTED + 1])
def test_a_list_includes_its_ids_and_others_only_if_there_are_too_many(count):
    ids = [bytes([number]) * 32 for number in range(count)]
    listed = decode(encode(CatchUpQuery(prefixes_of(ids))), CatchUpQuery).changes
    assert all(may_include(listed, key) for key in ids)
    assert may_include(listed, bytes([0, 0, 1, 1]) * 8) == (count > MAX_LISTED)

# tier: quick
"""The packed dates of a payee list give each payee its own date, and no other script any."""

from cluster.protocol.records.journal import PolicyListsRecord
from cluster.signer.judge.listed import listed_in, pack_dates

SINCE_MS = {b"b": 7, b"d": 9, b"f": 7}


def test_only_a_listed_script_has_a_date_wherever_it_sorts():
    packed = pack_dates(SINCE_MS, SINCE_MS.get)
    record = PolicyListsRecord(0, 1, "", "", bytes(32), bytes(32), 0, (), (), *packed)
    dates = listed_in(record, SINCE_MS.keys)
    assert dict(dates) == SINCE_MS
    assert [dates.get(script) for script in (b"a", b"c", b"g")] == [None] * 3

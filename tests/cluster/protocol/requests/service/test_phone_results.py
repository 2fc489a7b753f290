# tier: quick
"""A device takes only the kind of result that it asked the wallet service for, and raises any other as an error."""

import pytest

from cluster.errors import ClusterError, PeerError, UsageError
from cluster.protocol.requests.service.phone_requests import expect
from cluster.protocol.requests.service.wallet_payloads import Drafted, Failed, Token


@pytest.mark.parametrize(
    ("result", "error", "code"),
    [
        (Failed("UsageError", "invalid-amount", "too small"), UsageError, "invalid-amount"),
        (Token(bytes(16)), PeerError, "malformed-reply"),
    ],
)
def test_any_other_result_is_raised_with_its_code(result, error, code):
    with pytest.raises(ClusterError) as raised:
        expect(result, Drafted)
    assert (type(raised.value), raised.value.code) == (error, code)
